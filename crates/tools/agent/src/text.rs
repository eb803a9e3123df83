//! Decodes a file by its byte-order mark, and adapts records to the characters that SQS permits. Pure.
//!
//! UTF-16 is converted to UTF-8 before it is split, but offsets always count the file's own bytes. The bytes of any other
//! file are not decoded.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE};

/// The encoding of a file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FileEncoding {
    utf16: Option<&'static Encoding>,
    bom_bytes: u64,
}

impl FileEncoding {
    /// The encoding of the file with these first bytes.
    pub(crate) fn of(head: &[u8]) -> Self {
        let (encoding, bom_bytes) = Encoding::for_bom(head).unwrap_or((UTF_8, 0));
        Self {
            utf16: Some(encoding).filter(|encoding| *encoding != UTF_8),
            bom_bytes: bom_bytes as u64,
        }
    }

    /// The size of an ASCII character.
    pub(crate) const fn unit_bytes(self) -> usize {
        if self.utf16.is_some() { 2 } else { 1 }
    }

    /// Whether no text precedes `offset`.
    pub(crate) const fn is_start(self, offset: u64) -> bool {
        offset <= self.bom_bytes
    }

    /// The bytes from `offset` to the next character: the byte-order mark, or the second half of a UTF-16 code unit. A
    /// checkpoint of version 0.4.0 can point into a code unit.
    pub(crate) fn padding(self, offset: u64) -> usize {
        let mark = self.bom_bytes.saturating_sub(offset);
        mark.max(offset % self.unit_bytes() as u64) as usize
    }

    /// The position after the last line ending in `bytes`, which start with a character.
    pub(crate) fn last_line_end(self, bytes: &[u8]) -> Option<usize> {
        let newline: &[u8] = match self.utf16 {
            None => b"\n",
            Some(encoding) if encoding == UTF_16BE => b"\0\n",
            Some(_) => b"\n\0",
        };
        let index = bytes
            .chunks_exact(newline.len())
            .rposition(|unit| unit == newline)?;
        Some((index + 1) * newline.len())
    }

    /// Converts UTF-16 to UTF-8. An incomplete last character is omitted, unless the file `has_ended`.
    pub(crate) fn decode(self, bytes: &[u8], has_ended: bool) -> Cow<'_, [u8]> {
        let Some(encoding) = self.utf16 else {
            return Cow::Borrowed(bytes);
        };
        let mut decoder = encoding.new_decoder_without_bom_handling();
        let capacity = decoder.max_utf8_buffer_length(bytes.len());
        let mut text = String::with_capacity(capacity.unwrap_or_default());
        // The capacity suffices, and `is_malformed` finds the replacements in each record.
        let _ = decoder.decode_to_string(bytes, &mut text, has_ended);
        Cow::Owned(text.into_bytes())
    }

    /// The size in the file of a piece of [`Self::decode`]'s output. A replacement character stands for one code unit.
    pub(crate) fn encoded_len(self, text: &[u8]) -> usize {
        match self.utf16 {
            Some(_) => 2 * str::from_utf8(text).map_or(0, |text| text.encode_utf16().count()),
            None => text.len(),
        }
    }

    /// Whether [`Self::decode`] replaces some of these bytes.
    pub(crate) fn is_malformed(self, bytes: &[u8]) -> bool {
        self.utf16
            .is_some_and(|encoding| encoding.decode_without_bom_handling(bytes).1)
    }
}

/// Replaces invalid UTF-8, and the characters that SQS forbids, with question marks, so that the result is never longer.
/// Returns `None` if there is nothing to replace.
pub(crate) fn replace_forbidden(data: &[u8]) -> Option<String> {
    let is_allowed = |c: char| matches!(c, '\t' | '\n' | '\r' | '\u{20}'..='\u{D7FF}' | '\u{E000}'..='\u{FFFD}' | '\u{10000}'..);
    if str::from_utf8(data).is_ok_and(|text| text.chars().all(is_allowed)) {
        return None;
    }
    let mut text = String::with_capacity(data.len());
    for chunk in data.utf8_chunks() {
        let valid = chunk.valid().chars();
        text.extend(valid.map(|c| if is_allowed(c) { c } else { '?' }));
        if !chunk.invalid().is_empty() {
            text.push('?');
        }
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn invalid_characters_become_question_marks() {
        assert_eq!(replace_forbidden("ä\t\n".as_bytes()), None);
        assert_eq!(replace_forbidden(b"a\x00b\xffc\xe2\x82").unwrap(), "a?b?c?");
        assert_eq!(replace_forbidden("\u{FFFF}".as_bytes()).unwrap(), "?");
    }

    proptest! {
        #[test]
        fn replacing_never_lengthens_a_record(data in prop::collection::vec(any::<u8>(), 0..40)) {
            prop_assert!(replace_forbidden(&data).is_none_or(|text| text.len() <= data.len()));
        }
    }
}
