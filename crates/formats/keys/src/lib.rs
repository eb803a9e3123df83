//! Asymmetric keys (RSA and four elliptic curves) and HMAC keys.
//!
//! [`Pair`] signs, verifies, encrypts, decrypts and performs key agreement. [`Mac`] computes and verifies HMACs. Keys
//! are generated randomly and passed as bytes: PKCS#8 for private keys, SubjectPublicKeyInfo for public keys.
//!
//! This crate must not know about key ownership, permissions or storage. It has no I/O and no clock. RSA is slow: a
//! signature takes milliseconds, and key generation can take seconds. Async callers must use a blocking thread.

mod curves;
mod hash;
mod mac;
mod pair;
#[cfg(test)]
mod tests;
mod wrap;

pub use curves::Curve;
pub use hash::Hash;
pub use mac::Mac;
pub use pair::{Kind, Pair, Scheme};
pub use wrap::unwrap_key;

/// A cryptographic operation failed. The error has no details, because they could leak information about the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the cryptographic operation failed or is not supported by this key")]
pub struct KeyError;
