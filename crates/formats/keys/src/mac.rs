//! HMAC generation and verification.

use hmac::{Hmac, KeyInit as _, Mac as _};
use rand::Rng as _;
use sha2::{Sha224, Sha256, Sha384, Sha512};

use crate::{Hash, KeyError};

/// An HMAC key. Its secret is as long as the hash function's digest.
pub struct Mac<'s> {
    hash: Hash,
    secret: &'s [u8],
}

/// Evaluates `$made` with the implementation of the given hash function.
macro_rules! with_function {
    ($mac:expr, $message:expr, |$state:ident| $made:expr) => {{
        macro_rules! of {
            ($function:ty) => {{
                let mut $state =
                    Hmac::<$function>::new_from_slice($mac.secret).map_err(|_| KeyError)?;
                $state.update($message);
                $made
            }};
        }
        match $mac.hash {
            Hash::Sha224 => of!(Sha224),
            Hash::Sha256 => of!(Sha256),
            Hash::Sha384 => of!(Sha384),
            Hash::Sha512 => of!(Sha512),
        }
    }};
}

impl<'s> Mac<'s> {
    /// Generates the secret for a new key.
    pub fn new_secret(hash: Hash) -> Vec<u8> {
        let mut secret = vec![0; hash.len()];
        rand::rng().fill_bytes(&mut secret);
        secret
    }

    /// The key with this secret.
    pub const fn new(hash: Hash, secret: &'s [u8]) -> Self {
        Self { hash, secret }
    }

    /// Computes the HMAC of a message.
    ///
    /// # Errors
    /// Never fails in practice, because HMAC accepts a secret of any length.
    pub fn compute(&self, message: &[u8]) -> Result<Vec<u8>, KeyError> {
        with_function!(self, message, |state| Ok(state
            .finalize()
            .into_bytes()
            .to_vec()))
    }

    /// Verifies a message's HMAC in constant time.
    ///
    /// # Errors
    /// The HMAC does not match.
    pub fn check(&self, message: &[u8], code: &[u8]) -> Result<(), KeyError> {
        with_function!(self, message, |state| state
            .verify_slice(code)
            .map_err(|_| KeyError))
    }
}
