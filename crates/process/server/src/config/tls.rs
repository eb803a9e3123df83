//! `[http.tls]`: the TLS listener for clients. `[peers.tls]`: TLS between nodes.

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

/// The default name for which all node certificates are issued.
pub const PEER_NAME_DEFAULT: &str = "levada-peers";

/// The settings of TLS between nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerTls {
    /// The PEM file with this node's certificate and its chain.
    pub certificate: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
    /// The certificate authorities that sign node certificates.
    pub ca: PathBuf,
    /// The name for which all node certificates are issued.
    pub name: String,
    /// Whether plaintext connections to and from nodes without TLS are allowed.
    pub allow_plain: bool,
}

/// Fills in the defaults of `[peers.tls]`. The three files must be set together.
pub(super) fn complete_peers(file: file::PeerTls) -> Result<Option<PeerTls>, ConfigError> {
    match (file.certificate, file.key, file.ca) {
        (None, None, None) => Ok(None),
        (Some(certificate), Some(key), Some(ca)) => Ok(Some(PeerTls {
            certificate,
            key,
            ca,
            name: file.name.unwrap_or_else(|| PEER_NAME_DEFAULT.to_owned()),
            allow_plain: file.allow_plain.unwrap_or(false),
        })),
        _ => Err(ConfigError::Inconsistent(
            "peers.tls requires three files: certificate and key (for this node) and ca (the CA that signs all node certificates); generate them with `levada certs create`".to_owned(),
        )),
    }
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
