//! Hexadecimal encoding and decoding.

/// Encodes bytes as lowercase hexadecimal.
pub fn hex(bytes: &[u8]) -> String {
    const_hex::encode(bytes)
}

/// Like [`hex`], but writes into `digits`, which must be twice as long as `bytes`.
#[inline]
pub fn write_hex(bytes: &[u8], digits: &mut [u8]) {
    // Inlined and vectorized, this is faster than the library for the 16 bytes of a message's MD5 digest and ID.
    let digit = |n: u8| n + b'0' + u8::from(n > 9) * (b'a' - b'0' - 10);
    for (pair, byte) in digits.as_chunks_mut().0.iter_mut().zip(bytes) {
        *pair = [digit(byte >> 4), digit(byte & 15)];
    }
}

/// Decodes an even number of hexadecimal digits in either case.
pub fn from_hex(digits: &[u8]) -> Option<Vec<u8>> {
    // The library also accepts the prefix `0x`.
    const_hex::decode(digits)
        .ok()
        .filter(|bytes| bytes.len() * 2 == digits.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_byte_encodes_as_two_hex_digits() {
        assert_eq!(hex(&[0, 9, 10, 0x7f, 0xff]), "00090a7fff");
        let mut digits = [0; 6];
        write_hex(&[9, 10, 0xf0], &mut digits);
        assert_eq!(&digits, b"090af0");
        assert_eq!(hex(&[]), "");
        assert_eq!(from_hex(b"00090A7fff"), Some(vec![0, 9, 10, 0x7f, 0xff]));
        for none in ["0", "0g", "0x00", "+1", "\u{e9}"] {
            assert_eq!(from_hex(none.as_bytes()), None, "{none}");
        }
    }
}
