//! The peer port of a node with TLS: accepts connections, and passes on those that complete a handshake.
//!
//! Anyone can connect, so the number of handshakes and the rate of log messages are bounded. At the limit, the oldest
//! handshake is aborted, so that idle connections cannot lock out the members.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use levada_rpc::{Connection, Incoming};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, warn};

use super::TlsTransport;

/// The maximum number of concurrent handshakes.
pub(super) const HANDSHAKES_MAX: usize = 128;
/// The timeout of a handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Connections that wait to be served.
const ACCEPTED_MAX: usize = 64;
/// The delay after a failed accept.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The minimum time between two warnings about rejected connections.
const REJECTION_WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Listens until the returned stream is dropped.
pub(super) fn listen(transport: TlsTransport, address: SocketAddr) -> io::Result<Incoming> {
    let listener = std::net::TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    let listener = TcpListener::from_std(listener)?;
    let (accepted, incoming) = mpsc::channel(ACCEPTED_MAX);
    tokio::spawn(accept(transport, listener, accepted));
    let incoming = futures::stream::unfold(incoming, |mut incoming| async move {
        Some((Ok(incoming.recv().await?), incoming))
    });
    Ok(Box::pin(incoming))
}

async fn accept(
    transport: TlsTransport,
    listener: TcpListener,
    accepted: mpsc::Sender<Connection>,
) {
    let mut handshakes = JoinSet::new();
    let mut by_age = VecDeque::<AbortHandle>::new();
    let mut warned_at = None::<Instant>;
    loop {
        tokio::select! {
            biased;
            () = accepted.closed() => return,
            Some(finished) = handshakes.join_next() => match finished {
                Ok((_, Ok(Ok(connection)))) => drop(accepted.send(connection).await),
                Ok((from, Ok(Err(error))))
                    if warned_at.is_none_or(|at| at.elapsed() >= REJECTION_WARNING_INTERVAL) =>
                {
                    warned_at = Some(Instant::now());
                    warn!(%from, %error, "rejected a connection to peers.listen; if it came from a member, check that node's peer secret or certificate");
                }
                Ok((from, _)) => debug!(%from, "a handshake on peers.listen failed or timed out"),
                Err(_aborted) => {}
            },
            connected = listener.accept() => match connected {
                Ok((stream, from)) => {
                    by_age.retain(|handshake| !handshake.is_finished());
                    if by_age.len() >= HANDSHAKES_MAX && let Some(oldest) = by_age.pop_front() {
                        oldest.abort();
                    }
                    let transport = transport.clone();
                    by_age.push_back(handshakes.spawn(async move {
                        (from, timeout(HANDSHAKE_TIMEOUT, transport.accept(stream)).await)
                    }));
                }
                Err(error) => {
                    warn!(%error, "failed to accept a peer connection");
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            },
        }
    }
}
