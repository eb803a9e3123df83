//! The characters and number formats that are valid in messages and attributes.

/// AWS's description of the valid characters, for error messages.
pub const VALID_CHARACTERS: &str =
    "#x9 | #xA | #xD | #x20 to #xD7FF | #xE000 to #xFFFD | #x10000 to #x10FFFF";

/// Whether every character is one that a message may hold: `#x9 #xA #xD #x20-#xD7FF #xE000-#xFFFD
/// #x10000-#x10FFFF`.
pub fn is_message_text(text: &str) -> bool {
    // One pass without a branch, which the compiler vectorises. U+FFFE and U+FFFF are EF BF BE and EF BF BF.
    let (mut allowed, mut has_ef) = (true, false);
    for b in text.bytes() {
        allowed &= (b >= 0x20) | (b == b'\t') | (b == b'\n') | (b == b'\r');
        has_ef |= b == 0xEF;
    }
    allowed && !(has_ef && (text.contains('\u{FFFE}') || text.contains('\u{FFFF}')))
}

/// Whether `text` is a decimal number with an optional sign, fraction and exponent. The number of digits is not
/// limited.
pub fn is_number(text: &str) -> bool {
    let text = text.trim();
    !text.is_empty()
        && text
            .bytes()
            .all(|b| b.is_ascii_digit() || matches!(b, b'+' | b'-' | b'.' | b'e' | b'E'))
        && text.parse::<f64>().is_ok()
}
