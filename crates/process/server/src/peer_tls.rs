//! TLS between nodes over TCP, with the configured certificates. `levada_rpc::PeerTls` decides which certificates
//! identify a node.
//!
//! The files are reloaded like those of the client listener. Open connections are not affected.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use futures::future::BoxFuture;
use levada_gateway::{TlsError, read_authorities, read_certified};
use levada_rpc::{Connection, Incoming, PeerTls, Transport};
use rustls::pki_types::ServerName;
use thiserror::Error;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tracing::{debug, warn};

use crate::config::PeerTls as Settings;
use crate::tls;

/// Concurrent peer handshakes. Further connections wait to be accepted.
const HANDSHAKES_MAX: usize = 128;
/// The timeout of a handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Connections that wait to be served.
const ACCEPTED_MAX: usize = 64;
/// The delay after a failed accept.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The first byte of a TLS connection: the type of a handshake record.
const TLS_HANDSHAKE: u8 = 0x16;

/// Why TLS between nodes cannot be set up.
#[derive(Debug, Error)]
pub enum PeerTlsError {
    /// The files cannot be used.
    #[error(transparent)]
    Files(#[from] TlsError),
    /// The certificate name is invalid.
    #[error("peers.tls.name is {0:?}: expected a DNS name or an IP address")]
    Name(String),
    /// The TLS library rejected the configuration.
    #[error("invalid TLS configuration: {0}")]
    Library(String),
}

/// Connections between nodes over TLS.
#[derive(Debug)]
pub(crate) struct PeerTlsFiles {
    settings: Settings,
    current: RwLock<Current>,
}

/// The most recently loaded files.
#[derive(Clone, Debug)]
struct Current {
    tls: PeerTls,
    digest: Vec<u8>,
}

impl PeerTlsFiles {
    /// Reads the files. Blocks on the disk.
    pub(crate) fn load(settings: &Settings) -> Result<Arc<Self>, PeerTlsError> {
        Ok(Arc::new(Self {
            current: RwLock::new(read(settings)?),
            settings: settings.clone(),
        }))
    }

    fn current(&self) -> PeerTls {
        let current = self.current.read().unwrap_or_else(PoisonError::into_inner);
        current.tls.clone()
    }

    /// Reloads the files if they have changed and are consistent. Returns whether it did. Blocks on the disk.
    fn reload(&self) -> Result<bool, PeerTlsError> {
        let new = read(&self.settings)?;
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        let is_other = new.digest != current.digest;
        *current = new;
        Ok(is_other)
    }

    /// Reloads the files periodically.
    pub(crate) async fn follow(self: Arc<Self>) -> Infallible {
        tls::reload_periodically("nodes", None, move || self.reload()).await
    }

    async fn dial(&self, address: &str) -> io::Result<Connection> {
        let stream = plain(address).await?;
        match self.current().connect(stream).await {
            Ok(connection) => Ok(connection),
            // A node without TLS cannot parse the handshake, and closes the connection.
            Err(error) if self.settings.allow_plain => {
                debug!(address, %error, "TLS connection to a peer failed; falling back to plaintext");
                Ok(Box::new(plain(address).await?))
            }
            Err(error) => Err(error),
        }
    }

    /// Finishes the handshake of a peer that has connected.
    async fn accept_handshake(&self, stream: TcpStream) -> io::Result<Connection> {
        stream.set_nodelay(true)?;
        if self.settings.allow_plain {
            let mut first = [0];
            if stream.peek(&mut first).await? == 1 && first[0] != TLS_HANDSHAKE {
                return Ok(Box::new(stream));
            }
        }
        self.current().accept(stream).await
    }
}

async fn plain(address: &str) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// The TLS transport of a node.
#[derive(Clone, Debug)]
pub(crate) struct TlsTransport(pub(crate) Arc<PeerTlsFiles>);

impl Transport for TlsTransport {
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Connection>> {
        let (tls, address) = (Arc::clone(&self.0), address.to_owned());
        Box::pin(async move { tls.dial(&address).await })
    }

    fn listen(&self, address: SocketAddr) -> io::Result<Incoming> {
        let listener = std::net::TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        let (accepted, incoming) = mpsc::channel(ACCEPTED_MAX);
        tokio::spawn(accept(Arc::clone(&self.0), listener, accepted));
        let incoming = futures::stream::unfold(incoming, |mut incoming| async move {
            Some((incoming.recv().await?, incoming))
        });
        Ok(Box::pin(incoming))
    }
}

/// Accepts connections until the receiver is dropped. A slow handshake does not delay others.
async fn accept(
    tls: Arc<PeerTlsFiles>,
    listener: TcpListener,
    accepted: mpsc::Sender<io::Result<Connection>>,
) {
    let handshakes = Arc::new(Semaphore::new(HANDSHAKES_MAX));
    loop {
        let Ok(permit) = Arc::clone(&handshakes).acquire_owned().await else {
            return;
        };
        let (stream, from) = tokio::select! {
            () = accepted.closed() => return,
            connected = listener.accept() => match connected {
                Ok(connected) => connected,
                Err(error) => {
                    warn!(%error, "failed to accept a peer connection");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                }
            },
        };
        let (tls, accepted) = (Arc::clone(&tls), accepted.clone());
        tokio::spawn(async move {
            match tokio::time::timeout(HANDSHAKE_TIMEOUT, tls.accept_handshake(stream)).await {
                Ok(Ok(connection)) => drop(accepted.send(Ok(connection)).await),
                Ok(Err(error)) => warn!(%from, %error, "rejected a connection to peers.listen"),
                Err(_elapsed) => {
                    debug!(%from, "handshake timed out on a connection to peers.listen")
                }
            }
            drop(permit);
        });
    }
}

fn read(settings: &Settings) -> Result<Current, PeerTlsError> {
    let (certified, mut digest) = read_certified(&settings.certificate, &settings.key)?;
    let (authorities, of_authorities) = read_authorities(&settings.ca)?;
    digest.extend(of_authorities);
    let name = ServerName::try_from(settings.name.clone());
    let name = name.map_err(|_| PeerTlsError::Name(settings.name.clone()))?;
    let tls = PeerTls::new(name, certified, authorities).map_err(PeerTlsError::Library)?;
    Ok(Current { tls, digest })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use futures::StreamExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;
    use crate::certs;
    use crate::config::PEER_NAME_DEFAULT;

    fn settings(authority: &Path, directory: &Path, node: &str) -> Settings {
        Settings {
            certificate: directory.join(format!("{node}.pem")),
            key: directory.join(format!("{node}.key")),
            ca: authority.join("ca.pem"),
            name: PEER_NAME_DEFAULT.to_owned(),
            allow_plain: false,
        }
    }

    fn create_certs(directory: &Path, nodes: &[&str], name: &str) {
        let nodes: Vec<String> = nodes.iter().map(|node| (*node).to_owned()).collect();
        certs::create(directory, &nodes, name, 10).unwrap();
    }

    /// Listens with `listens`, connects with `dials`, and returns whether a byte arrives.
    async fn can_connect(listens: &Settings, dials: &Settings) -> bool {
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = port.local_addr().unwrap();
        drop(port);
        let server = TlsTransport(PeerTlsFiles::load(listens).unwrap());
        let mut incoming = server.listen(address).unwrap();
        let client = TlsTransport(PeerTlsFiles::load(dials).unwrap());
        let dialled = async {
            let mut connection = client.connect(&address.to_string()).await.ok()?;
            connection.write_all(b"x").await.ok()?;
            connection.flush().await.ok()?;
            // A client that is rejected after its side of the handshake has finished gets the error here.
            connection.read_u8().await.ok()
        };
        let served = async {
            let mut connection = incoming.next().await?.ok()?;
            let byte = connection.read_u8().await.ok()?;
            connection.write_all(&[byte]).await.ok()?;
            connection.flush().await.ok()?;
            std::future::pending::<Option<u8>>().await
        };
        tokio::select! {
            received = dialled => received == Some(b'x'),
            _ = served => false,
        }
    }

    #[tokio::test]
    async fn only_certificates_of_cluster_nodes_are_accepted() {
        let (own, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        create_certs(own.path(), &["a", "b"], PEER_NAME_DEFAULT);
        create_certs(own.path(), &["guest"], "some-application");
        create_certs(other.path(), &["c"], PEER_NAME_DEFAULT);
        let settings_for = |node| settings(own.path(), own.path(), node);
        let (a, b, guest) = (settings_for("a"), settings_for("b"), settings_for("guest"));
        assert!(can_connect(&a, &b).await);
        assert!(
            !can_connect(&a, &guest).await,
            "signed by the same authority, but for another name"
        );
        assert!(!can_connect(&guest, &a).await);
        let stranger = settings(other.path(), other.path(), "c");
        assert!(!can_connect(&a, &stranger).await);
        // Both authorities are trusted during a rotation.
        let both = own.path().join("both.pem");
        let text = |path: &Path| std::fs::read_to_string(path.join("ca.pem")).unwrap();
        std::fs::write(&both, text(own.path()) + &text(other.path())).unwrap();
        let a = Settings {
            ca: both.clone(),
            ..a
        };
        let moved = Settings {
            ca: both,
            ..stranger
        };
        assert!(can_connect(&a, &moved).await);
    }

    #[tokio::test]
    async fn plaintext_peer_is_accepted_only_with_allow_plain() {
        let dir = tempfile::tempdir().unwrap();
        create_certs(dir.path(), &["a"], PEER_NAME_DEFAULT);
        let strict = settings(dir.path(), dir.path(), "a");
        let permissive = Settings {
            allow_plain: true,
            ..strict.clone()
        };
        for (settings, is_let_in) in [(strict, false), (permissive, true)] {
            let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            let address = port.local_addr().unwrap();
            drop(port);
            let server = TlsTransport(PeerTlsFiles::load(&settings).unwrap());
            let mut incoming = server.listen(address).unwrap();
            let mut client = TcpStream::connect(address).await.unwrap();
            client
                .write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
                .await
                .unwrap();
            let mut response = Vec::new();
            tokio::select! {
                accepted = incoming.next() => assert!(is_let_in && accepted.unwrap().is_ok()),
                _ = client.read_to_end(&mut response) => assert!(!is_let_in),
            }
        }
    }

    #[test]
    fn certificate_is_reloaded_when_its_files_change() {
        let dir = tempfile::tempdir().unwrap();
        create_certs(dir.path(), &["a"], PEER_NAME_DEFAULT);
        let settings = settings(dir.path(), dir.path(), "a");
        let tls = PeerTlsFiles::load(&settings).unwrap();
        assert!(!tls.reload().unwrap());
        std::fs::remove_file(&settings.key).unwrap();
        assert!(tls.reload().is_err());
        std::fs::remove_file(&settings.certificate).unwrap();
        create_certs(dir.path(), &["a"], PEER_NAME_DEFAULT);
        assert!(tls.reload().unwrap());
        let again = certs::create(dir.path(), &["a".to_owned()], PEER_NAME_DEFAULT, 10);
        assert!(again.unwrap_err().to_string().contains("already exists"));
    }
}
