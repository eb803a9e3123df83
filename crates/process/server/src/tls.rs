//! TLS for clients: generates a self-signed certificate if configured, and reloads the certificate when its files
//! change.

use std::convert::Infallible;
use std::fmt::Display;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use levada_gateway::{TlsError, Validity};
use levada_host::web::hostnames::url_host;
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose};
use thiserror::Error;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tracing::{info, warn};

use crate::config::Tls;
use crate::{certs, files};

/// How often the files are reloaded. Platforms renew a certificate days before the old one expires.
const RELOAD_INTERVAL: Duration = Duration::from_secs(30);
/// A self-signed certificate is valid for ten years, because it is never renewed.
const VALIDITY: Duration = Duration::from_secs(10 * 365 * 86_400);

/// Why TLS cannot be set up.
#[derive(Debug, Error)]
pub enum TlsStartError {
    /// The files cannot be used.
    #[error(transparent)]
    Files(#[from] TlsError),
    /// A self-signed certificate is configured, but only one of its two files exists.
    #[error(
        "{existing} exists but {missing} does not; restore the missing file, or remove the existing one to generate a new self-signed certificate"
    )]
    IncompletePair {
        /// The existing file.
        existing: PathBuf,
        /// The missing file.
        missing: PathBuf,
    },
    /// A self-signed certificate cannot be written.
    #[error("cannot write the self-signed certificate to {path}: {error}")]
    Unwritable {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        error: io::Error,
    },
    /// A self-signed certificate cannot be generated.
    #[error("failed to create a self-signed certificate: {0}")]
    Generation(#[from] rcgen::Error),
}

/// Loads the server certificate. With `self_signed`, a missing certificate is generated first.
pub(crate) fn start(
    tls: &Tls,
    public_url: Option<&str>,
) -> Result<levada_gateway::Tls, TlsStartError> {
    if tls.self_signed {
        create_if_missing(tls, public_url)?;
    }
    let loaded = levada_gateway::Tls::load(&tls.certificate, &tls.key)?;
    match loaded.validity(SystemTime::now()) {
        Validity::Valid => {}
        Validity::NotYetValid => {
            warn!(certificate = %tls.certificate.display(), "the TLS certificate is not yet valid; clients will reject it");
        }
        Validity::Expired => {
            warn!(certificate = %tls.certificate.display(), "the TLS certificate has expired; clients will reject it");
        }
    }
    Ok(loaded)
}

/// Reloads the certificate when its files change: immediately on SIGHUP, or else within [`RELOAD_INTERVAL`]. Without
/// TLS, SIGHUP is not handled, so it ends a node whose terminal is closed.
pub(crate) fn follow(
    tls: Option<Arc<levada_gateway::Tls>>,
) -> io::Result<impl Future<Output = Infallible>> {
    let hangup = tls.is_some().then(|| signal(SignalKind::hangup()));
    let hangup = hangup.transpose()?;
    Ok(async move {
        match tls {
            Some(tls) => reload_periodically("clients", hangup, move || tls.reload()).await,
            None => std::future::pending().await,
        }
    })
}

/// Reloads a certificate's files periodically. `recipients` identifies the certificate in the log.
pub(crate) async fn reload_periodically<E: Display + Send + 'static>(
    recipients: &str,
    mut hangup: Option<Signal>,
    reload: impl Fn() -> Result<bool, E> + Clone + Send + 'static,
) -> Infallible {
    let mut ticks = tokio::time::interval(RELOAD_INTERVAL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    ticks.tick().await;
    let mut last_error = String::new();
    loop {
        let is_requested = tokio::select! {
            _ = ticks.tick() => false,
            () = wait_for_sighup(hangup.as_mut()) => true,
        };
        // The disk may be slow.
        let reloaded = tokio::task::spawn_blocking(reload.clone()).await;
        let Ok(reloaded) = reloaded else { continue };
        match reloaded {
            Ok(true) => info!("reloaded the TLS certificate for {recipients}"),
            Ok(false) if is_requested => info!("the TLS certificate files have not changed"),
            Ok(false) => {}
            // Logs an error once, instead of at every interval until it is fixed.
            Err(e) if is_requested || last_error != e.to_string() => {
                warn!(whom = recipients, error = %e, "failed to reload the TLS certificate; still using the previous one");
                last_error = e.to_string();
                continue;
            }
            Err(_) => continue,
        }
        last_error.clear();
    }
}

async fn wait_for_sighup(signal: Option<&mut Signal>) {
    match signal {
        Some(signal) => drop(signal.recv().await),
        None => std::future::pending().await,
    }
}

fn create_if_missing(tls: &Tls, public_url: Option<&str>) -> Result<(), TlsStartError> {
    let (certificate, key) = (&tls.certificate, &tls.key);
    let half = |existing: &Path, missing: &Path| TlsStartError::IncompletePair {
        existing: existing.to_owned(),
        missing: missing.to_owned(),
    };
    // The files are renamed only when both are complete, so that the next start can finish after a crash.
    let [new_certificate, new_key] =
        [certificate, key].map(|path| path.with_added_extension("tmp"));
    let unwritable = |path: &Path, error| TlsStartError::Unwritable {
        path: path.to_owned(),
        error,
    };
    let rename = |from: &Path, to: &Path| std::fs::rename(from, to).map_err(|e| unwritable(to, e));
    match (certificate.exists(), key.exists()) {
        (true, true) => return Ok(()),
        (true, false) => return Err(half(certificate, key)),
        (false, true) if new_certificate.exists() => return rename(&new_certificate, certificate),
        (false, true) => return Err(half(key, certificate)),
        (false, false) => {}
    }
    let names = names(tls.listen, public_url);
    let (certificate_pem, key_pem) = self_signed(names.clone())?;
    for path in [&new_certificate, &new_key]
        .into_iter()
        .filter(|path| path.exists())
    {
        std::fs::remove_file(path).map_err(|e| unwritable(path, e))?;
    }
    write(&new_key, &key_pem, 0o600)?;
    write(&new_certificate, &certificate_pem, 0o644)?;
    rename(&new_key, key)?;
    rename(&new_certificate, certificate)?;
    info!(certificate = %certificate.display(), names = names.join(","), "created a self-signed certificate; configure clients to trust this file");
    Ok(())
}

/// The names and addresses by which clients may reach this node, for the certificate's subject alternative names.
fn names(listen: SocketAddr, public_url: Option<&str>) -> Vec<String> {
    let mut names = vec![
        "localhost".to_owned(),
        Ipv4Addr::LOCALHOST.to_string(),
        Ipv6Addr::LOCALHOST.to_string(),
    ];
    let mut add = |name: String| {
        let is_name = name.parse::<IpAddr>().is_ok()
            || name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-.*".contains(c));
        if is_name && !name.is_empty() && !names.contains(&name) {
            names.push(name);
        }
    };
    if !listen.ip().is_unspecified() {
        add(listen.ip().to_string());
    }
    add(rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned());
    if let Some(host) = public_url.and_then(url_host) {
        add(host);
    }
    names
}

/// Generates a self-signed certificate that is not a certificate authority, and its key, both in PEM format.
fn self_signed(names: Vec<String>) -> Result<(String, String), rcgen::Error> {
    let key = KeyPair::generate_for(crate::certs::KEY_ALGORITHM)?;
    let mut params = CertificateParams::new(names)?;
    certs::set_validity(&mut params, VALIDITY);
    params
        .distinguished_name
        .push(DnType::CommonName, "Levada, self-signed");
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    let certificate = params.self_signed(&key)?;
    Ok((certificate.pem(), key.serialize_pem()))
}

fn write(path: &Path, text: &str, mode: u32) -> Result<(), TlsStartError> {
    let written = || {
        if let Some(dir) = path.parent() {
            std::fs::create_dir_all(dir)?;
        }
        files::create(path, text, mode)
    };
    written().map_err(|error| TlsStartError::Unwritable {
        path: path.to_owned(),
        error,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::BACKDATE;

    fn at(dir: &Path) -> Tls {
        Tls {
            listen: "0.0.0.0:4443".parse().unwrap(),
            certificate: dir.join("tls/c.pem"),
            key: dir.join("tls/k.pem"),
            self_signed: true,
        }
    }

    #[test]
    fn self_signed_certificate_is_generated_once_and_matches_its_key() {
        let dir = tempfile::tempdir().unwrap();
        let tls = at(dir.path());
        let loaded = start(&tls, Some("https://queues.example.com:4443")).unwrap();
        let created = std::fs::read(&tls.certificate).unwrap();
        start(&tls, None).unwrap();
        assert_eq!(std::fs::read(&tls.certificate).unwrap(), created);
        let in_years = SystemTime::now() + VALIDITY;
        assert_eq!(loaded.validity(in_years - BACKDATE), Validity::Valid);
        assert_eq!(loaded.validity(in_years + BACKDATE), Validity::Expired);
        let mode = std::os::unix::fs::PermissionsExt::mode(
            &std::fs::metadata(&tls.key).unwrap().permissions(),
        );
        assert_eq!(mode & 0o077, 0, "only the owner may access the key");
    }

    #[test]
    fn incomplete_certificate_pair_is_not_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let tls = at(dir.path());
        start(&tls, None).unwrap();
        std::fs::remove_file(&tls.key).unwrap();
        let error_text = start(&tls, None).unwrap_err().to_string();
        assert!(
            error_text.contains("c.pem exists but") && error_text.contains("k.pem does not"),
            "{error_text}"
        );
    }

    #[test]
    fn certificate_names_include_addresses_and_public_url() {
        let names = names("10.1.2.3:1".parse().unwrap(), Some("https://[fd00::1]:443"));
        for name in ["localhost", "127.0.0.1", "::1", "10.1.2.3", "fd00::1"] {
            assert!(names.iter().any(|n| n == name), "{name} of {names:?}");
        }
        let by_name = super::names("0.0.0.0:1".parse().unwrap(), Some("https://q.example"));
        assert!(
            by_name.contains(&"q.example".to_owned()) && !by_name.contains(&"0.0.0.0".to_owned())
        );
    }
}
