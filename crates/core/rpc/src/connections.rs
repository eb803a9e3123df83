//! Limits the number of connections to the peer port, and how long one may stay open without opening a link.
//!
//! At the limit, the oldest connection without a link is closed to admit a new one, so idle clients cannot lock out
//! peers. Used by `server`.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use levada_descriptors::Budget;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected;

use crate::limits::{CONNECTIONS_MAX, FIRST_LINK_TIMEOUT};

/// Enforces the connection limit of the peer port.
pub(crate) struct Connections {
    permits: Arc<Semaphore>,
    /// How long a connection may take to open its first link.
    first_link_timeout: Duration,
    /// Connections that have not opened a link yet, in order of arrival. Cancelling the token closes the connection.
    without_link: Mutex<BTreeMap<u64, CancellationToken>>,
    next: AtomicU64,
}

impl Default for Connections {
    fn default() -> Self {
        Self::new(
            CONNECTIONS_MAX.min(Budget::current().peers),
            FIRST_LINK_TIMEOUT,
        )
    }
}

impl Connections {
    pub(crate) fn new(connections_max: usize, first_link_timeout: Duration) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(connections_max)),
            first_link_timeout,
            without_link: Mutex::default(),
            next: AtomicU64::default(),
        }
    }

    fn without_link(&self) -> MutexGuard<'_, BTreeMap<u64, CancellationToken>> {
        self.without_link
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers an accepted connection. At the connection limit, waits until another connection closes.
    pub(crate) async fn admit<C>(self: Arc<Self>, io: C) -> io::Result<AcceptedConnection<C>> {
        let permit = match Arc::clone(&self.permits).try_acquire_owned() {
            Ok(permit) => permit,
            Err(_all_taken) => self.evict_and_acquire().await?,
        };
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let closed = CancellationToken::new();
        self.without_link().insert(number, closed.clone());
        let waited = tokio::time::timeout(self.first_link_timeout, closed.cancelled_owned());
        Ok(AcceptedConnection {
            io,
            expiry: Some(Box::pin(async move {
                // The connection is closed after either a timeout or a cancellation.
                let _ = waited.await;
            })),
            handle: ConnectionHandle(Arc::new(ConnectionEntry {
                connections: self,
                number,
                has_link: AtomicBool::new(false),
            })),
            _permit: permit,
        })
    }

    async fn evict_and_acquire(&self) -> io::Result<OwnedSemaphorePermit> {
        match self.without_link().pop_first() {
            Some((_, oldest)) => oldest.cancel(),
            None => tracing::warn!("the peer port has reached its connection limit"),
        }
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        permit.map_err(io::Error::other)
    }
}

struct ConnectionEntry {
    connections: Arc<Connections>,
    number: u64,
    has_link: AtomicBool,
}

impl Drop for ConnectionEntry {
    fn drop(&mut self) {
        self.connections.without_link().remove(&self.number);
    }
}

/// Lets a gRPC request record that its connection has opened a link.
#[derive(Clone)]
pub(crate) struct ConnectionHandle(Arc<ConnectionEntry>);

impl ConnectionHandle {
    /// Records that the connection has opened a link, which exempts it from the timeout and from eviction.
    pub(crate) fn mark_link_opened(&self) {
        if !self.0.has_link.swap(true, Ordering::Relaxed) {
            self.0.connections.without_link().remove(&self.0.number);
        }
    }
}

/// An accepted connection that counts toward the connection limit until it is dropped.
pub(crate) struct AcceptedConnection<C> {
    io: C,
    /// Completes when the connection must be closed; `None` once it has opened a link.
    expiry: Option<BoxFuture<'static, ()>>,
    handle: ConnectionHandle,
    _permit: OwnedSemaphorePermit,
}

impl<C> AcceptedConnection<C> {
    fn is_expired(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(expiry) = &mut self.expiry else {
            return false;
        };
        let has_link = self.handle.0.has_link.load(Ordering::Relaxed);
        if !has_link && expiry.as_mut().poll(cx).is_pending() {
            return false;
        }
        self.expiry = None;
        !has_link
    }
}

impl<C> Connected for AcceptedConnection<C> {
    type ConnectInfo = ConnectionHandle;

    fn connect_info(&self) -> ConnectionHandle {
        self.handle.clone()
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for AcceptedConnection<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.is_expired(cx) {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        Pin::new(&mut self.io).poll_read(cx, buf)
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for AcceptedConnection<C> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
