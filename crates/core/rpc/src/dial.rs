//! Connects to a peer and opens the three links. Used only by `connection_manager`.
//!
//! [`connect`] is the only place that builds a channel. TLS between nodes is a [`Transport`](crate::Transport).

use std::error::Error as _;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status, Streaming};

use crate::handshake;
use crate::identity::Class;
use crate::limits::{
    CONNECTION_WINDOW_BYTES, HTTP2_FRAME_BYTES_MAX, LINK_WINDOW_BYTES, MESSAGE_BYTES_MAX,
};
use crate::link::{Link, OutgoingMessages};
use crate::outbox::FrameSource;
use crate::proto::peer_client::PeerClient;
use crate::proto::{Frames, Greeting, Verdict};
use crate::roster::{Remote, Roster};
use crate::transport::{Connector, Transport};

/// Metadata keys of the request that opens a link.
pub(crate) const CLASS_KEY: &str = "levada-class";
pub(crate) const NODE_KEY: &str = "levada-node";
pub(crate) const CLUSTER_KEY: &str = "levada-cluster";

#[derive(Debug, thiserror::Error)]
pub(crate) enum DialError {
    #[error("connection refused")]
    Refused,
    #[error("cannot connect: {0}")]
    Connect(String),
    #[error("connection timed out")]
    TimedOut,
    #[error("connected, but the peer did not respond")]
    Silent,
    #[error("connected, but failed to open the RPC stream: {0}")]
    Link(Status),
    #[error("the connection was rejected: {1}")]
    Rejected(Verdict, String),
    #[error("the peer's data directory has lost writes that it had confirmed")]
    Reverted(Remote, Verdict),
    #[error("{}", handshake::OUTDATED_PEER)]
    Outdated,
}

/// A connection whose links are open.
pub(crate) struct OpenedConnection {
    /// The links and the frames that arrive on each, in the order of [`Class::ALL`].
    pub(crate) links: [(Arc<Link>, Streaming<Frames>); 3],
    /// Identifies the peer's process. `None` if it belongs to another cluster, or this node has no timeline.
    pub(crate) remote: Option<Remote>,
    pub(crate) is_relayed: bool,
}

/// Establishes the gRPC channel within `timeout`. The timeout does not cover [`open`], which opens the links.
pub(crate) async fn connect(
    address: &str,
    transport: Option<Arc<dyn Transport>>,
    timeout: Duration,
) -> Result<Channel, DialError> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|error| DialError::Connect(format_error_chain(&error)))?
        .tcp_nodelay(true)
        .initial_stream_window_size(LINK_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(HTTP2_FRAME_BYTES_MAX);
    let connecting = async {
        match transport {
            None => endpoint.connect().await,
            Some(transport) => endpoint.connect_with_connector(Connector(transport)).await,
        }
    };
    match tokio::time::timeout(timeout, connecting).await {
        Ok(Ok(channel)) => Ok(channel),
        Ok(Err(error)) if is_connection_refused(&error) => Err(DialError::Refused),
        Ok(Err(error)) => Err(DialError::Connect(format_error_chain(&error))),
        Err(_elapsed) => Err(DialError::TimedOut),
    }
}

/// Opens the links to the peer at `address`, and verifies that the peer has lost no writes. `metadata` carries this
/// node's handshake greeting.
pub(crate) async fn open(
    channel: Channel,
    address: &str,
    roster: &Arc<Roster>,
    metadata: MetadataMap,
) -> Result<OpenedConnection, DialError> {
    let client = PeerClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let known_write_counts = roster.known_write_counts();
    let verify = |metadata: &MetadataMap| -> Result<Option<Greeting>, DialError> {
        let greeting = handshake::read_greeting(metadata).map_err(DialError::Link)?;
        let Some(greeting) = greeting.filter(|greeting| roster.applies_to(greeting)) else {
            return Ok(None);
        };
        roster.receive_verdict(&greeting);
        match roster.check_server(address, &greeting, &known_write_counts) {
            Verdict::Accepted => Ok(Some(greeting)),
            verdict => Err(DialError::Reverted(greeting.sender(), verdict)),
        }
    };
    let [raft, request, bulk] =
        Class::ALL.map(|class| open_link(client.clone(), roster, class, metadata.clone()));
    match future::try_join3(raft, request, bulk).await {
        Ok(((_, response), ..))
            if roster.has_timeline()
                && matches!(handshake::read_greeting(response.metadata()), Ok(None)) =>
        {
            Err(DialError::Outdated)
        }
        Ok((raft, request, bulk)) => Ok(OpenedConnection {
            remote: verify(raft.1.metadata())?.map(|greeting| greeting.sender()),
            links: [raft, request, bulk].map(|(link, response)| (link, response.into_inner())),
            is_relayed: false,
        }),
        Err(status) => Err(match verify(status.metadata())? {
            Some(greeting) => DialError::Rejected(greeting.verdict(), status.message().to_owned()),
            None => DialError::Link(status),
        }),
    }
}

async fn open_link(
    mut client: PeerClient<Channel>,
    roster: &Arc<Roster>,
    class: Class,
    mut metadata: MetadataMap,
) -> Result<(Arc<Link>, tonic::Response<Streaming<Frames>>), Status> {
    let (link, me) = (Link::new(), &roster.me);
    metadata.insert(CLASS_KEY, MetadataValue::from_static(class.name()));
    metadata.insert(NODE_KEY, me.node.0.into());
    metadata.insert(CLUSTER_KEY, me.cluster.load(Ordering::Acquire).into());
    let mut request = Request::new(OutgoingMessages {
        source: FrameSource(Arc::clone(&link)),
        roster: Some(Arc::clone(roster)),
    });
    *request.metadata_mut() = metadata;
    Ok((link, client.link(request).await?))
}

fn is_connection_refused(error: &tonic::transport::Error) -> bool {
    let mut source = error.source();
    while let Some(error) = source {
        let io = error.downcast_ref::<io::Error>();
        if io.is_some_and(|io| io.kind() == io::ErrorKind::ConnectionRefused) {
            return true;
        }
        source = error.source();
    }
    false
}

fn format_error_chain(error: &tonic::transport::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        text.push_str(": ");
        text.push_str(&error.to_string());
        source = error.source();
    }
    text
}
