//! A pluggable transport between nodes, as an alternative to plain TCP.
//!
//! Without a [`Transport`], the pool and the server use the system's sockets. The simulator provides its own transport.
//! Used by `dial` and `server`.

use std::fmt;
use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::codegen::Service;
use tonic::codegen::http::Uri;

/// An ordered, bidirectional byte stream that closes when either side drops it.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> ByteStream for T {}

/// One end of a connection between two nodes.
pub type Connection = Box<dyn ByteStream>;

/// A stream of accepted connections.
pub type Incoming = BoxStream<'static, io::Result<Connection>>;

/// A network on which nodes can connect and listen.
pub trait Transport: fmt::Debug + Send + Sync + 'static {
    /// Connects to `address` (`host:port`). [`io::ErrorKind::ConnectionRefused`] must mean that the host is up but no
    /// process is listening, because it triggers immediate elections. The caller applies the timeout.
    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Connection>>;

    /// Listens on `address` until the stream is dropped.
    ///
    /// # Errors
    /// The network's error, if it can't listen on the address.
    fn listen(&self, address: SocketAddr) -> io::Result<Incoming>;
}

/// Adapts a [`Transport`] to tonic's client.
pub(crate) struct Connector(pub(crate) Arc<dyn Transport>);

impl Service<Uri> for Connector {
    type Response = TokioIo<Connection>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let Some(authority) = uri.authority() else {
            return Box::pin(ready(Err(io::ErrorKind::InvalidInput.into())));
        };
        let connecting = self.0.connect(authority.as_str());
        Box::pin(async move { connecting.await.map(TokioIo::new) })
    }
}
