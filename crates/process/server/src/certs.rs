//! Certificates for the nodes of a cluster that has no authority of its own: `levada certs create`.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use thiserror::Error;

use crate::files;

/// The authority's files, beside those of the nodes.
const CA: &str = "ca.pem";
const CA_KEY: &str = "ca.key";
/// Certificates are good from this long before now, for those whose clock is late.
pub(crate) const BEGUN_BEFORE: Duration = Duration::from_secs(86_400);

/// Why there are no certificates.
#[derive(Debug, Error)]
pub enum CertsError {
    /// A file cannot be read or written.
    #[error("{path}: {error}")]
    File {
        /// The file.
        path: PathBuf,
        /// What the system said.
        error: io::Error,
    },
    /// The library cannot make one, or read the authority's key.
    #[error("failed to create a certificate: {0}")]
    Unmade(#[from] rcgen::Error),
    /// Nothing is overwritten.
    #[error("{0} already exists; remove the file to create a new certificate")]
    Exists(PathBuf),
}

/// Makes a certificate and a key for each node in a directory, and an authority before, if there is none. All are for `name` and good
/// for so many days. Returns the files.
///
/// # Errors
/// A node has a certificate already, or the directory cannot be used.
pub fn create(
    directory: &Path,
    nodes: &[String],
    name: &str,
    days: u32,
) -> Result<Vec<PathBuf>, CertsError> {
    let good_for = Duration::from_secs(u64::from(days) * 86_400);
    let (ca, ca_key) = (directory.join(CA), directory.join(CA_KEY));
    std::fs::create_dir_all(directory).map_err(|error| CertsError::File {
        path: directory.to_owned(),
        error,
    })?;
    let mut made = Vec::new();
    let key = if ca_key.exists() {
        let pem = std::fs::read_to_string(&ca_key).map_err(|error| CertsError::File {
            path: ca_key.clone(),
            error,
        })?;
        KeyPair::from_pem(&pem)?
    } else {
        let key = KeyPair::generate()?;
        let certificate = of_authority(good_for)?.self_signed(&key)?;
        write(&ca_key, &key.serialize_pem(), 0o600)?;
        write(&ca, &certificate.pem(), 0o644)?;
        made.extend([ca, ca_key]);
        key
    };
    // It signs by its name and key alone, which are the same as when it was made.
    let authority = Issuer::new(of_authority(good_for)?, key);
    for node in nodes {
        let (certificate, private) = (
            directory.join(format!("{node}.pem")),
            directory.join(format!("{node}.key")),
        );
        let key = KeyPair::generate()?;
        let signed = of_node(node, name, good_for)?.signed_by(&key, &authority)?;
        write(&private, &key.serialize_pem(), 0o600)?;
        write(&certificate, &signed.pem(), 0o644)?;
        made.extend([certificate, private]);
    }
    Ok(made)
}

/// Makes a certificate good for so long from now.
pub(crate) fn good_from_now(params: &mut CertificateParams, good_for: Duration) {
    // The library's times come from another crate, and begin for us where the system's do.
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let now = rcgen::date_time_ymd(1970, 1, 1) + since.unwrap_or_default();
    params.not_before = now - BEGUN_BEFORE;
    params.not_after = now + good_for;
}

fn of_authority(good_for: Duration) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(Vec::new())?;
    good_from_now(&mut params, good_for);
    let name = "Levada, authority of a cluster's nodes";
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

/// A node dials and is dialled: its certificate is good for both.
fn of_node(node: &str, name: &str, good_for: Duration) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(vec![name.to_owned()])?;
    good_from_now(&mut params, good_for);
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
