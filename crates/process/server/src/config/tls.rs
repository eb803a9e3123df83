//! `[http.tls]`: the TLS listener for clients.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use super::{ConfigError, file, listen_at};

/// The default port of the TLS listener.
const PORT_DEFAULT: u16 = 4443;

/// The settings of the TLS listener for clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tls {
    /// The listen address.
    pub listen: SocketAddr,
    /// The PEM file with the certificate and its chain.
    pub certificate: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
    /// Whether to generate a self-signed certificate and key if they do not exist.
    pub self_signed: bool,
}

/// Fills in the defaults of `[http.tls]`. Without any setting, TLS is off.
pub(super) fn complete(
    file: file::Tls,
    http_listen: SocketAddr,
    data_dir: &Path,
) -> Result<Option<Tls>, ConfigError> {
    let inconsistent = |text: &str| Err(ConfigError::Inconsistent(text.to_owned()));
    let self_signed = file.self_signed.unwrap_or(false);
    let (certificate, key) = match (file.certificate, file.key) {
        (Some(certificate), Some(key)) => (certificate, key),
        (None, None) if self_signed => {
            let dir = data_dir.join("tls");
            (dir.join("certificate.pem"), dir.join("key.pem"))
        }
        (None, None) if file.listen.is_none() => return Ok(None),
        (None, None) => {
            return inconsistent(
                "http.tls.listen requires a certificate; set http.tls.certificate and http.tls.key, or set http.tls.self_signed to generate one",
            );
        }
        (Some(_), None) => {
            return inconsistent(
                "http.tls.certificate is set but http.tls.key is not; set it to the certificate's private key file",
            );
        }
        (None, Some(_)) => {
            return inconsistent(
                "http.tls.key is set but http.tls.certificate is not; set it to the certificate file for that key",
            );
        }
    };
    let default = SocketAddr::new(http_listen.ip(), PORT_DEFAULT);
    let listen = listen_at(file.listen.as_ref(), default);
    if listen == http_listen && listen.port() != 0 {
        return inconsistent(
            "http.listen and http.tls.listen are the same; HTTP and HTTPS need separate ports",
        );
    }
    Ok(Some(Tls {
        listen,
        certificate,
        key,
        self_signed,
    }))
}
