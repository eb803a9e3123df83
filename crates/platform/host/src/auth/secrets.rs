//! Compares secrets in constant time.

/// Whether `sent` equals `token`, compared in constant time.
pub fn is_same(token: &str, sent: &[u8]) -> bool {
    let wanted = token.as_bytes();
    let pairs = wanted.iter().zip(sent);
    wanted.len() == sent.len() && pairs.fold(0, |wrong, (a, b)| wrong | (a ^ b)) == 0
}
