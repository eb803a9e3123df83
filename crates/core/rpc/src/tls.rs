//! Mutual TLS between two nodes, over any byte stream. Each side accepts the other's certificate only if a trusted
//! authority has signed it and it is valid for the name that all nodes of the cluster share.
//!
//! The caller loads the certificates and creates a [`PeerTls`], which a [`Transport`](crate::Transport) uses for its
//! connections.

use std::io;
use std::sync::Arc;

use rustls::client::verify_server_name;
use rustls::pki_types::ServerName;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::io::BufReader;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::transport::{ByteStream, Connection};

/// The size of a connection's read buffer. Without one, rustls makes a system call for every 4 KiB.
const READ_BUFFER_BYTES: usize = 64 * 1024;

/// A node's TLS client and server configuration for peer connections.
#[derive(Clone)]
pub struct PeerTls {
    name: ServerName<'static>,
    connector: TlsConnector,
    acceptor: TlsAcceptor,
}

impl std::fmt::Debug for PeerTls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "PeerTls({:?})", self.name)
    }
}

impl PeerTls {
    /// Creates the configuration for a cluster whose certificates are valid for `name`.
    ///
    /// # Errors
    /// The error from rustls, if the configuration is invalid.
    pub fn new(
        name: ServerName<'static>,
        presented: Arc<CertifiedKey>,
        authorities: RootCertStore,
    ) -> Result<Self, String> {
        let library = |error: &dyn std::fmt::Display| error.to_string();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let presented = Arc::new(SingleCertAndKey::from(presented));
        let authorities = Arc::new(authorities);
        let client = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(|e| library(&e))?
            .with_root_certificates(Arc::clone(&authorities))
            .with_client_cert_resolver(Arc::clone(&presented) as _);
        let verifier =
            WebPkiClientVerifier::builder_with_provider(authorities, Arc::clone(&provider))
                .build()
                .map_err(|e| library(&e))?;
        let server = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|e| library(&e))?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(presented);
        Ok(Self {
            name,
            connector: TlsConnector::from(Arc::new(client)),
            acceptor: TlsAcceptor::from(Arc::new(server)),
        })
    }

    /// Performs the client handshake on an outgoing connection.
    ///
    /// # Errors
    /// The stream fails, or the server's certificate is not valid for this cluster.
    pub async fn connect(&self, stream: impl ByteStream) -> io::Result<Connection> {
        let stream = BufReader::with_capacity(READ_BUFFER_BYTES, stream);
        let connected = self.connector.connect(self.name.clone(), stream).await?;
        Ok(Box::new(connected))
    }

    /// Performs the server handshake on an incoming connection.
    ///
    /// # Errors
    /// The stream fails, or the client's certificate is not valid for this cluster.
    pub async fn accept(&self, stream: impl ByteStream) -> io::Result<Connection> {
        let stream = BufReader::with_capacity(READ_BUFFER_BYTES, stream);
        let accepted = self.acceptor.accept(stream).await?;
        let presented = accepted.get_ref().1.peer_certificates();
        let own = presented.and_then(|chain| chain.first());
        let is_member = own.is_some_and(|certificate| {
            let parsed = ParsedCertificate::try_from(certificate);
            parsed.is_ok_and(|parsed| verify_server_name(&parsed, &self.name).is_ok())
        });
        if !is_member {
            let reason = format!(
                "the peer's certificate is not valid for {}",
                self.name.to_str()
            );
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, reason));
        }
        Ok(Box::new(accepted))
    }
}
