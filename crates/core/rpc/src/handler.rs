//! The interface through which a node handles calls and streams from other nodes.

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_types::ids::NodeId;

use crate::error::RemoteError;
use crate::identity::Class;
use crate::peer::Peers;
use crate::stream::{StreamReceiver, StreamSender};

/// The node that opened the link on which a call or stream arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The node that dialled.
    pub node: NodeId,
    /// The cluster ID that the caller claims, or 0 for none. The handler must check it.
    pub cluster: u64,
    /// The traffic class of the link.
    pub class: Class,
}

/// Handles calls and streams. [`crate::PeerServer`] invokes it in the order in which frames arrive on a link.
pub trait PeerHandler: Send + Sync + 'static {
    /// The node's outgoing connections, which the server uses to verify callers and to relay for them. With `None`,
    /// every caller is accepted.
    fn peers(&self) -> Option<Peers> {
        None
    }

    /// Handles one call. The future is first polled on the link's reader task, in order of arrival. Work before its
    /// first `await` therefore happens in order, and an immediate response needs no task. The future must not block. It
    /// can be dropped at any `await` if the caller cancels or the link breaks, so spawn any work that must run to
    /// completion.
    ///
    /// The body is a slice of the receive buffer, which can be up to [`crate::limits::MESSAGE_BYTES_MAX`]. Copy small
    /// values that are retained for long.
    fn call(
        &self,
        from: Caller,
        method: u32,
        partition: u32,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, RemoteError>>;

    /// Serves one stream in a separate task. The task is not aborted when the link breaks; instead, `inbound` ends and
    /// `outbound` is closed.
    fn stream(
        &self,
        from: Caller,
        method: u32,
        partition: u32,
        inbound: StreamReceiver,
        outbound: StreamSender,
    ) -> BoxFuture<'static, ()>;
}
