//! Keys that are more than a secret to encrypt with: pairs of RSA and of four curves, and keys of codes (HMAC).
//!
//! [`Pair`] signs, checks, encrypts, decrypts and agrees with another pair; [`Mac`] makes and checks codes. All are made at random
//! and go in and out as bytes: PKCS#8 for private keys, SubjectPublicKeyInfo for public ones.
//!
//! This crate must not know who owns a key, who may use it or where it is kept. It has no I/O and no clock. RSA takes its time: some
//! milliseconds for a signature, up to seconds for a new pair. Who calls it from a runtime does so on a thread that may block.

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
pub use wrap::unwrapped;

/// What a key cannot do. It tells nothing of why, which could tell something of the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the cryptographic operation failed or is not supported by this key")]
pub struct Refused;
