//! Compares secrets in constant time.

/// Whether `sent` equals `token`, compared in constant time.
pub fn constant_time_eq(token: &str, sent: &[u8]) -> bool {
    let expected = token.as_bytes();
    let pairs = expected.iter().zip(sent);
    expected.len() == sent.len() && pairs.fold(0, |wrong, (a, b)| wrong | (a ^ b)) == 0
}
