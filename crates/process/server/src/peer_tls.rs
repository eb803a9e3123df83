//! TLS between nodes over TCP, with the configured certificates. `levada_rpc::PeerTls` decides which certificates
//! identify a node.
//!
//! The files are reloaded like those of the client listener. Open connections are not affected. Nodes do not reload
//! at the same time, so one whose certificate and CA were replaced together retains the previous ones for a while, and
//! uses them with peers that have not reloaded yet.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use levada_gateway::{TlsError, read_authorities, read_certified};
use levada_rpc::{Connection, Incoming, PeerTls, Transport};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use thiserror::Error;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tracing::{debug, info, warn};

use crate::certificate_expiry::Lifetime;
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
/// How long a replaced CA remains in use. Kubernetes updates a mounted Secret within about two minutes.
const CA_OVERLAP: Duration = Duration::from_secs(3_600);
/// The number of replaced CAs that remain in use.
const PREVIOUS_CAS_MAX: usize = 3;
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
    /// The reloaded certificate would be rejected by nodes with the reloaded CA.
    #[error("peers.tls.certificate is not valid now, or is not signed by a CA in peers.tls.ca")]
    Untrusted,
    /// The TLS library rejected the configuration.
    #[error("invalid TLS configuration: {0}")]
    Library(String),
}

/// Connections between nodes over TLS.
#[derive(Debug)]
pub(crate) struct PeerTlsFiles {
    settings: Settings,
    state: RwLock<State>,
}

#[derive(Debug)]
struct State {
    current: Loaded,
    /// The configurations with replaced CAs, newest first, and when each was replaced.
    previous: Vec<(PeerTls, Instant)>,
}

/// The contents of the files.
#[derive(Debug)]
struct Loaded {
    tls: PeerTls,
    digest: Vec<u8>,
    lifetimes: Vec<Lifetime>,
}

impl PeerTlsFiles {
    /// Reads the files. Blocks on the disk.
    pub(crate) fn load(settings: &Settings) -> Result<Arc<Self>, PeerTlsError> {
        Ok(Arc::new(Self {
            state: RwLock::new(State {
                current: read(settings)?,
                previous: Vec::new(),
            }),
            settings: settings.clone(),
        }))
    }

    /// The current configuration, and the previous ones that are still in use.
    fn configurations(&self) -> (PeerTls, Vec<PeerTls>) {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        let in_use = state.previous.iter();
        let in_use = in_use.filter(|(_, replaced_at)| replaced_at.elapsed() < CA_OVERLAP);
        let previous = in_use.map(|(tls, _)| tls.clone()).collect();
        (state.current.tls.clone(), previous)
    }

    /// The validity periods of the current certificate and CA.
    pub(crate) fn lifetimes(&self) -> Vec<Lifetime> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.current.lifetimes.clone()
    }

    /// Reloads the files if they have changed and are consistent. Returns whether it did. Blocks on the disk.
    fn reload(&self) -> Result<bool, PeerTlsError> {
        let (new, now) = (read(&self.settings)?, UnixTime::now());
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        if new.digest == state.current.digest {
            return Ok(false);
        }
        let old = state.current.tls.clone();
        if old.trusts(&old, now) && !new.tls.trusts(&new.tls, now) {
            return Err(PeerTlsError::Untrusted);
        }
        // If the old CA file already had the new CA, the operator is staging the change, and a removal applies at once.
        if !old.trusts(&new.tls, now) {
            info!(
                overlap_secs = CA_OVERLAP.as_secs(),
                "the CA for nodes has changed; the previous one remains in use for peers that have not reloaded yet"
            );
            state.previous.insert(0, (old, Instant::now()));
            state.previous.truncate(PREVIOUS_CAS_MAX);
        }
        state.current = new;
        Ok(true)
    }

    /// Reloads the files periodically.
    pub(crate) async fn follow(self: Arc<Self>) -> Infallible {
        tls::reload_periodically("nodes", None, move || self.reload()).await
    }

    async fn dial(&self, address: &str) -> io::Result<Connection> {
        let (current, previous) = self.configurations();
        let connected = current.connect(plain(address).await?).await;
        if connected.is_err() {
            for tls in previous {
                if let Ok(connection) = tls.connect(plain(address).await?).await {
                    return Ok(connection);
                }
            }
        }
        match connected {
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
        let (current, previous) = self.configurations();
        current.accept(stream, &previous).await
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

fn read(settings: &Settings) -> Result<Loaded, PeerTlsError> {
    let (certified, mut digest) = read_certified(&settings.certificate, &settings.key)?;
    let (authorities, authority_id) = read_authorities(&settings.ca)?;
    digest.extend(&authority_id);
    // During a staged change, the file also has the CA that is being retired.
    let cas = CertificateDer::pem_file_iter(&settings.ca)
        .into_iter()
        .flatten();
    let cas = cas.filter_map(|ca| Lifetime::of_chain("peers.tls.ca", &[ca.ok()?]));
    let mut lifetimes = Vec::from_iter(cas.max_by_key(|lifetime| lifetime.not_after));
    lifetimes.extend(Lifetime::of_chain("peers.tls.certificate", &certified.cert));
    let name = ServerName::try_from(settings.name.clone());
    let name = name.map_err(|_| PeerTlsError::Name(settings.name.clone()))?;
    let tls = PeerTls::new(name, certified, authorities).map_err(PeerTlsError::Library)?;
    Ok(Loaded {
        tls: tls.with_authority_id(authority_id),
        digest,
        lifetimes,
    })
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
        let load = |settings| PeerTlsFiles::load(settings).unwrap();
        can_exchange(&load(listens), &load(dials)).await
    }

    async fn can_exchange(listens: &Arc<PeerTlsFiles>, dials: &Arc<PeerTlsFiles>) -> bool {
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = port.local_addr().unwrap();
        drop(port);
        let server = TlsTransport(Arc::clone(listens));
        let mut incoming = server.listen(address).unwrap();
        let client = TlsTransport(Arc::clone(dials));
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

    /// Returns directories with an old and a new CA, and a node that has loaded a copy of the old files.
    fn node_with_old_ca() -> ([tempfile::TempDir; 3], Arc<PeerTlsFiles>) {
        let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let [old, new, own] = &dirs;
        create_certs(old.path(), &["a"], PEER_NAME_DEFAULT);
        create_certs(new.path(), &["a"], PEER_NAME_DEFAULT);
        copy(old, own, &["ca.pem", "a.pem", "a.key"]);
        let node = load(own);
        (dirs, node)
    }

    fn load(dir: &tempfile::TempDir) -> Arc<PeerTlsFiles> {
        PeerTlsFiles::load(&settings(dir.path(), dir.path(), "a")).unwrap()
    }

    fn copy(from: &tempfile::TempDir, to: &tempfile::TempDir, files: &[&str]) {
        for file in files {
            std::fs::copy(from.path().join(file), to.path().join(file)).unwrap();
        }
    }

    #[tokio::test]
    async fn replaced_ca_connects_old_and_new_peers_until_the_overlap_ends() {
        let ([old, new, own], node) = node_with_old_ca();
        copy(&new, &own, &["a.pem", "a.key"]);
        assert!(matches!(node.reload(), Err(PeerTlsError::Untrusted)));
        copy(&new, &own, &["ca.pem"]);
        assert!(node.reload().unwrap());
        let (old, new) = (load(&old), load(&new));
        for peer in [&old, &new] {
            assert!(can_exchange(&node, peer).await && can_exchange(peer, &node).await);
        }
        let Some(long_ago) = Instant::now().checked_sub(CA_OVERLAP) else {
            return;
        };
        node.state.write().unwrap().previous[0].1 = long_ago;
        assert!(!can_exchange(&node, &old).await && !can_exchange(&old, &node).await);
    }

    #[tokio::test]
    async fn staged_removal_of_a_ca_applies_at_once() {
        let ([old, new, own], node) = node_with_old_ca();
        let ca = |dir: &tempfile::TempDir| std::fs::read(dir.path().join("ca.pem")).unwrap();
        std::fs::write(own.path().join("ca.pem"), [ca(&old), ca(&new)].concat()).unwrap();
        assert!(node.reload().unwrap());
        for files in [&["a.pem", "a.key"][..], &["ca.pem"]] {
            copy(&new, &own, files);
            assert!(node.reload().unwrap());
        }
        assert!(!can_exchange(&node, &load(&old)).await);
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
