//! Unwraps key material that is too long for RSA alone: RSA encrypts an AES key, which wraps the material (RFC 5649).

use aes_kw::KwpAes256;
use aes_kw::cipher::KeyInit as _;

use crate::{KeyError, Pair};

/// Unwraps key material. `wrapped` is the RSA-encrypted AES key, followed by the AES-wrapped material.
///
/// # Errors
/// The input is malformed, or was wrapped for another key pair.
pub fn unwrap_key(pair: &Pair<'_>, with_sha1: bool, wrapped: &[u8]) -> Result<Vec<u8>, KeyError> {
    let len = pair.modulus_len()?;
    let (key, rest) = wrapped.split_at_checked(len).ok_or(KeyError)?;
    let key = pair.decrypt(with_sha1, key)?;
    let key = KwpAes256::new_from_slice(&key).map_err(|_| KeyError)?;
    let mut text = vec![0; rest.len()];
    let secret = key.unwrap_key(rest, &mut text).map_err(|_| KeyError)?;
    Ok(secret.to_vec())
}
