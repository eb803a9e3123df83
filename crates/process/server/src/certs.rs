//! `levada certs`: writes the files with which nodes authenticate each other.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use thiserror::Error;

use crate::files;

/// The certificate authority's files, in the same directory as those of the nodes.
const CA: &str = "ca.pem";
const CA_KEY: &str = "ca.key";
/// Certificates are backdated by this much, for peers whose clock is behind.
pub(crate) const BACKDATE: Duration = Duration::from_secs(86_400);
/// Handshakes are several times faster than with rcgen's default, P-384.
pub(crate) static KEY_ALGORITHM: &rcgen::SignatureAlgorithm = &rcgen::PKCS_ECDSA_P256_SHA256;

/// Why certificates could not be created.
#[derive(Debug, Error)]
pub enum CertsError {
    /// A file cannot be read or written.
    #[error("{path}: {error}")]
    File {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        error: io::Error,
    },
    /// Generating a certificate or parsing the authority's key failed.
    #[error("failed to create a certificate: {0}")]
    Generation(#[from] rcgen::Error),
    /// The file exists, and is never overwritten.
    #[error("{0} already exists; remove the file to create a new one")]
    Exists(PathBuf),
}

/// Creates a certificate and a key for each node in a directory, and a certificate authority if there is none. All are
/// issued for `name` and valid for `days`. Returns the created files.
///
/// # Errors
/// A node has a certificate already, or the directory cannot be used.
pub fn create(
    directory: &Path,
    nodes: &[String],
    name: &str,
    days: u32,
) -> Result<Vec<PathBuf>, CertsError> {
    let validity = Duration::from_secs(u64::from(days) * 86_400);
    let (ca, ca_key) = (directory.join(CA), directory.join(CA_KEY));
    std::fs::create_dir_all(directory).map_err(|error| CertsError::File {
        path: directory.to_owned(),
        error,
    })?;
    let mut created = Vec::new();
    let key = if ca_key.exists() {
        let pem = levada_types::read_text(&ca_key).map_err(|error| CertsError::File {
            path: ca_key.clone(),
            error,
        })?;
        KeyPair::from_pem(&pem)?
    } else {
        let key = KeyPair::generate_for(KEY_ALGORITHM)?;
        let mut params = authority_params()?;
        set_validity(&mut params, validity);
        let certificate = params.self_signed(&key)?;
        write(&ca_key, &key.serialize_pem(), 0o600)?;
        write(&ca, &certificate.pem(), 0o644)?;
        created.extend([ca, ca_key]);
        key
    };
    // Signing needs only the authority's name and key, which are the same as when it was created.
    let authority = Issuer::new(authority_params()?, key);
    for node in nodes {
        let (certificate, private) = (
            directory.join(format!("{node}.pem")),
            directory.join(format!("{node}.key")),
        );
        let key = KeyPair::generate_for(KEY_ALGORITHM)?;
        let mut params = node_params(node, name)?;
        set_validity(&mut params, validity);
        let signed = params.signed_by(&key, &authority)?;
        write(&private, &key.serialize_pem(), 0o600)?;
        write(&certificate, &signed.pem(), 0o644)?;
        created.extend([certificate, private]);
    }
    Ok(created)
}

/// Creates a private file with a new shared secret for the nodes of a cluster.
///
/// # Errors
/// The file exists, or cannot be written.
pub fn create_secret(path: &Path) -> Result<(), CertsError> {
    let secret = levada_types::hex(&rand::random::<[u8; 32]>());
    write(path, &format!("{secret}\n"), 0o600)
}

/// Makes a certificate valid for `validity` from now.
pub(crate) fn set_validity(params: &mut CertificateParams, validity: Duration) {
    // rcgen uses another crate's time type, so the current time is computed from the Unix epoch.
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let now = rcgen::date_time_ymd(1970, 1, 1) + since.unwrap_or_default();
    params.not_before = now - BACKDATE;
    params.not_after = now + validity;
}

pub(crate) fn authority_params() -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(Vec::new())?;
    let name = "Levada, authority of a cluster's nodes";
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

/// A node both opens and accepts connections, so its certificate is valid for clients and servers.
pub(crate) fn node_params(node: &str, name: &str) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(vec![name.to_owned()])?;
    params.distinguished_name.push(DnType::CommonName, node);
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

fn write(path: &Path, text: &str, mode: u32) -> Result<(), CertsError> {
    files::create(path, text, mode).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => CertsError::Exists(path.to_owned()),
        _ => CertsError::File {
            path: path.to_owned(),
            error,
        },
    })
}
