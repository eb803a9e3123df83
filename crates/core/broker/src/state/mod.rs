//! A node's in-memory state: caches, registered handlers, and what the background workers share with requests.
//!
//! [`crate::Broker`] depends on these types, so they must not refer to it.

pub(crate) mod metadata_quota;
pub(crate) mod metric_samples;
pub(crate) mod peer_handlers;
pub(crate) mod queues;
pub(crate) mod row_cache;
pub(crate) mod shutdown;
pub(crate) mod streams;
pub(crate) mod tiering;
pub(crate) mod topics;
pub(crate) mod usage;

use std::sync::{Arc, OnceLock, Weak};

use levada_engine::Arrival;
use levada_types::PartitionId;

use self::metric_samples::SampleBuffer;
use self::peer_handlers::{Listeners, OwnerHandlers, QueryHandlers};
use self::row_cache::{RowCache, ScopedName};
use self::shutdown::Shutdown;
use self::usage::LocalUsage;
use crate::model::Table;

/// The broker's in-memory state on one node. It is created before the router, which owns it, so it cannot hold a
/// router.
#[derive(Default)]
pub struct State {
    pub(crate) queues: queues::State,
    pub(crate) streams: streams::State,
    pub(crate) tables: RowCache<ScopedName, Table>,
    pub(crate) tiering: tiering::State,
    pub(crate) topics: topics::State,
    pub(crate) owner_handlers: Arc<OwnerHandlers>,
    pub(crate) listeners: Listeners,
    pub(crate) query_handlers: QueryHandlers,
    pub(crate) counts: SampleBuffer,
    pub(crate) arrival_observer: OnceLock<Weak<dyn ArrivalObserver>>,
    pub(crate) metadata: metadata_quota::State,
    pub(crate) shutdown: Shutdown,
    pub(crate) usage: Arc<LocalUsage>,
}

/// Receives a notification when traced messages arrive in a queue.
pub trait ArrivalObserver: Send + Sync {
    /// Reports arrivals in a partition that this node leads.
    fn arrived(&self, partition: PartitionId, arrivals: &[Arrival]);
}
