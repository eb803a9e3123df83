//! Mutual TLS between nodes over TCP. `levada_rpc::PeerTls` decides which certificates identify a node.
//!
//! A node has one identity for its own certificate, and one for each shared secret. Two nodes can connect if they have
//! any identity in common, so a cluster can change its credential one node at a time.

mod certificate_files;
mod listener;
mod plaintext;
mod secret;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, OptionFuture, join_all};
use levada_cluster::Notice;
use levada_gateway::TlsError;
use levada_rpc::{Connection, Incoming, PeerTls, Transport};
use thiserror::Error;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tracing::debug;

use self::certificate_files::CertificateFiles;
use self::plaintext::PlaintextFallback;
pub(crate) use self::secret::identities as secret_identities;
use crate::certificate_expiry::Lifetime;
use crate::config::Peers;

/// The first byte of a TLS connection: the type of a handshake record.
const TLS_HANDSHAKE: u8 = 0x16;
/// How often a node that still allows plaintext checks whether every member has the credential.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of that check.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Why TLS between nodes cannot be set up.
#[derive(Debug, Error)]
pub enum PeerTlsError {
    /// The files cannot be used.
    #[error(transparent)]
    Files(#[from] TlsError),
    /// The certificate name is invalid.
    #[error("peers.tls.name is {0:?}: expected a DNS name or an IP address")]
    Name(String),
    /// The reloaded certificate would be rejected by nodes with the reloaded CA.
    #[error("peers.tls.certificate is not valid now, or is not signed by a CA in peers.tls.ca")]
    Untrusted,
    /// The shared secret is missing or too weak. The text does not quote it.
    #[error(
        "{0}. For a new cluster, create a secret with `levada certs secret --out FILE`; otherwise, copy it from another node"
    )]
    Secret(String),
    /// The node cannot record that it requires TLS.
    #[error("failed to write {path}: {error}")]
    Marker {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        error: io::Error,
    },
    /// The TLS library rejected the configuration.
    #[error("invalid TLS configuration: {0}")]
    Library(String),
}

/// The transport of a node that has a peer credential. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct TlsTransport {
    certificate: Option<Arc<CertificateFiles>>,
    secrets: Arc<[PeerTls]>,
    plaintext: Arc<PlaintextFallback>,
}

impl TlsTransport {
    /// Loads the node's credentials. Returns `None` if it has none. Blocks on the disk.
    pub(crate) fn load(peers: &Peers, data_dir: &Path) -> Result<Option<Self>, PeerTlsError> {
        if peers.tls.is_none() && peers.secret.is_none() {
            return Ok(None);
        }
        let certificate = peers.tls.as_ref().map(CertificateFiles::load).transpose()?;
        let secrets = peers.secret.as_ref().map(secret_identities).transpose()?;
        Ok(Some(Self {
            certificate: certificate.map(Arc::new),
            secrets: secrets.unwrap_or_default().into(),
            plaintext: Arc::new(PlaintextFallback::load(data_dir, peers.allow_plain)?),
        }))
    }

    /// The identities in use. The first is shown to a client that names none of them.
    fn identities(&self) -> Vec<PeerTls> {
        let own = self.certificate.iter().flat_map(|files| files.identities());
        own.chain(self.secrets.iter().cloned()).collect()
    }

    /// The validity periods of the node's own certificate and CA. Derived certificates do not expire.
    pub(crate) fn lifetimes(&self) -> impl Iterator<Item = Lifetime> {
        self.certificate.iter().flat_map(|files| files.lifetimes())
    }

    /// Whether the node still accepts peers without a credential.
    pub(crate) fn allows_plaintext(&self) -> bool {
        self.plaintext.is_allowed()
    }

    /// Reports that the node still accepts peers without a credential.
    pub(crate) fn notice(&self) -> Option<Notice> {
        self.plaintext.notice()
    }

    /// Reloads the certificate, and disables plaintext once all the addresses in `other_members` have a credential.
    /// `other_members` returns `None` while the node is starting.
    pub(crate) async fn maintain(
        &self,
        other_members: impl Fn() -> Option<Vec<String>>,
    ) -> Infallible {
        let reload = OptionFuture::from(self.certificate.clone().map(CertificateFiles::follow));
        let close = async {
            let mut is_unconfirmed = self.plaintext.is_unconfirmed;
            while is_unconfirmed {
                if let Some(members) = other_members() {
                    let waiting_for = self.unauthenticated(members).await;
                    is_unconfirmed = !waiting_for.is_empty();
                    self.plaintext.update(waiting_for).await;
                }
                sleep(PROBE_INTERVAL).await;
            }
            std::future::pending().await
        };
        tokio::join!(reload, close).1
    }

    /// The addresses that cannot complete a handshake now. Earlier results do not count, because a member may have been
    /// rolled back since.
    async fn unauthenticated(&self, addresses: Vec<String>) -> Vec<String> {
        let probes = addresses.into_iter().map(|address| async move {
            let probed = timeout(PROBE_TIMEOUT, self.handshake(&address)).await;
            (!matches!(probed, Ok(Ok(Ok(_))))).then_some(address)
        });
        join_all(probes).await.into_iter().flatten().collect()
    }

    /// Tries each identity in turn. The outer error is that of TCP, and the inner one that of the first handshake.
    async fn handshake(&self, address: &str) -> io::Result<io::Result<Connection>> {
        let mut first_error = None;
        for identity in self.identities() {
            match identity.connect(connect_tcp(address).await?).await {
                Ok(connection) => return Ok(Ok(connection)),
                Err(error) => drop(first_error.get_or_insert(error)),
            }
        }
        Ok(Err(first_error.unwrap_or_else(no_identity)))
    }

    async fn dial(&self, address: &str) -> io::Result<Connection> {
        match self.handshake(address).await? {
            Ok(connection) => Ok(connection),
            // A node without TLS cannot parse the handshake, and closes the connection.
            Err(error) if self.allows_plaintext() => {
                debug!(address, %error, "TLS connection to a peer failed; falling back to plaintext");
                Ok(self.plaintext.wrap(connect_tcp(address).await?))
            }
            Err(error) => Err(io::Error::other(format!(
                "the TLS handshake failed ({error}); check that both nodes have the same peer secret or CA"
            ))),
        }
    }

    /// Finishes the handshake of a peer that has connected.
    async fn accept(&self, stream: TcpStream) -> io::Result<Connection> {
        stream.set_nodelay(true)?;
        if self.allows_plaintext() {
            let mut first = [0];
            if stream.peek(&mut first).await? == 1 && first[0] != TLS_HANDSHAKE {
                return Ok(self.plaintext.wrap(stream));
            }
        }
        let identities = self.identities();
        let (first, others) = identities.split_first().ok_or_else(no_identity)?;
        first.accept(stream, others).await
    }
}

impl Transport for TlsTransport {
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Connection>> {
        let (transport, address) = (self.clone(), address.to_owned());
        Box::pin(async move { transport.dial(&address).await })
    }

    fn listen(&self, address: SocketAddr) -> io::Result<Incoming> {
        listener::listen(self.clone(), address)
    }
}

fn no_identity() -> io::Error {
    io::Error::other("this node has no peer credential")
}

async fn connect_tcp(address: &str) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}
