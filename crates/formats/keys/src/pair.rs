//! RSA and elliptic curve key pairs.

use rsa::pkcs8::{DecodePrivateKey as _, EncodePrivateKey as _, EncodePublicKey as _};
use rsa::traits::PublicKeyParts as _;
use rsa::{PrivateKey, PublicKey};
use sha1::Sha1;
use sha2::{Sha256, Sha384, Sha512};

use crate::curves::{self, Curve};
use crate::{Hash, KeyError};

/// The algorithm of a key pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// RSA with a modulus of this many bits, from 2,048 to 4,096. For an existing key, 0 accepts any size.
    Rsa(usize),
    /// An elliptic curve key.
    Curve(Curve),
}

/// A signature scheme.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// RSASSA-PKCS1-v1_5.
    Pkcs1,
    /// RSASSA-PSS, with a salt as long as the digest.
    Pss,
    /// ECDSA; the signature is in DER.
    Ecdsa,
}

/// A private key in PKCS#8.
#[derive(Clone, Copy)]
pub struct Pair<'p> {
    kind: Kind,
    private: &'p [u8],
}

fn key_error<E>(_: E) -> KeyError {
    KeyError
}

impl<'p> Pair<'p> {
    /// Generates a private key.
    ///
    /// # Errors
    /// The system's random number generator failed.
    pub fn generate(kind: Kind) -> Result<Vec<u8>, KeyError> {
        match kind {
            Kind::Rsa(bits) => {
                let key = PrivateKey::new(&mut rand::rng(), bits).map_err(key_error)?;
                Ok(key.to_pkcs8_der().map_err(key_error)?.as_bytes().to_vec())
            }
            Kind::Curve(curve) => curves::generate(curve),
        }
    }

    /// Wraps an existing private key.
    pub const fn new(kind: Kind, private: &'p [u8]) -> Self {
        Self { kind, private }
    }

    fn rsa(&self) -> Result<PrivateKey, KeyError> {
        let Kind::Rsa(bits) = self.kind else {
            return Err(KeyError);
        };
        let key = PrivateKey::from_pkcs8_der(self.private).map_err(key_error)?;
        if bits == 0 || key.size() * 8 == bits {
            Ok(key)
        } else {
            Err(KeyError)
        }
    }

    /// The length of the RSA modulus in bytes, which is also that of ciphertexts and signatures.
    pub(crate) fn modulus_len(&self) -> Result<usize, KeyError> {
        Ok(self.rsa()?.size())
    }

    /// Derives the public key.
    ///
    /// # Errors
    /// The private key is not a valid key of this kind.
    pub fn public(&self) -> Result<Vec<u8>, KeyError> {
        match self.kind {
            Kind::Rsa(_) => {
                let public: PublicKey = self.rsa()?.to_public_key();
                Ok(public.to_public_key_der().map_err(key_error)?.into_vec())
            }
            Kind::Curve(curve) => curves::public(curve, self.private),
        }
    }

    /// Signs a digest.
    ///
    /// # Errors
    /// The digest has the wrong length, or the scheme does not match the key.
    pub fn sign(&self, scheme: Scheme, hash: Hash, digest: &[u8]) -> Result<Vec<u8>, KeyError> {
        let signature = match (self.kind, scheme, hash) {
            (Kind::Curve(curve), Scheme::Ecdsa, _) => {
                return curves::sign(curve, self.private, digest);
            }
            (_, Scheme::Pkcs1, Hash::Sha256) => self.rsa()?.pkcs1v15_sign_prehash::<Sha256>(digest),
            (_, Scheme::Pkcs1, Hash::Sha384) => self.rsa()?.pkcs1v15_sign_prehash::<Sha384>(digest),
            (_, Scheme::Pkcs1, Hash::Sha512) => self.rsa()?.pkcs1v15_sign_prehash::<Sha512>(digest),
            (_, Scheme::Pss, Hash::Sha256) => self.rsa()?.pss_sign_prehash::<Sha256>(digest),
            (_, Scheme::Pss, Hash::Sha384) => self.rsa()?.pss_sign_prehash::<Sha384>(digest),
            (_, Scheme::Pss, Hash::Sha512) => self.rsa()?.pss_sign_prehash::<Sha512>(digest),
            _ => return Err(KeyError),
        };
        signature.map_err(key_error)
    }

    /// Verifies the signature of a digest.
    ///
    /// # Errors
    /// The signature is invalid.
    pub fn verify(
        &self,
        scheme: Scheme,
        hash: Hash,
        digest: &[u8],
        signature: &[u8],
    ) -> Result<(), KeyError> {
        if let (Kind::Curve(curve), Scheme::Ecdsa) = (self.kind, scheme) {
            return curves::verify(curve, self.private, digest, signature);
        }
        let key = self.rsa()?.to_public_key();
        let verified = match (scheme, hash) {
            (Scheme::Pkcs1, Hash::Sha256) => {
                key.pkcs1v15_verify_prehash::<Sha256>(digest, signature)
            }
            (Scheme::Pkcs1, Hash::Sha384) => {
                key.pkcs1v15_verify_prehash::<Sha384>(digest, signature)
            }
            (Scheme::Pkcs1, Hash::Sha512) => {
                key.pkcs1v15_verify_prehash::<Sha512>(digest, signature)
            }
            (Scheme::Pss, Hash::Sha256) => key.pss_verify_prehash::<Sha256>(digest, signature),
            (Scheme::Pss, Hash::Sha384) => key.pss_verify_prehash::<Sha384>(digest, signature),
            (Scheme::Pss, Hash::Sha512) => key.pss_verify_prehash::<Sha512>(digest, signature),
            _ => return Err(KeyError),
        };
        verified.map_err(key_error)
    }

    /// Encrypts with RSA-OAEP, using SHA-1 or SHA-256.
    ///
    /// # Errors
    /// The plaintext is too long, or the key is not an RSA key.
    pub fn encrypt(&self, with_sha1: bool, text: &[u8]) -> Result<Vec<u8>, KeyError> {
        let key = self.rsa()?.to_public_key();
        let ciphertext = if with_sha1 {
            key.oaep_encrypt::<Sha1>(text)
        } else {
            key.oaep_encrypt::<Sha256>(text)
        };
        ciphertext.map_err(key_error)
    }

    /// Decrypts an RSA-OAEP ciphertext.
    ///
    /// # Errors
    /// The ciphertext is invalid for this key.
    pub fn decrypt(&self, with_sha1: bool, ciphertext: &[u8]) -> Result<Vec<u8>, KeyError> {
        let key = self.rsa()?;
        let text = if with_sha1 {
            key.oaep_decrypt::<Sha1>(ciphertext)
        } else {
            key.oaep_decrypt::<Sha256>(ciphertext)
        };
        text.map_err(key_error)
    }

    /// Computes the ECDH shared secret with a peer's public key. The result is the raw x-coordinate, not hashed.
    ///
    /// # Errors
    /// The public key is invalid, or is on another curve.
    pub fn agree(&self, public: &[u8]) -> Result<Vec<u8>, KeyError> {
        match self.kind {
            Kind::Curve(curve) => curves::agree(curve, self.private, public),
            Kind::Rsa(_) => Err(KeyError),
        }
    }
}
