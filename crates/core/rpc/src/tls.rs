//! TLS between two nodes, over any stream of bytes. Both sides show a certificate, and each takes the other for a node of its cluster
//! only if a known authority has signed it, and if it is for the name that all nodes of the cluster have in theirs.
//!
//! Who has the files of certificates makes a [`PeerTls`]; a [`Transport`](crate::Transport) uses it for its connections.

use std::io;
use std::sync::Arc;

use rustls::client::verify_server_name;
use rustls::pki_types::ServerName;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::transport::{ByteStream, Connection};

/// What a node shows its peers, and whom it takes for one.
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
    /// For the nodes whose certificates are for `name`.
    ///
    /// # Errors
    /// What the library has against the whole.
    pub fn new(
        name: ServerName<'static>,
        shown: Arc<CertifiedKey>,
        authorities: RootCertStore,
    ) -> Result<Self, String> {
        let library = |error: &dyn std::fmt::Display| error.to_string();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let shown = Arc::new(SingleCertAndKey::from(shown));
        let authorities = Arc::new(authorities);
        let client = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(|e| library(&e))?
            .with_root_certificates(Arc::clone(&authorities))
            .with_client_cert_resolver(Arc::clone(&shown) as _);
        let verifier =
            WebPkiClientVerifier::builder_with_provider(authorities, Arc::clone(&provider))
                .build()
                .map_err(|e| library(&e))?;
        let server = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|e| library(&e))?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(shown);
        Ok(Self {
            name,
            connector: TlsConnector::from(Arc::new(client)),
            acceptor: TlsAcceptor::from(Arc::new(server)),
        })
    }

    /// Speaks first, to a node that was dialled.
    ///
    /// # Errors
    /// The stream fails, or the other side is no node of this cluster.
    pub async fn connect(&self, stream: impl ByteStream) -> io::Result<Connection> {
        let connected = self.connector.connect(self.name.clone(), stream).await?;
        Ok(Box::new(connected))
    }

    /// Answers who has dialled.
    ///
    /// # Errors
    /// The stream fails, or the other side is no node of this cluster.
    pub async fn accept(&self, stream: impl ByteStream) -> io::Result<Connection> {
        let accepted = self.acceptor.accept(stream).await?;
        let shown = accepted.get_ref().1.peer_certificates();
        let own = shown.and_then(|chain| chain.first());
        let is_of_cluster = own.is_some_and(|certificate| {
            let parsed = ParsedCertificate::try_from(certificate);
            parsed.is_ok_and(|parsed| verify_server_name(&parsed, &self.name).is_ok())
        });
        if !is_of_cluster {
            let why = format!(
                "the peer's certificate is not valid for {}",
                self.name.to_str()
            );
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        }
        Ok(Box::new(accepted))
    }
}
