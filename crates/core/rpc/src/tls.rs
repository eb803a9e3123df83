//! Mutual TLS between two nodes, over any byte stream. Each side accepts the other's certificate only if a trusted
//! authority has signed it and it is valid for the name that all nodes of the cluster share.
//!
//! The caller loads the certificates and creates a [`PeerTls`], which a [`Transport`](crate::Transport) uses for its
//! connections. While the authority is being replaced, a node has several. A client names its authority in the ALPN
//! extension, and the server selects the matching one.

use std::io;
use std::sync::Arc;

use rustls::client::verify_server_name;
use rustls::pki_types::{ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{Acceptor, ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::io::BufReader;
use tokio_rustls::{LazyConfigAcceptor, TlsConnector};

use crate::transport::{ByteStream, Connection};

/// The size of a connection's read buffer. Without one, rustls makes a system call for every 4 KiB.
const READ_BUFFER_BYTES: usize = 64 * 1024;

/// A node's TLS client and server configuration for peer connections.
#[derive(Clone)]
pub struct PeerTls {
    name: ServerName<'static>,
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    presented: Arc<CertifiedKey>,
    verifier: Arc<dyn ClientCertVerifier>,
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
        #[expect(deprecated, reason = "see ADR 1 for why TLS uses ring")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let resolver = Arc::new(SingleCertAndKey::from(Arc::clone(&presented)));
        let authorities = Arc::new(authorities);
        let client = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(|e| library(&e))?
            .with_root_certificates(Arc::clone(&authorities))
            .with_client_cert_resolver(Arc::clone(&resolver) as _);
        let verifier =
            WebPkiClientVerifier::builder_with_provider(authorities, Arc::clone(&provider))
                .build()
                .map_err(|e| library(&e))?;
        let server = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|e| library(&e))?
            .with_client_cert_verifier(Arc::clone(&verifier))
            .with_cert_resolver(resolver);
        Ok(Self {
            name,
            client: Arc::new(client),
            server: Arc::new(server),
            presented,
            verifier,
        })
    }

    /// Identifies the authorities to servers. `id` must have 1 to 255 bytes.
    #[must_use]
    pub fn with_authority_id(mut self, id: Vec<u8>) -> Self {
        Arc::make_mut(&mut self.client).alpn_protocols = vec![id];
        self
    }

    /// Whether a node with this configuration accepts the certificate of `other`, apart from its name.
    pub fn trusts(&self, other: &Self, now: UnixTime) -> bool {
        let chain = other.presented.cert.split_first();
        chain.is_some_and(|(own, rest)| self.verifier.verify_client_cert(own, rest, now).is_ok())
    }

    /// Performs the client handshake on an outgoing connection.
    ///
    /// # Errors
    /// The stream fails, or the server's certificate is not valid for this cluster.
    pub async fn connect(&self, stream: impl ByteStream) -> io::Result<Connection> {
        let stream = BufReader::with_capacity(READ_BUFFER_BYTES, stream);
        let connector = TlsConnector::from(Arc::clone(&self.client));
        let connected = connector.connect(self.name.clone(), stream).await?;
        Ok(Box::new(connected))
    }

    /// Performs the server handshake on an incoming connection. A client that names the authorities of a `previous`
    /// configuration is served with that one.
    ///
    /// # Errors
    /// The stream fails, or the client's certificate is not valid for this cluster.
    pub async fn accept(
        &self,
        stream: impl ByteStream,
        previous: &[Self],
    ) -> io::Result<Connection> {
        let stream = BufReader::with_capacity(READ_BUFFER_BYTES, stream);
        let handshake = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        let id = handshake
            .client_hello()
            .alpn()
            .and_then(|mut ids| ids.next());
        let is_named = |tls: &&Self| tls.client.alpn_protocols.first().map(Vec::as_slice) == id;
        let selected = std::iter::once(self).chain(previous).find(is_named);
        let config = Arc::clone(&selected.unwrap_or(self).server);
        let accepted = handshake.into_stream(config).await?;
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
