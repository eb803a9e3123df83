//! The certificate of the client TLS port, loaded from two PEM files and reloaded when they change.
//!
//! Uses rustls with ring. Errors name the file and the problem. The current certificate stays in use until the files
//! form a valid pair again, so they need not be replaced atomically.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, SystemTime};

use levada_types::read_text_from;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, RootCertStore, ServerConfig};
use sha2::{Digest as _, Sha256};
use thiserror::Error;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The maximum size of a PEM file. Certificate chains take a few kilobytes.
const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// Why a certificate and its key cannot be loaded.
#[derive(Debug, Error)]
pub enum TlsError {
    /// The file cannot be read.
    #[error("cannot read {path}: {error}")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        error: io::Error,
    },
    /// No certificate in the file.
    #[error("{0} contains no certificate in PEM format: expected -----BEGIN CERTIFICATE-----")]
    NoCertificate(PathBuf),
    /// No key in the file.
    #[error(
        "{0} contains no private key in PEM format: expected -----BEGIN PRIVATE KEY-----, -----BEGIN EC PRIVATE KEY----- or -----BEGIN RSA PRIVATE KEY-----"
    )]
    NoKey(PathBuf),
    /// The key is protected by a password.
    #[error(
        "the private key in {0} is encrypted, which is not supported; decrypt it with `openssl pkey`"
    )]
    Encrypted(PathBuf),
    /// The file is not valid PEM.
    #[error("{path} is not a valid PEM file: {error}")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The parse error.
        error: String,
    },
    /// The key's type is not supported.
    #[error(
        "the private key in {path} cannot be used ({error}); supported key types are RSA (2048 bits or more), ECDSA (P-256 or P-384) and Ed25519"
    )]
    UnsupportedKey {
        /// The file.
        path: PathBuf,
        /// The error from rustls.
        error: String,
    },
    /// The key does not match the certificate.
    #[error(
        "the private key in {key} does not match the certificate in {certificate}; the server certificate must be the first in that file"
    )]
    KeyMismatch {
        /// The certificate's file.
        certificate: PathBuf,
        /// The key's file.
        key: PathBuf,
    },
    /// rustls rejects the configuration.
    #[error("failed to configure TLS: {0}")]
    Library(#[from] rustls::Error),
}

/// A certificate's validity at a given time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Validity {
    /// It is valid.
    Valid,
    /// It is not valid yet.
    NotYetValid,
    /// It has expired.
    Expired,
}

/// A TLS acceptor with a certificate and key that can be reloaded from their files.
pub struct Tls {
    certificate: PathBuf,
    key: PathBuf,
    acceptor: TlsAcceptor,
    resolver: Arc<CertificateResolver>,
}

impl std::fmt::Debug for Tls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tls")
            .field("certificate", &self.certificate)
            .field("key", &self.key)
            .finish_non_exhaustive()
    }
}

/// Provides the current certificate to new handshakes.
#[derive(Debug)]
struct CertificateResolver(RwLock<Pair>);

/// A certificate with its key, and a digest of both files.
#[derive(Clone, Debug)]
struct Pair {
    certified: Arc<CertifiedKey>,
    digest: [u8; 32],
}

impl ResolvesServerCert for CertificateResolver {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.pair().certified)
    }
}

impl CertificateResolver {
    fn pair(&self) -> Pair {
        // Nothing panics while the pair is replaced.
        self.0
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}

impl Tls {
    /// Loads the certificate chain and the key. Blocks on the disk.
    pub fn load(certificate: &Path, key: &Path) -> Result<Self, TlsError> {
        let resolver = Arc::new(CertificateResolver(RwLock::new(read_pair(
            certificate,
            key,
        )?)));
        let mut config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(Arc::<CertificateResolver>::clone(&resolver));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Self {
            certificate: certificate.to_owned(),
            key: key.to_owned(),
            acceptor: TlsAcceptor::from(Arc::new(config)),
            resolver,
        })
    }

    /// Reloads the files, and returns whether the certificate has changed. After an error, the old one stays in use.
    /// Blocks on the disk.
    pub fn reload(&self) -> Result<bool, TlsError> {
        let pair = read_pair(&self.certificate, &self.key)?;
        let mut resolver = self
            .resolver
            .0
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        let is_other = resolver.digest != pair.digest;
        *resolver = pair;
        Ok(is_other)
    }

    /// The certificate in use, followed by its chain.
    pub fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.resolver.pair().certified.cert.clone()
    }

    /// Checks the certificate's validity period. Host names and issuers are not checked.
    pub fn validity(&self, at: SystemTime) -> Validity {
        let pair = self.resolver.pair();
        let since = at.duration_since(SystemTime::UNIX_EPOCH);
        let at = UnixTime::since_unix_epoch(since.unwrap_or(Duration::ZERO));
        match verify_chain(&pair.certified.cert, at) {
            Err(rustls::Error::InvalidCertificate(
                CertificateError::Expired | CertificateError::ExpiredContext { .. },
            )) => Validity::Expired,
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. },
            )) => Validity::NotYetValid,
            _ => Validity::Valid,
        }
    }

    /// Performs a client's handshake. The caller must apply a timeout.
    pub(crate) async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        self.acceptor.accept(stream).await
    }
}

#[expect(deprecated, reason = "see ADR 1 for why TLS uses ring")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Verifies the chain as a client that trusts its last certificate would. The leaf's validity period is checked first.
fn verify_chain(chain: &[CertificateDer<'_>], at: UnixTime) -> Result<(), rustls::Error> {
    let (Some(own), Some(last)) = (chain.first(), chain.last()) else {
        return Ok(());
    };
    let mut roots = RootCertStore::empty();
    roots.add(last.clone().into_owned())?;
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider())
        .build()
        .map_err(|e| rustls::Error::General(e.to_string()))?;
    let any_name =
        ServerName::try_from("localhost").map_err(|e| rustls::Error::General(e.to_string()))?;
    verifier
        .verify_server_cert(own, chain.get(1..).unwrap_or(&[]), &any_name, &[], at)
        .map(|_| ())
}

/// Reads a certificate with its key, and a digest that changes when either file does. Blocks on the disk.
///
/// # Errors
/// The files cannot be used, or do not belong together.
pub fn read_certified(
    certificate: &Path,
    key: &Path,
) -> Result<(Arc<CertifiedKey>, Vec<u8>), TlsError> {
    let pair = read_pair(certificate, key)?;
    Ok((pair.certified, pair.digest.to_vec()))
}

/// Reads one or more CA certificates from a file, and a digest of it. Blocks on the disk.
///
/// # Errors
/// The file cannot be used.
pub fn read_authorities(path: &Path) -> Result<(RootCertStore, Vec<u8>), TlsError> {
    let text = read(path)?;
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&text) {
        let certificate = certificate.map_err(|e| damaged(path, &e))?;
        roots.add(certificate).map_err(|e| damaged(path, &e))?;
    }
    if roots.is_empty() {
        return Err(TlsError::NoCertificate(path.to_owned()));
    }
    Ok((roots, Sha256::digest(&text).to_vec()))
}

fn read_pair(certificate: &Path, key: &Path) -> Result<Pair, TlsError> {
    let (chain_pem, key_pem) = (read(certificate)?, read(key)?);
    let chain = CertificateDer::pem_slice_iter(&chain_pem).collect::<Result<Vec<_>, _>>();
    let chain = chain.map_err(|e| damaged(certificate, &e))?;
    if chain.is_empty() {
        return Err(TlsError::NoCertificate(certificate.to_owned()));
    }
    let private = PrivateKeyDer::from_pem_slice(&key_pem).map_err(|e| match e {
        pem::Error::NoItemsFound if is_encrypted(&key_pem) => TlsError::Encrypted(key.to_owned()),
        pem::Error::NoItemsFound => TlsError::NoKey(key.to_owned()),
        e => damaged(key, &e),
    })?;
    let signing = provider()
        .key_provider
        .load_private_key(private)
        .map_err(|e| TlsError::UnsupportedKey {
            path: key.to_owned(),
            error: e.to_string(),
        })?;
    let certified = CertifiedKey::new(chain, signing);
    match certified.keys_match() {
        Ok(()) | Err(rustls::Error::InconsistentKeys(rustls::InconsistentKeys::Unknown)) => {}
        Err(rustls::Error::InconsistentKeys(_)) => {
            return Err(TlsError::KeyMismatch {
                certificate: certificate.to_owned(),
                key: key.to_owned(),
            });
        }
        Err(e) => return Err(damaged(certificate, &e)),
    }
    let mut digest = Sha256::new();
    digest.update(
        u64::try_from(chain_pem.len())
            .unwrap_or(u64::MAX)
            .to_be_bytes(),
    );
    digest.update(&chain_pem);
    digest.update(&key_pem);
    Ok(Pair {
        certified: Arc::new(certified),
        digest: digest.finalize().into(),
    })
}

fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    File::open(path)
        .and_then(|file| read_text_from(file, FILE_BYTES_MAX))
        .map(String::into_bytes)
        .map_err(|error| TlsError::Unreadable {
            path: path.to_owned(),
            error,
        })
}

fn is_encrypted(pem: &[u8]) -> bool {
    String::from_utf8_lossy(pem).contains("ENCRYPTED")
}

fn damaged(path: &Path, error: &dyn std::fmt::Display) -> TlsError {
    TlsError::Damaged {
        path: path.to_owned(),
        error: error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    /// A directory with a certificate `c` and its key `k`, valid from an hour ago for the duration `good`.
    fn files(good: Duration) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), good);
        dir
    }

    fn write(dir: &Path, good: Duration) {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let started = rcgen::date_time_ymd(1970, 1, 1) + now.unwrap() - Duration::from_secs(3_600);
        params.not_before = started;
        params.not_after = started + good;
        let certificate = params.self_signed(&key).unwrap();
        std::fs::write(dir.join("c"), certificate.pem()).unwrap();
        std::fs::write(dir.join("k"), key.serialize_pem()).unwrap();
    }

    fn load(dir: &Path) -> Result<Tls, TlsError> {
        Tls::load(&dir.join("c"), &dir.join("k"))
    }

    fn load_error(dir: &Path) -> String {
        load(dir).unwrap_err().to_string()
    }

    const DAY: Duration = Duration::from_secs(86_400);

    #[test]
    fn load_errors_name_the_file_and_the_problem() {
        let dir = files(DAY);
        let path = dir.path();
        let (c, k) = (path.join("c"), path.join("k"));
        let (good_c, good_k) = (std::fs::read(&c).unwrap(), std::fs::read(&k).unwrap());

        std::fs::write(&k, &good_c).unwrap();
        assert!(
            load_error(path).contains("k contains no private key"),
            "{}",
            load_error(path)
        );
        std::fs::write(
            &k,
            "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n",
        )
        .unwrap();
        assert!(
            load_error(path).contains("k is encrypted"),
            "{}",
            load_error(path)
        );
        std::fs::write(&k, KeyPair::generate().unwrap().serialize_pem()).unwrap();
        assert!(
            load_error(path).contains("does not match the certificate"),
            "{}",
            load_error(path)
        );
        std::fs::write(
            &k,
            "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n",
        )
        .unwrap();
        assert!(
            load_error(path).contains("k cannot be used"),
            "{}",
            load_error(path)
        );
        std::fs::write(&k, &good_k).unwrap();

        std::fs::write(&c, &good_k).unwrap();
        assert!(
            load_error(path).contains("c contains no certificate"),
            "{}",
            load_error(path)
        );
        std::fs::write(&c, &good_c[..good_c.len() / 2]).unwrap();
        assert!(
            load_error(path).contains("c is not a valid PEM file"),
            "{}",
            load_error(path)
        );
        std::fs::write(
            &c,
            "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
        )
        .unwrap();
        assert!(
            load_error(path).contains("c is not a valid PEM file"),
            "{}",
            load_error(path)
        );
        std::fs::remove_file(&c).unwrap();
        assert!(
            load_error(path).starts_with("cannot read "),
            "{}",
            load_error(path)
        );
        std::fs::write(&c, vec![b'x'; 2 * 1024 * 1024]).unwrap();
        assert!(
            load_error(path).contains("exceeds 1048576 bytes"),
            "{}",
            load_error(path)
        );
    }

    #[test]
    fn validity_follows_the_certificate_dates() {
        let now = SystemTime::now();
        let tls = load(files(DAY).path()).unwrap();
        assert_eq!(tls.validity(now), Validity::Valid);
        assert_eq!(tls.validity(now + 2 * DAY), Validity::Expired);
        assert_eq!(tls.validity(now - DAY), Validity::NotYetValid);
    }

    #[test]
    fn reload_applies_a_change_only_when_both_files_match() {
        let dir = files(DAY);
        let tls = load(dir.path()).unwrap();
        assert!(!tls.reload().unwrap(), "nothing has changed");
        let old = tls.resolver.pair().digest;
        std::fs::write(
            dir.path().join("k"),
            KeyPair::generate().unwrap().serialize_pem(),
        )
        .unwrap();
        assert!(tls.reload().is_err());
        assert_eq!(tls.resolver.pair().digest, old);
        write(dir.path(), DAY);
        assert!(tls.reload().unwrap());
        assert_ne!(tls.resolver.pair().digest, old);
    }

    #[test]
    fn files_may_have_a_byte_order_mark_and_undecodable_ones_are_named() {
        let dir = files(DAY);
        for name in ["c", "k"] {
            let path = dir.path().join(name);
            let marked = format!("\u{feff}{}", std::fs::read_to_string(&path).unwrap());
            std::fs::write(&path, b"\xfc").unwrap();
            let error = load_error(dir.path());
            assert!(
                error.contains(&format!("/{name}: line 1 is not UTF-8")),
                "{error}"
            );
            std::fs::write(&path, marked).unwrap();
            load(dir.path()).unwrap();
        }
    }
}
