//! A node's signing key and certificate, with which subscribers verify that a message is from this cluster.
//!
//! The key is RSA, the only type that SNS validators support. The files are created on first use and persist across
//! restarts, because validators cache certificates. Each node has its own key, and its messages contain the URL of its
//! certificate, so every node must be able to serve all certificates.
//!
//! ring computes the SHA-256 signatures. It cannot sign with SHA-1, which [`sha1`] implements.

mod files;
mod sha1;

use std::path::Path;
use std::time::SystemTime;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ring::rand::SystemRandom;
use ring::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use rsa::PrivateKey;
use rsa::pkcs8::{DecodePrivateKey as _, EncodePrivateKey as _, LineEnding};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use thiserror::Error;

use self::files::FileError;
use self::sha1::Sha1Key;
use crate::limits::{CERTIFICATE_BACKDATE, CERTIFICATE_VALIDITY, SIGNING_KEY_BITS};

/// The key's file, readable by its owner alone.
const KEY_FILE: &str = "sns-signing-key.pem";
/// The certificate's file.
const CERTIFICATE_FILE: &str = "sns-signing-certificate.pem";
/// The certificate's common name, which does not impersonate AWS.
const COMMON_NAME: &str = "levada";

/// A failure to load or create the signing key.
#[derive(Debug, Error)]
pub enum SigningError {
    /// A file cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// Key generation failed.
    #[error("failed to generate the SNS signing key: {0}")]
    KeyGeneration(String),
    /// The key file does not contain a valid key.
    #[error(
        "{0} is not an RSA key in PKCS#8 format; delete it and its certificate, then restart to generate new ones"
    )]
    NotAKey(String),
    /// The certificate file does not contain a certificate.
    #[error("{0} is not a certificate; delete it, then restart to generate a new one")]
    NotACertificate(String),
    /// Certificate generation failed.
    #[error("failed to generate the SNS signing certificate: {0}")]
    CertificateGeneration(#[from] rcgen::Error),
}

/// A string could not be signed, because the system provided no random bytes or the result failed verification.
#[derive(Debug, Error, PartialEq, Eq)]
#[error("failed to sign the SNS message")]
pub(crate) struct SignatureFailed;

/// How a message is signed: a topic's `SignatureVersion`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum SignatureVersion {
    /// SHA1withRSA, AWS's default.
    #[default]
    V1,
    /// SHA256withRSA.
    V2,
}

impl SignatureVersion {}

/// A key and its certificate.
pub(crate) struct Signer {
    sha256: RsaKeyPair,
    sha1: Sha1Key,
    certificate_pem: String,
    id: String,
}

impl std::fmt::Debug for Signer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Signer")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}

impl Signer {
    /// Reads the key and the certificate from a directory. Creating missing ones can take a few seconds of CPU time, so
    /// call this on a blocking thread.
    pub(crate) fn open(directory: &Path, now: SystemTime) -> Result<Self, SigningError> {
        let key_path = directory.join(KEY_FILE);
        let key_pem = match files::read(&key_path)? {
            Some(pem) => pem,
            None => files::create_if_missing(&key_path, &new_key()?, 0o600)?,
        };
        let no_key = || SigningError::NotAKey(key_path.display().to_string());
        let key = PrivateKey::from_pkcs8_pem(&key_pem).map_err(|_| no_key())?;
        let der = PrivatePkcs8KeyDer::from_pem_slice(key_pem.as_bytes()).map_err(|_| no_key())?;
        let sha256 = RsaKeyPair::from_pkcs8(der.secret_pkcs8_der()).map_err(|_| no_key())?;

        let certificate_path = directory.join(CERTIFICATE_FILE);
        let certificate_pem = match files::read(&certificate_path)? {
            Some(pem) => pem,
            None => files::create_if_missing(
                &certificate_path,
                &new_certificate(&key_pem, now)?,
                0o644,
            )?,
        };
        let certificate = CertificateDer::from_pem_slice(certificate_pem.as_bytes())
            .map_err(|_| SigningError::NotACertificate(certificate_path.display().to_string()))?;
        Ok(Self {
            id: id_of(&certificate),
            sha256,
            sha1: Sha1Key::new(key),
            certificate_pem,
        })
    }

    /// The signature of a string, in base64. It takes milliseconds of CPU time (ADR 72).
    pub(crate) fn sign(
        &self,
        text: &str,
        version: SignatureVersion,
    ) -> Result<String, SignatureFailed> {
        let signature = match version {
            SignatureVersion::V1 => self.sha1.sign(text.as_bytes()).ok_or(SignatureFailed)?,
            SignatureVersion::V2 => {
                let mut out = vec![0; self.sha256.public().modulus_len()];
                self.sha256
                    .sign(
                        &RSA_PKCS1_SHA256,
                        &SystemRandom::new(),
                        text.as_bytes(),
                        &mut out,
                    )
                    .map_err(|_| SignatureFailed)?;
                out
            }
        };
        Ok(BASE64_STANDARD.encode(signature))
    }

    /// The certificate, as it is served at `SigningCertURL`.
    pub(crate) fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// The certificate's id: 32 hexadecimal digits of its SHA-256.
    #[cfg(test)]
    pub(crate) fn id(&self) -> &str {
        &self.id
    }

    /// The file name in the certificate's URL. It has AWS's prefix and extension, because validators require `.pem`.
    /// Its ID lets any node find the certificate.
    pub(crate) fn certificate_name(&self) -> String {
        format!("SimpleNotificationService-{}.pem", self.id)
    }
}

fn id_of(certificate: &CertificateDer<'_>) -> String {
    let digest = ring::digest::digest(&ring::digest::SHA256, certificate);
    levada_types::hex(&digest.as_ref()[..16])
}

fn new_key() -> Result<String, SigningError> {
    let unmade = |error: &dyn std::fmt::Display| SigningError::KeyGeneration(error.to_string());
    let key = PrivateKey::new(&mut rand::rng(), SIGNING_KEY_BITS).map_err(|e| unmade(&e))?;
    let pem = key.to_pkcs8_pem(LineEnding::LF).map_err(|e| unmade(&e))?;
    Ok((*pem).clone())
}

/// A self-signed certificate, which can't sign others.
fn new_certificate(key_pem: &str, now: SystemTime) -> Result<String, rcgen::Error> {
    let key = rcgen::KeyPair::from_pkcs8_pem_and_sign_algo(key_pem, &rcgen::PKCS_RSA_SHA256)?;
    let mut params = rcgen::CertificateParams::new(Vec::new())?;
    // rcgen has its own date types, so the current time is computed from the epoch.
    let since = now.duration_since(SystemTime::UNIX_EPOCH);
    let now = rcgen::date_time_ymd(1970, 1, 1) + since.unwrap_or_default();
    params.not_before = now - CERTIFICATE_BACKDATE;
    params.not_after = now + CERTIFICATE_VALIDITY;
    params.distinguished_name = rcgen::DistinguishedName::new();
    params
        .distinguished_name
        .push(rcgen::DnType::CommonName, COMMON_NAME);
    params.is_ca = rcgen::IsCa::ExplicitNoCa;
    params.key_usages = vec![rcgen::KeyUsagePurpose::DigitalSignature];
    Ok(params.self_signed(&key)?.pem())
}

#[cfg(test)]
mod tests;
