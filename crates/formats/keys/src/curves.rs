//! Elliptic curve operations, dispatched to one library per curve.

use p256::elliptic_curve::Generate as _;
use rsa::pkcs8::{
    DecodePrivateKey as _, DecodePublicKey as _, EncodePrivateKey as _, EncodePublicKey as _,
};
use rsa::signature::hazmat::{PrehashSigner as _, PrehashVerifier as _};

use crate::KeyError;

/// A curve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Curve {
    /// NIST's P-256.
    P256,
    /// NIST's P-384.
    P384,
    /// NIST's P-521.
    P521,
    /// SECG's secp256k1.
    K256,
}

/// Evaluates `$done` with `$library` bound to the crate for the curve.
macro_rules! on {
    ($curve:expr, $library:ident => $done:expr) => {
        match $curve {
            Curve::P256 => {
                use p256 as $library;
                $done
            }
            Curve::P384 => {
                use p384 as $library;
                $done
            }
            Curve::P521 => {
                use p521 as $library;
                $done
            }
            Curve::K256 => {
                use k256 as $library;
                $done
            }
        }
    };
}

fn key_error<E>(_: E) -> KeyError {
    KeyError
}

/// Generates a private key.
pub(crate) fn generate(curve: Curve) -> Result<Vec<u8>, KeyError> {
    on!(curve, of => {
        let key = of::SecretKey::generate_from_rng(&mut rand::rng());
        Ok(key.to_pkcs8_der().map_err(key_error)?.as_bytes().to_vec())
    })
}

/// Derives the public key from a private key.
pub(crate) fn public(curve: Curve, private: &[u8]) -> Result<Vec<u8>, KeyError> {
    on!(curve, of => {
        let key = of::SecretKey::from_pkcs8_der(private).map_err(key_error)?;
        let public = key.public_key().to_public_key_der();
        Ok(public.map_err(key_error)?.into_vec())
    })
}

/// Signs a digest.
pub(crate) fn sign(curve: Curve, private: &[u8], digest: &[u8]) -> Result<Vec<u8>, KeyError> {
    on!(curve, of => {
        let key = of::SecretKey::from_pkcs8_der(private).map_err(key_error)?;
        let signature: of::ecdsa::Signature =
            of::ecdsa::SigningKey::from(key).sign_prehash(digest).map_err(key_error)?;
        Ok(signature.to_der().as_bytes().to_vec())
    })
}

/// Verifies the signature of a digest.
pub(crate) fn verify(
    curve: Curve,
    private: &[u8],
    digest: &[u8],
    signature: &[u8],
) -> Result<(), KeyError> {
    on!(curve, of => {
        let key = of::SecretKey::from_pkcs8_der(private).map_err(key_error)?;
        let signature = of::ecdsa::Signature::from_der(signature).map_err(key_error)?;
        of::ecdsa::VerifyingKey::from(key.public_key())
            .verify_prehash(digest, &signature)
            .map_err(key_error)
    })
}

/// Computes the ECDH shared secret from a private key and a peer's public key.
pub(crate) fn agree(curve: Curve, private: &[u8], public: &[u8]) -> Result<Vec<u8>, KeyError> {
    macro_rules! with {
        ($of:ident) => {{
            let key = $of::SecretKey::from_pkcs8_der(private).map_err(key_error)?;
            let other = $of::PublicKey::from_public_key_der(public).map_err(key_error)?;
            Ok(key.diffie_hellman(&other).raw_secret_bytes().to_vec())
        }};
    }
    match curve {
        Curve::P256 => with!(p256),
        Curve::P384 => with!(p384),
        Curve::P521 => with!(p521),
        Curve::K256 => Err(KeyError),
    }
}
