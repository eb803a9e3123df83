//! Reads the text files that users supply: configuration, credentials, keys, certificates, templates and scripts.
//!
//! A file is UTF-8, unless its byte-order mark selects UTF-16. Errors do not name the file, so the caller must.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};
use thiserror::Error;

/// The limit of [`read_text`], so that a path such as `/dev/zero` cannot exhaust memory.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// The error for bytes that cannot be decoded.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("line {line} is not {encoding} text: save the file as UTF-8")]
pub struct NotText {
    /// The line, counted from 1.
    pub line: usize,
    /// The name of the expected encoding.
    pub encoding: &'static str,
}

impl NotText {
    fn at_first(invalid: char, text: &str, encoding: &'static Encoding) -> Self {
        let valid = text.split(invalid).next().unwrap_or_default();
        Self {
            line: 1 + valid.matches('\n').count(),
            encoding: encoding.name(),
        }
    }
}

/// Decodes bytes in the encoding of their byte-order mark, which is removed, or else in `default`.
pub fn decode(bytes: &[u8], default: &'static Encoding) -> Result<String, NotText> {
    match default.decode(bytes) {
        (text, _, false) => Ok(text.into_owned()),
        (text, encoding, true) => Err(NotText::at_first(
            char::REPLACEMENT_CHARACTER,
            &text,
            encoding,
        )),
    }
}

/// Decodes a file's bytes. NUL is rejected, because UTF-16 without a mark would otherwise pass as UTF-8.
pub fn text_of(bytes: impl AsRef<[u8]>) -> Result<String, NotText> {
    let text = decode(bytes.as_ref(), UTF_8)?;
    if text.contains('\0') {
        return Err(NotText::at_first('\0', &text, UTF_8));
    }
    Ok(text)
}

/// The length of the byte-order mark, or 0. For payloads that must not be converted.
pub fn bom_len(bytes: impl AsRef<[u8]>) -> usize {
    Encoding::for_bom(bytes.as_ref()).map_or(0, |(_, length)| length)
}

/// Reads and decodes a file. Blocks on the disk.
pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    read_text_from(File::open(path)?, FILE_BYTES_MAX)
}

/// Reads and decodes an input, and fails if it is longer than `bytes_max`.
pub fn read_text_from(input: impl Read, bytes_max: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    if input.take(bytes_max + 1).read_to_end(&mut bytes)? as u64 > bytes_max {
        let message = format!("the file exceeds {bytes_max} bytes");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    text_of(bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "a = \"Grüße 😀\"\r\nb = 1\r\n";

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn byte_order_mark_selects_the_encoding() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [
            TEXT.as_bytes(),
            marked.as_bytes(),
            &utf16(&marked, u16::to_le_bytes),
            &utf16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(text_of(bytes).as_deref(), Ok(TEXT));
        }
        for empty in [&b""[..], b"\xef\xbb\xbf", b"\xff\xfe", b"\xfe\xff"] {
            assert_eq!(text_of(empty).as_deref(), Ok(""));
            assert_eq!(bom_len(empty), empty.len());
        }
    }

    #[test]
    fn undecodable_bytes_are_reported_with_their_line() {
        for (bytes, line, encoding) in [
            (&b"a = 1\nb = \"Gr\xfc\xdfe\"\n"[..], 2, "UTF-8"),
            (b"\xff\xfea\0\n\0b", 2, "UTF-16LE"),
            (b"\xfe\xff\0a\xd8\x3d", 1, "UTF-16BE"),
            // UTF-16 without a mark, and UTF-32.
            (b"a\0b\0", 1, "UTF-8"),
            (b"\xff\xfe\0\0a\0\0\0", 1, "UTF-8"),
        ] {
            assert_eq!(text_of(bytes), Err(NotText { line, encoding }), "{bytes:?}");
        }
    }

    #[test]
    fn input_above_the_limit_is_rejected() {
        assert_eq!(read_text_from(&b"abc"[..], 3).unwrap(), "abc");
        let error = read_text_from(io::repeat(b'a'), 3).unwrap_err();
        assert_eq!(error.to_string(), "the file exceeds 3 bytes");
    }
}
