//! Derives TLS identities from the cluster's shared secret.
//!
//! The secret determines the Ed25519 key of a certificate authority (CA), so every node computes the same CA without
//! exchanging anything. At each start, a node issues itself a certificate for a new random key. The certificates have
//! rcgen's default validity of 1975 to 4096, so a wrong clock cannot disconnect a node.
//!
//! The derivation, the CA's name and the node name are part of the peer protocol, and must not change.

use std::sync::Arc;

use levada_rpc::PeerTls;
use levada_types::read_text;
use rcgen::{Issuer, KeyPair, PKCS_ED25519};
use rustls::RootCertStore;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{PrivatePkcs8KeyDer, ServerName};
use rustls::sign::CertifiedKey;
use sha2::{Digest as _, Sha256};

use super::PeerTlsError;
use crate::certs::{KEY_ALGORITHM, authority_params, node_params};
use crate::config::{PEER_NAME_DEFAULT, PeerSecret};

/// The minimum length of a secret. Anyone who can connect gets a certificate against which to test guesses offline.
const SECRET_CHARS_MIN: usize = 32;
/// A rotation needs the old secret and the new one. Each further one would add a handshake to a failing dial.
const SECRETS_MAX: usize = 2;
/// Separates this use of the secret from any other.
const DERIVATION_LABEL: &[u8] = b"levada peer CA v1\0";
/// The DER encoding of a PKCS #8 Ed25519 private key, up to its 32-byte seed (RFC 8410, section 7).
const ED25519_PKCS8_PREFIX: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// Returns one identity for each secret in the setting. Blocks on the disk.
pub(crate) fn identities(setting: &PeerSecret) -> Result<Vec<PeerTls>, PeerTlsError> {
    let (source, text) = match setting {
        PeerSecret::Text(secret) => ("peers.secret".to_owned(), Ok(secret.0.clone())),
        PeerSecret::File(path) => (
            format!("peers.secret_file ({})", path.display()),
            read_text(path),
        ),
    };
    let text = text.map_err(|why| PeerTlsError::Secret(format!("cannot read {source}: {why}")))?;
    let secrets = text.split(|c: char| c.is_whitespace() || c == ',');
    let secrets: Vec<&str> = secrets.filter(|secret| !secret.is_empty()).collect();
    let is_strong = |secret: &&str| secret.chars().count() >= SECRET_CHARS_MIN;
    if !(1..=SECRETS_MAX).contains(&secrets.len()) || !secrets.iter().all(is_strong) {
        return Err(PeerTlsError::Secret(format!(
            "{source} must contain a random secret of at least {SECRET_CHARS_MIN} characters without spaces or commas, or two such secrets during a rotation"
        )));
    }
    let identities = secrets.into_iter().map(derive);
    identities
        .collect::<Result<_, _>>()
        .map_err(|error| PeerTlsError::Library(error.to_string()))
}

pub(super) fn authority_key(secret: &str) -> Result<KeyPair, rcgen::Error> {
    let seed = Sha256::new_with_prefix(DERIVATION_LABEL).chain_update(secret);
    let der = PrivatePkcs8KeyDer::from([&ED25519_PKCS8_PREFIX[..], &seed.finalize()].concat());
    KeyPair::from_pkcs8_der_and_sign_algo(&der, &PKCS_ED25519)
}

fn derive(secret: &str) -> Result<PeerTls, Box<dyn std::error::Error>> {
    let authority_key = authority_key(secret)?;
    let authority_id = Sha256::digest(authority_key.public_key_raw()).to_vec();
    let authority = authority_params()?;
    let mut roots = RootCertStore::empty();
    roots.add(authority.self_signed(&authority_key)?.into())?;

    let key = KeyPair::generate_for(KEY_ALGORITHM)?;
    let issuer = Issuer::new(authority, authority_key);
    let certificate =
        node_params(PEER_NAME_DEFAULT, PEER_NAME_DEFAULT)?.signed_by(&key, &issuer)?;
    let key = PrivatePkcs8KeyDer::from(key.serialize_der()).into();
    let certified = CertifiedKey::new(vec![certificate.into()], any_supported_type(&key)?);
    let name = ServerName::try_from(PEER_NAME_DEFAULT)?;
    Ok(PeerTls::new(name, Arc::new(certified), roots)?.with_authority_id(authority_id))
}
