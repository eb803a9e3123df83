//! A private key with its public part.

use rsa::pkcs8::{DecodePrivateKey as _, EncodePrivateKey as _, EncodePublicKey as _};
use rsa::traits::PublicKeyParts as _;
use rsa::{PrivateKey, PublicKey};
use sha1::Sha1;
use sha2::{Sha256, Sha384, Sha512};

use crate::curves::{self, Curve};
use crate::{Hash, Refused};

/// What a pair is made of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// RSA with so many bits: 2,048 to 4,096. A pair that is there can be of any size with 0.
    Rsa(usize),
    /// A point of a curve.
    Curve(Curve),
}

/// How a digest is signed.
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

fn refused<E>(_: E) -> Refused {
    Refused
}

impl<'p> Pair<'p> {
    /// A new private key.
    ///
    /// # Errors
    /// The system has no random bytes.
    pub fn generate(kind: Kind) -> Result<Vec<u8>, Refused> {
        match kind {
            Kind::Rsa(bits) => {
                let key = PrivateKey::new(&mut rand::rng(), bits).map_err(refused)?;
                Ok(key.to_pkcs8_der().map_err(refused)?.as_bytes().to_vec())
            }
            Kind::Curve(curve) => curves::generate(curve),
        }
    }

    /// The pair of a private key.
    pub const fn new(kind: Kind, private: &'p [u8]) -> Self {
        Self { kind, private }
    }

    fn rsa(&self) -> Result<PrivateKey, Refused> {
        let Kind::Rsa(bits) = self.kind else {
            return Err(Refused);
        };
        let key = PrivateKey::from_pkcs8_der(self.private).map_err(refused)?;
        if bits == 0 || key.size() * 8 == bits {
            Ok(key)
        } else {
            Err(Refused)
        }
    }

    /// Bytes of what the pair of RSA encrypts and signs.
    pub(crate) fn modulus_len(&self) -> Result<usize, Refused> {
        Ok(self.rsa()?.size())
    }

    /// The public part, as everybody may know it.
    ///
    /// # Errors
    /// The private key is none of this kind.
    pub fn public(&self) -> Result<Vec<u8>, Refused> {
        match self.kind {
            Kind::Rsa(_) => {
                let public: PublicKey = self.rsa()?.to_public_key();
                Ok(public.to_public_key_der().map_err(refused)?.into_vec())
            }
            Kind::Curve(curve) => curves::public(curve, self.private),
        }
    }

    /// Signs a digest.
    ///
    /// # Errors
    /// The digest is not of this length, or the key of another kind.
    pub fn sign(&self, scheme: Scheme, hash: Hash, digest: &[u8]) -> Result<Vec<u8>, Refused> {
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
            _ => return Err(Refused),
        };
        signature.map_err(refused)
    }

    /// Whether this is a signature of the digest.
    ///
    /// # Errors
    /// It is not.
    pub fn verify(
        &self,
        scheme: Scheme,
        hash: Hash,
        digest: &[u8],
        signature: &[u8],
    ) -> Result<(), Refused> {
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
            _ => return Err(Refused),
        };
        verified.map_err(refused)
    }

    /// Encrypts for the key's owner by RSA-OAEP, with SHA-1 or SHA-256.
    ///
    /// # Errors
    /// The text is too long, or the key no RSA key.
    pub fn encrypt(&self, with_sha1: bool, text: &[u8]) -> Result<Vec<u8>, Refused> {
        let key = self.rsa()?.to_public_key();
        let sealed = if with_sha1 {
            key.oaep_encrypt::<Sha1>(text)
        } else {
            key.oaep_encrypt::<Sha256>(text)
        };
        sealed.map_err(refused)
    }

    /// Decrypts what was encrypted for the key's owner.
    ///
    /// # Errors
    /// It was not.
    pub fn decrypt(&self, with_sha1: bool, sealed: &[u8]) -> Result<Vec<u8>, Refused> {
        let key = self.rsa()?;
        let text = if with_sha1 {
            key.oaep_decrypt::<Sha1>(sealed)
        } else {
            key.oaep_decrypt::<Sha256>(sealed)
        };
        text.map_err(refused)
    }

    /// The secret that this pair has in common with who has told this public key (ECDH): one coordinate, not hashed.
    ///
    /// # Errors
    /// The public key is of another kind, or none.
    pub fn agree(&self, public: &[u8]) -> Result<Vec<u8>, Refused> {
        match self.kind {
            Kind::Curve(curve) => curves::agree(curve, self.private, public),
            Kind::Rsa(_) => Err(Refused),
        }
    }
}
