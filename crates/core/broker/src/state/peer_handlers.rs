//! The handlers that services register for requests from other nodes.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_router::method;
use levada_types::NodeId;

/// Handles a request about a resource that this node owns.
pub type OwnerHandler = Arc<dyn Fn(Bytes) -> BoxFuture<'static, Bytes> + Send + Sync>;

/// A kind of state that has an owner node. The discriminant is the first byte of each request between nodes, so it must
/// never be reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OwnerKind {
    /// Lambda functions, by account, region and name.
    Functions = 1,
    /// CloudWatch metrics, which have one owner for the whole cluster.
    Metrics = 2,
    /// The senders of bucket notifications.
    Buckets = 6,
    /// The rate limits of API destinations.
    RateLimits = 7,
}

/// The registered handler of each [`OwnerKind`].
#[derive(Default)]
pub(crate) struct OwnerHandlers(RwLock<BTreeMap<u8, OwnerHandler>>);

impl OwnerHandlers {
    pub(crate) fn set(&self, kind: OwnerKind, handler: OwnerHandler) {
        let mut handlers = self.0.write().unwrap_or_else(PoisonError::into_inner);
        handlers.insert(kind as u8, handler);
    }

    pub(crate) fn get(&self, kind: u8) -> Option<OwnerHandler> {
        let handlers = self.0.read().unwrap_or_else(PoisonError::into_inner);
        handlers.get(&kind).cloned()
    }
}

/// The subject of a broadcast.
#[derive(Clone, Copy, Debug)]
pub enum Channel {
    /// Each account's recent request traffic on the sending node, for quotas.
    Traffic,
    /// Reports that deliveries to a destination are failing or have recovered.
    DeliveryStatus,
    /// Reports that the sending node serves several accounts.
    Sharing,
}

impl Channel {
    pub(crate) const ALL: [Self; 3] = [Self::Traffic, Self::DeliveryStatus, Self::Sharing];

    pub(crate) const fn method(self) -> u32 {
        match self {
            Self::Traffic => method::REPORT_TRAFFIC,
            Self::Sharing => method::REPORT_SHARING,
            Self::DeliveryStatus => method::DELIVERY_STATUS,
        }
    }
}

/// A callback that receives a peer's broadcast message.
pub type Listener = Box<dyn Fn(NodeId, &[u8]) + Send + Sync>;

#[derive(Default)]
pub(crate) struct Listeners(pub(crate) [Arc<OnceLock<Listener>>; Channel::ALL.len()]);

impl Listeners {
    pub(crate) fn set(&self, channel: Channel, listener: Listener) {
        let _ = self.0[channel as usize].set(listener);
    }
}

/// The subject of a query to one member.
#[derive(Clone, Copy, Debug)]
pub enum QueryKind {
    /// The history of traced messages.
    Traces,
}

impl QueryKind {
    pub(crate) const ALL: [Self; 1] = [Self::Traces];

    pub(crate) const fn method(self) -> u32 {
        match self {
            Self::Traces => method::SEARCH_TRACES,
        }
    }

    /// The error for a query that has no handler, or whose handler fails.
    pub(crate) const fn error_message(self) -> &'static str {
        match self {
            Self::Traces => "the message history is unavailable",
        }
    }
}

/// Executes an encoded query. Returns `None` if it fails.
pub type QueryHandler = Box<dyn Fn(Bytes) -> Option<Bytes> + Send + Sync>;

#[derive(Default)]
pub(crate) struct QueryHandlers([OnceLock<QueryHandler>; QueryKind::ALL.len()]);

impl QueryHandlers {
    pub(crate) fn set(&self, kind: QueryKind, handler: QueryHandler) {
        let _ = self.0[kind as usize].set(handler);
    }

    pub(crate) fn call(&self, kind: QueryKind, query: Bytes) -> Option<Bytes> {
        self.0[kind as usize].get()?(query)
    }
}
