//! Keys that are too long for RSA: it encrypts a key of AES, and that one the rest (RFC 5649).

use aes_kw::KwpAes256;
use aes_kw::cipher::KeyInit as _;

use crate::{Pair, Refused};

/// What was wrapped for a pair: first the key of AES, then what it has wrapped.
///
/// # Errors
/// It was not.
pub fn unwrapped(pair: &Pair<'_>, with_sha1: bool, wrapped: &[u8]) -> Result<Vec<u8>, Refused> {
    let len = pair.modulus_len()?;
    let (key, rest) = wrapped.split_at_checked(len).ok_or(Refused)?;
    let key = pair.decrypt(with_sha1, key)?;
    let key = KwpAes256::new_from_slice(&key).map_err(|_| Refused)?;
    let mut text = vec![0; rest.len()];
    let secret = key.unwrap_key(rest, &mut text).map_err(|_| Refused)?;
    Ok(secret.to_vec())
}
