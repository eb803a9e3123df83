//! Hexadecimal encoding and decoding.

/// Encodes bytes as lowercase hexadecimal.
pub fn hex(bytes: &[u8]) -> String {
    let mut digits = vec![0; bytes.len() * 2];
    write_hex(bytes, &mut digits);
    String::from_utf8(digits).unwrap_or_default()
}

/// Like [`hex`], but writes into `digits`, which must be twice as long as `bytes`.
#[inline]
pub fn write_hex(bytes: &[u8], digits: &mut [u8]) {
    // Without a table, so that the compiler vectorises it.
    let digit = |n: u8| n + b'0' + u8::from(n > 9) * (b'a' - b'0' - 10);
    for (pair, byte) in digits.as_chunks_mut().0.iter_mut().zip(bytes) {
        *pair = [digit(byte >> 4), digit(byte & 15)];
    }
}

/// Decodes an even number of hexadecimal digits in either case.
pub fn from_hex(digits: &[u8]) -> Option<Vec<u8>> {
    let digit = |byte: u8| match byte {
        b'0'..=b'9' => Some(byte - b'0'),
        b'a'..=b'f' => Some(byte - b'a' + 10),
        b'A'..=b'F' => Some(byte - b'A' + 10),
        _ => None,
    };
    let (pairs, rest) = digits.as_chunks();
    if !rest.is_empty() {
        return None;
    }
    let mut bytes = Vec::with_capacity(pairs.len());
    for [high, low] in pairs {
        bytes.push(digit(*high)? << 4 | digit(*low)?);
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_byte_encodes_as_two_hex_digits() {
        assert_eq!(hex(&[0, 9, 10, 0x7f, 0xff]), "00090a7fff");
        assert_eq!(hex(&[]), "");
        assert_eq!(from_hex(b"00090A7fff"), Some(vec![0, 9, 10, 0x7f, 0xff]));
        for none in ["0", "0g", "+1", "\u{e9}"] {
            assert_eq!(from_hex(none.as_bytes()), None, "{none}");
        }
    }
}
