//! Decodes text files that have a byte-order mark, or that Windows or PowerShell's `>` saved as UTF-16.
//!
//! Intended for small files such as configuration. The caller reads the file and passes its bytes.

use thiserror::Error;

const UTF8_MARK: &[u8] = &[0xef, 0xbb, 0xbf];

/// Why a file's bytes can't be read as text.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum NotText {
    /// Neither UTF-8 nor UTF-16 nor UTF-32: mostly an older 8-bit encoding.
    #[error(
        "line {line} is not UTF-8 (byte 0x{byte:02x}), perhaps Latin-1 or Windows-1252: save the file as UTF-8"
    )]
    NotUtf8 {
        /// The line, counted from 1.
        line: usize,
        /// The first byte that is not valid UTF-8.
        byte: u8,
    },
    /// UTF-16 with an unpaired surrogate, or with an odd number of bytes.
    #[error("the file has invalid or truncated UTF-16 in line {line}: save it as UTF-8")]
    DamagedUtf16 {
        /// The line, counted from 1.
        line: usize,
    },
    /// UTF-32, which no common program writes by default.
    #[error("the file is UTF-32, which is not supported: save it as UTF-8")]
    Utf32,
}

/// The text of a file's bytes, without a byte-order mark. UTF-16 without a mark is recognized by the zero byte in its
/// first character, which no configuration in UTF-8 has.
pub fn text_of(bytes: Vec<u8>) -> Result<String, NotText> {
    match bytes.as_slice() {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err(NotText::Utf32),
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [1..=255, 0, 0, 0, ..] | [0, 0, 0, 1..=255, ..] => Err(NotText::Utf32),
        [1..=255, 0, ..] => utf16(&bytes, u16::from_le_bytes),
        [0, 1..=255, ..] => utf16(&bytes, u16::from_be_bytes),
        _ => utf8(bytes),
    }
}

fn utf8(mut bytes: Vec<u8>) -> Result<String, NotText> {
    if bytes.starts_with(UTF8_MARK) {
        bytes.drain(..UTF8_MARK.len());
    }
    String::from_utf8(bytes).map_err(|error| {
        let at = error.utf8_error().valid_up_to();
        let bytes = error.as_bytes();
        NotText::NotUtf8 {
            line: 1 + bytes[..at].iter().filter(|byte| **byte == b'\n').count(),
            byte: bytes[at],
        }
    })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, NotText> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    let damaged = |text: &str| NotText::DamagedUtf16 {
        line: 1 + text.matches('\n').count(),
    };
    for c in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        match c {
            Ok(c) => text.push(c),
            Err(_) => return Err(damaged(&text)),
        }
    }
    if rest.is_empty() {
        Ok(text)
    } else {
        Err(damaged(&text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "a = \"Grüße 😀\"\r\nb = 1\r\n";

    fn utf16_bytes(mark: bool, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        let mark = mark.then_some(0xfeff);
        mark.into_iter()
            .chain(TEXT.encode_utf16())
            .flat_map(bytes)
            .collect()
    }

    #[test]
    fn all_supported_encodings_decode_to_the_same_text() {
        for bytes in [
            TEXT.as_bytes().to_vec(),
            [UTF8_MARK, TEXT.as_bytes()].concat(),
            utf16_bytes(true, u16::to_le_bytes),
            utf16_bytes(true, u16::to_be_bytes),
            utf16_bytes(false, u16::to_le_bytes),
            utf16_bytes(false, u16::to_be_bytes),
        ] {
            assert_eq!(text_of(bytes).as_deref(), Ok(TEXT));
        }
        for nearly_nothing in [&b""[..], UTF8_MARK, b"\xff\xfe", b"\xfe\xff"] {
            assert_eq!(text_of(nearly_nothing.to_vec()).as_deref(), Ok(""));
        }
        assert_eq!(text_of(b"x".to_vec()).as_deref(), Ok("x"));
    }

    #[test]
    fn decoding_errors_report_the_line() {
        let latin = b"a = 1\nb = \"Gr\xfc\xdfe\"\n".to_vec();
        let error = text_of(latin).unwrap_err();
        let expected = NotText::NotUtf8 {
            line: 2,
            byte: 0xfc,
        };
        assert_eq!(error, expected);
        assert!(error.to_string().contains("save the file as UTF-8"));

        let mut cut = utf16_bytes(true, u16::to_le_bytes);
        cut.pop();
        assert_eq!(text_of(cut), Err(NotText::DamagedUtf16 { line: 2 }));
        let lonely = b"\xff\xfea\0\x3d\xd8".to_vec();
        assert_eq!(text_of(lonely), Err(NotText::DamagedUtf16 { line: 1 }));
        for long in [
            b"\xff\xfe\0\0a\0\0\0",
            b"\0\0\xfe\xff\0\0\0a",
            b"a\0\0\0b\0\0\0",
            b"\0\0\0a\0\0\0b",
        ] {
            assert_eq!(text_of(long.to_vec()), Err(NotText::Utf32));
        }
    }
}
