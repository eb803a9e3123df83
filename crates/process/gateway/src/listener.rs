//! The plaintext and TLS listeners: accept connections under a shared limit, run hyper on each, and drain them at
//! shutdown. A few connections beyond the limit are accepted, so that health checks still succeed.

use std::convert::Infallible;
use std::future::{Future, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use hyper::service::service_fn;
use hyper_util::rt::TokioTimer;
use hyper_util::server::conn::auto;
use levada_capacity::{FairSemaphore, Work};
use levada_descriptors::{Budget, check_socket};
use levada_types::boxed;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinHandle;
use tokio_rustls::server::TlsStream;
use tracing::{debug, warn};

use crate::connection::{Connection, ConnectionInfo, Connections, Key};
use crate::dispatch;
use crate::front::Gateway;
use crate::limits::{
    ACCEPT_BACKLOG, ACCEPT_RETRY_DELAY, CONNECTION_BYTES, H2_HEAD_BYTES_MAX, H2_STREAMS_MAX,
    HANDSHAKE_MAX, HANDSHAKES_MAX, HEAD_BYTES_MAX, HEALTH_CONNECTION_MAX, HEALTH_CONNECTIONS_MAX,
    REJECTION_LOG_INTERVAL, SWEEP_INTERVAL, connections_max,
};
use crate::slots::{Slot, SlotPool};
use crate::streams::Streams;
use crate::tls::Tls;
use crate::watched_io::WatchedIo;

/// How often a draining listener checks whether its connections have ended.
const DRAIN_POLL: Duration = Duration::from_millis(2);

/// The open ports.
#[derive(Debug)]
pub struct Listening {
    local_address: SocketAddr,
    port: Arc<Port>,
    accepting: Vec<JoinHandle<()>>,
    sweeping: JoinHandle<()>,
}

/// What the accept loop and the connections share.
struct Port {
    gateway: Arc<Gateway>,
    connections: Connections,
    draining: AtomicBool,
    handshakes: Arc<SlotPool>,
    /// The slots for health-check connections beyond the limits.
    for_health: Arc<SlotPool>,
    http: auto::Builder<Streams>,
}

impl std::fmt::Debug for Port {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Port")
            .field("connections", &self.connections.len())
            .finish_non_exhaustive()
    }
}

/// Opens a port for clients. Needs a Tokio runtime.
pub fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    // Otherwise a restart fails while connections of the previous process are in TIME_WAIT.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(ACCEPT_BACKLOG)
}

/// Opens the plaintext port and starts serving.
pub fn listen(address: SocketAddr, gateway: Arc<Gateway>) -> io::Result<Listening> {
    Listening::start(bind(address)?, gateway)
}

/// Serves HTTP on a test's in-memory stream until it is closed. A listener's connection limits and timeouts do not apply.
pub async fn serve_stream<S: AsyncRead + AsyncWrite + Unpin + 'static>(
    gateway: Arc<Gateway>,
    stream: S,
    peer: SocketAddr,
) {
    let port = Port::new(gateway);
    let (key, connection) = port.connections.enter(peer.ip(), ConnectionInfo::default());
    port.gateway.metrics().connection_opened();
    ConnectionGuard { port, key }
        .serve(stream, connection, peer)
        .await;
}

fn http_builder() -> auto::Builder<Streams> {
    let mut http = auto::Builder::new(Streams);
    // The sweep enforces the timeouts of request heads and idle connections. hyper's own header timeout would also
    // apply to idle connections.
    http.http1()
        .max_buf_size(HEAD_BYTES_MAX)
        .header_read_timeout(None)
        .keep_alive(true);
    http.http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(H2_STREAMS_MAX)
        .max_header_list_size(H2_HEAD_BYTES_MAX)
        .keep_alive_interval(Duration::from_secs(60))
        .keep_alive_timeout(Duration::from_secs(20));
    http
}

impl Listening {
    /// Serves plain HTTP on an open socket.
    pub fn start(listener: TcpListener, gateway: Arc<Gateway>) -> io::Result<Self> {
        let local_address = listener.local_addr()?;
        let port = Port::new(gateway);
        let accepting = tokio::spawn(accept(listener, Arc::clone(&port), None));
        let sweeping = tokio::spawn(sweep(Arc::clone(&port)));
        Ok(Self {
            local_address,
            port,
            accepting: vec![accepting],
            sweeping,
        })
    }

    /// Opens an additional TLS port and returns its address. Both ports share the limits, and stop together.
    pub fn listen_tls(&mut self, address: SocketAddr, tls: Arc<Tls>) -> io::Result<SocketAddr> {
        let listener = bind(address)?;
        let local_address = listener.local_addr()?;
        let accepting = tokio::spawn(accept(listener, Arc::clone(&self.port), Some(tls)));
        self.accepting.push(accepting);
        Ok(local_address)
    }

    /// The address of the plaintext port. If port 0 was requested, it has the port that the system chose.
    pub const fn local_address(&self) -> SocketAddr {
        self.local_address
    }

    /// Stops accepting connections, ends long polls with an empty response, and waits up to `drain_max` for requests in
    /// flight. Then aborts the remaining connections.
    #[boxed]
    pub async fn stop(self, drain_max: Duration) {
        self.accepting.iter().for_each(JoinHandle::abort);
        self.port.gateway.process.start_draining();
        self.port.draining.store(true, Ordering::SeqCst);
        self.port.connections.wake_all();
        let drained = async {
            while self.port.connections.len() > 0 {
                tokio::time::sleep(DRAIN_POLL).await;
            }
        };
        if tokio::time::timeout(drain_max, drained).await.is_err() {
            warn!(
                connections = self.port.connections.len(),
                "shutdown timeout reached; closing the remaining connections"
            );
            self.port.connections.abort_all();
        }
        self.sweeping.abort();
    }
}

async fn accept(listener: TcpListener, port: Arc<Port>, tls: Option<Arc<Tls>>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) if check_socket(&stream).is_err() => {
                drop(stream);
                port.gateway.metrics().connection_rejected();
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
            Ok((stream, peer)) => port.admit(stream, peer, tls.as_ref()),
            // The peer disconnected while it was queued, so accept the next one without a delay.
            Err(e)
                if matches!(
                    e.kind(),
                    io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset
                ) => {}
            Err(e) => {
                warn!(error = %e, "failed to accept a connection");
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

async fn sweep(port: Arc<Port>) {
    let mut ticks = tokio::time::interval(SWEEP_INTERVAL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let metrics = port.gateway.metrics();
    let (mut logged, mut logged_at) = (0, None::<Instant>);
    loop {
        ticks.tick().await;
        let cut_off = port.connections.sweep();
        (0..cut_off).for_each(|_| metrics.connection_overdue());
        let rejected = metrics.connections_rejected();
        if rejected > logged && logged_at.is_none_or(|at| at.elapsed() >= REJECTION_LOG_INTERVAL) {
            warn!(
                refused = rejected - logged,
                open = port.connections.len(),
                limit = port.connections_max(),
                open_files_limit = Budget::current().limit,
                "connections were refused: the total or per-address connection limit was reached, which depends on the free memory and on the limit on open files"
            );
            (logged, logged_at) = (rejected, Some(Instant::now()));
        }
    }
}

impl Port {
    fn new(gateway: Arc<Gateway>) -> Arc<Self> {
        Arc::new(Self {
            gateway,
            connections: Connections::new(),
            draining: AtomicBool::new(false),
            handshakes: SlotPool::new(HANDSHAKES_MAX),
            for_health: SlotPool::new(HEALTH_CONNECTIONS_MAX.min(Budget::current().health_checks)),
            http: http_builder(),
        })
    }

    fn memory(&self) -> &FairSemaphore {
        self.gateway.process.memory.work(Work::Connections)
    }

    fn connections_max(&self) -> usize {
        connections_max().min(self.memory().capacity() / CONNECTION_BYTES)
    }

    fn admit(self: &Arc<Self>, stream: TcpStream, peer: SocketAddr, tls: Option<&Arc<Tls>>) {
        let has_capacity = self
            .connections
            .has_capacity(peer.ip(), self.connections_max());
        let for_health = (!has_capacity).then(|| self.for_health.take_from_oldest(peer.ip()));
        let handshake = tls.map(|tls| {
            let handshake = self.handshakes.take(peer.ip());
            handshake.map(|handshake| (Arc::clone(tls), handshake))
        });
        let is_turned_away = matches!(handshake, Some(None));
        if !has_capacity || is_turned_away {
            self.gateway.metrics().connection_rejected();
        }
        if is_turned_away {
            return;
        }
        if let Err(e) = stream.set_nodelay(true) {
            debug!(%peer, error = %e, "failed to set TCP_NODELAY; closing the connection");
            return;
        }
        let info = ConnectionInfo {
            is_tls: tls.is_some(),
            is_for_health: !has_capacity,
            local: stream.local_addr().ok(),
        };
        let (key, connection) = self.connections.enter(peer.ip(), info);
        self.gateway.metrics().connection_opened();
        let leave = ConnectionGuard {
            port: Arc::clone(self),
            key,
        };
        let memory = self.memory().charge(None, CONNECTION_BYTES);
        let served = async move {
            let _memory = memory;
            match handshake {
                Some(Some((tls, handshake))) => {
                    if let Some(stream) = leave.tls_handshake(&tls, handshake, stream, peer).await {
                        let is_current = stream.get_ref().1.protocol_version()
                            == Some(rustls::ProtocolVersion::TLSv1_3);
                        let _ = connection
                            .tls_version
                            .set(if is_current { "1.3" } else { "1.2" });
                        leave.serve(stream, connection, peer).await;
                    }
                }
                _ => leave.serve(stream, connection, peer).await,
            }
        };
        let task = match for_health {
            None => tokio::spawn(served),
            Some(slot) => tokio::spawn(serve_until_displaced(slot, served)),
        };
        self.connections.set_task(key, task.abort_handle());
    }
}

/// Serves a connection beyond the limits until it times out or another connection takes its slot.
async fn serve_until_displaced(mut slot: Slot, served: impl Future<Output = ()>) {
    tokio::select! {
        () = served => {}
        _ = &mut slot.displaced => {}
        () = tokio::time::sleep(HEALTH_CONNECTION_MAX) => {}
    }
}

/// Removes the connection from the table, however its task ends.
struct ConnectionGuard {
    port: Arc<Port>,
    key: Key,
}

impl ConnectionGuard {
    /// Performs the TLS handshake. Fails if it times out, the listener drains, or another connection takes its slot.
    async fn tls_handshake(
        &self,
        tls: &Tls,
        mut under_way: Slot,
        stream: TcpStream,
        peer: SocketAddr,
    ) -> Option<TlsStream<TcpStream>> {
        let mut handshake = pin!(tls.accept(stream));
        let (mut is_known, mut is_draining) = (false, false);
        let shaken = poll_fn(|cx| {
            if self.poll_drain_started(cx, &mut is_known, &mut is_draining) {
                return Poll::Ready(None);
            }
            if Pin::new(&mut under_way.displaced).poll(cx).is_ready() {
                let why = "connection limit reached; evicted for a client with fewer connections";
                return Poll::Ready(Some(Err(io::Error::other(why))));
            }
            handshake.as_mut().poll(cx).map(Some)
        });
        let why = match tokio::time::timeout(HANDSHAKE_MAX, shaken).await {
            Ok(Some(Ok(stream))) => return Some(stream),
            Ok(Some(Err(e))) => e.to_string(),
            Ok(None) => return None,
            Err(_) => "timed out".to_owned(),
        };
        self.port.gateway.metrics().handshake_failed();
        debug!(%peer, error = %why, "TLS handshake failed");
        None
    }

    /// Runs HTTP until the connection ends.
    async fn serve<S: AsyncRead + AsyncWrite + Unpin + 'static>(
        &self,
        stream: S,
        connection: Arc<Connection>,
        peer: SocketAddr,
    ) {
        let gateway = Arc::clone(&self.port.gateway);
        let io = WatchedIo::new(stream, Arc::clone(&connection));
        // A reference count per connection: cloning the gateway's own `Arc` for each request would contend across
        // cores.
        let shared = Arc::new((gateway, connection));
        let service = service_fn(move |request| {
            let shared = Arc::clone(&shared);
            async move {
                let (gateway, connection) = &*shared;
                Ok::<_, Infallible>(dispatch::handle(gateway, connection, peer, request).await)
            }
        });
        let mut http = pin!(self.port.http.serve_connection(io, service));
        let (mut is_known, mut is_draining) = (false, false);
        let served = poll_fn(|cx| {
            if self.poll_drain_started(cx, &mut is_known, &mut is_draining) {
                http.as_mut().graceful_shutdown();
            }
            http.as_mut().poll(cx)
        });
        if let Err(e) = served.await {
            debug!(%peer, error = %e, "connection closed");
        }
    }

    /// Returns true once, when the listener starts to drain. Checking a flag on each poll is cheaper than a channel
    /// that every connection waits on.
    fn poll_drain_started(
        &self,
        cx: &Context<'_>,
        is_known: &mut bool,
        is_draining: &mut bool,
    ) -> bool {
        if !*is_known {
            self.port.connections.set_waker(self.key, cx.waker());
            *is_known = true;
        }
        !*is_draining && self.port.draining.load(Ordering::SeqCst) && {
            *is_draining = true;
            true
        }
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.port.connections.leave(self.key);
        self.port.gateway.metrics().connection_closed();
    }
}
