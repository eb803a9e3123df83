//! The peer port: accepts connections and serves a link for each call of the gRPC method `Link`.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{Stream, TryStreamExt as _, stream};
use levada_types::boxed;
use levada_types::ids::NodeId;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataMap;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};

use crate::connections::{ConnectionHandle, Connections};
use crate::dial::{CLASS_KEY, CLUSTER_KEY, NODE_KEY};
use crate::handler::{Caller, PeerHandler};
use crate::handshake;
use crate::identity::Class;
use crate::limits::{
    ACCEPT_RETRY_DELAY, CONNECTION_WINDOW_BYTES, HTTP2_FRAME_BYTES_MAX, HTTP2_STREAMS_MAX,
    LINK_WINDOW_BYTES, LINKS_MAX, MESSAGE_BYTES_MAX, SERVER_KEEPALIVE, SHUTDOWN_GRACE,
};
use crate::proto::Frames;
use crate::proto::peer_server::{Peer, PeerServer as PeerService};
use crate::serve::{ResponseStream, ServedLink};
use crate::transport::{Incoming, Transport};

/// A peer port that is bound but not yet serving.
pub struct PeerServer {
    listener: TcpListener,
    local_addr: SocketAddr,
    connections: Connections,
}

impl PeerServer {
    /// Binds the peer port.
    ///
    /// # Errors
    /// The system's error, if it can't listen on the address.
    #[boxed]
    pub async fn bind(listen: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind(listen).await?;
        let local_addr = listener.local_addr()?;
        Ok(Self {
            listener,
            local_addr,
            connections: Connections::default(),
        })
    }

    /// The bound address, including the port that the system assigned if port 0 was requested.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Serves peers until `shutdown` completes. Then closes the port, sends the responses that are ready, and closes
    /// the links. Calls that are still in progress are dropped.
    pub fn serve(
        self,
        handler: Arc<dyn PeerHandler>,
        shutdown: impl Future<Output = ()> + Send + 'static,
    ) -> BoxFuture<'static, ()> {
        self.serve_until(handler, Box::pin(shutdown))
    }

    #[boxed]
    async fn serve_until(self, handler: Arc<dyn PeerHandler>, shutdown: BoxFuture<'static, ()>) {
        let incoming = stream::unfold(self.listener, |listener| async move {
            let accepted = accept(&listener).await;
            Some((accepted, listener))
        });
        serve(incoming, self.connections, handler, shutdown).await;
    }
}

/// A peer port on a custom [`Transport`] instead of plain TCP.
pub struct TransportServer {
    incoming: Incoming,
}

impl TransportServer {
    /// Listens on the peer port.
    ///
    /// # Errors
    /// The network's error, if it can't listen on the address.
    pub fn bind(transport: &dyn Transport, listen: SocketAddr) -> io::Result<Self> {
        let incoming = transport.listen(listen)?;
        Ok(Self { incoming })
    }

    /// Serves peers until `shutdown` completes, like [`PeerServer::serve`].
    pub fn serve(
        self,
        handler: Arc<dyn PeerHandler>,
        shutdown: impl Future<Output = ()> + Send + 'static,
    ) -> BoxFuture<'static, ()> {
        self.serve_until(handler, Box::pin(shutdown))
    }

    #[boxed]
    async fn serve_until(self, handler: Arc<dyn PeerHandler>, shutdown: BoxFuture<'static, ()>) {
        serve(self.incoming, Connections::default(), handler, shutdown).await;
    }
}

async fn serve<C>(
    incoming: impl Stream<Item = io::Result<C>>,
    connections: Connections,
    handler: Arc<dyn PeerHandler>,
    shutdown: BoxFuture<'static, ()>,
) where
    C: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let connections = Arc::new(connections);
    let incoming = incoming.and_then(|io| Arc::clone(&connections).admit(io));
    let ending = CancellationToken::new();
    // Closes the links when this future completes or is dropped.
    let _guard = ending.clone().drop_guard();
    let service = PeerService::new(Service {
        handler,
        ending: ending.clone(),
        links: Arc::new(Semaphore::new(LINKS_MAX)),
    })
    .max_decoding_message_size(MESSAGE_BYTES_MAX)
    .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let serving = Server::builder()
        .initial_stream_window_size(LINK_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(HTTP2_FRAME_BYTES_MAX)
        .max_concurrent_streams(HTTP2_STREAMS_MAX)
        .http2_keepalive_interval(Some(SERVER_KEEPALIVE))
        .http2_keepalive_timeout(Some(SERVER_KEEPALIVE))
        .serve_with_incoming_shutdown(service, incoming, ending.clone().cancelled_owned());
    let end = async {
        shutdown.await;
        ending.cancel();
        tokio::time::sleep(SHUTDOWN_GRACE).await;
    };
    tokio::select! {
        served = serving => if let Err(error) = served {
            tracing::error!(%error, "the peer listener failed and no longer accepts connections");
        },
        () = end => tracing::warn!("timed out waiting for peer connections to close"),
    }
}

/// Accepts the next connection. Errors are logged and retried, because they are transient: the connection was closed
/// during the accept, or the process is out of file descriptors.
async fn accept(listener: &TcpListener) -> io::Result<TcpStream> {
    loop {
        let error = match listener.accept().await {
            Ok((connection, _from)) => match connection.set_nodelay(true) {
                Ok(()) => return Ok(connection),
                Err(error) => error,
            },
            Err(error) => error,
        };
        tracing::warn!(%error, "failed to accept a peer connection");
        tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
    }
}

struct Service {
    handler: Arc<dyn PeerHandler>,
    ending: CancellationToken,
    links: Arc<Semaphore>,
}

#[tonic::async_trait]
impl Peer for Service {
    type LinkStream = ResponseStream;

    async fn link(
        &self,
        request: Request<Streaming<Frames>>,
    ) -> Result<Response<ResponseStream>, Status> {
        let from = caller(request.metadata())?;
        let (remote, greeting) = match self.handler.peers() {
            Some(peers) => handshake::admit(&peers, from.node, request.metadata())?,
            None => (None, MetadataMap::new()),
        };
        if let Some(handle) = request.extensions().get::<ConnectionHandle>() {
            handle.mark_link_opened();
        }
        let Ok(permit) = Arc::clone(&self.links).try_acquire_owned() else {
            return Err(Status::resource_exhausted(
                "too many peer connections are open",
            ));
        };
        let (served, replies) = ServedLink::new(from, remote, Arc::clone(&self.handler));
        let ending = self.ending.clone();
        let inbound = request.into_inner();
        tokio::spawn(async move {
            served.run(inbound, ending).await;
            drop(permit);
        });
        let mut response = Response::new(replies);
        *response.metadata_mut() = greeting;
        Ok(response)
    }
}

/// Reads the caller's identity from the metadata of a link's request.
fn caller(metadata: &MetadataMap) -> Result<Caller, Status> {
    let text = |key: &str| {
        (metadata.get(key).and_then(|value| value.to_str().ok()))
            .ok_or_else(|| Status::invalid_argument(format!("the gRPC metadata is missing {key}")))
    };
    let number = |key: &str| {
        (text(key)?.parse::<u64>()).map_err(|_| {
            Status::invalid_argument(format!("the gRPC metadata value {key} is not a number"))
        })
    };
    let class = Class::from_name(text(CLASS_KEY)?).ok_or_else(|| {
        Status::invalid_argument(format!(
            "the gRPC metadata value {CLASS_KEY} is not a valid traffic class"
        ))
    })?;
    Ok(Caller {
        node: NodeId(number(NODE_KEY)?),
        cluster: number(CLUSTER_KEY)?,
        class,
    })
}

#[cfg(test)]
mod tests;
