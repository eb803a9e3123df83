//! The handle on queues, streams, tables and topics that the gateway uses.

use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use levada_engine::Arrival;
use levada_replica::Group;
use levada_router::{DropReason, Dropped, RouteError, Router, Supervisor, Watcher};
use levada_types::clock::Clock;
use levada_types::{PartitionId, QueueId, boxed};

use crate::broadcast::{self, Channel, Listener, Listeners};
use crate::counts::{Counted, CountedOf, Counts, Samples};
use crate::metadata::state::{Admission, State as MetadataState};
use crate::tiering::State as TieringState;
use crate::usage::local::LocalUsage;
use crate::{Shutdown, dropped, homes, queues, scrub, streams, tables, topics};

/// A node's access to queues, streams, tables and topics; cheap to clone.
#[derive(Clone)]
pub struct Broker {
    pub(crate) router: Router,
    pub(crate) state: Arc<State>,
    pub(crate) admission: Admission,
}

/// What a node keeps in memory for its broker. It is made before the router, which holds it, so it can't hold a router
/// itself.
#[derive(Default)]
pub struct State {
    pub(crate) queues: queues::State,
    pub(crate) streams: streams::State,
    pub(crate) tables: tables::Tables,
    pub(crate) tiering: TieringState,
    pub(crate) scrub: scrub::State,
    pub(crate) topics: topics::State,
    pub(crate) homes: Arc<homes::Homes>,
    pub(crate) listeners: Listeners,
    pub(crate) counts: Counts,
    pub(crate) trace_history: OnceLock<Weak<dyn TraceHistory>>,
    pub(crate) metadata: MetadataState,
    shutdown: Shutdown,
    pub(crate) usage: Arc<LocalUsage>,
}

/// The history of traced messages on one node.
pub trait TraceHistory: Send + Sync {
    /// Records arrivals in a partition that this node leads.
    fn arrived(&self, partition: PartitionId, arrivals: &[Arrival]);
    /// Executes an encoded query. `None` if it is malformed.
    fn search(&self, query: Bytes) -> Option<Bytes>;
}

impl State {
    pub(crate) fn trace_history(&self) -> Option<Arc<dyn TraceHistory>> {
        self.trace_history.get()?.upgrade()
    }
}

impl Watcher for State {
    fn claimable(&self, router: &Router, queue: QueueId, partition: PartitionId) {
        let catalog = router.catalog();
        if !self.queues.note_ready(catalog, queue, partition)
            && catalog.read(|rows| rows.topic(queue.0).is_some() || rows.next_queue_id() <= queue)
        {
            self.topics.fan_out_added.notify_one();
        }
    }

    fn expired(&self, router: &Router, queue: QueueId, count: u64) {
        dropped::count_expired(router, queue, count);
    }

    fn arrived(&self, partition: PartitionId, arrivals: &[Arrival]) {
        if let Some(history) = self.trace_history() {
            history.arrived(partition, arrivals);
        }
    }

    fn taken_over(&self, router: &Router, group: &Group) {
        self.queues.take_over(router.catalog(), group);
        self.topics.fan_out_added.notify_one();
    }
}

impl Broker {
    /// `router` must have been given the duties of `state`.
    pub fn new(router: Router, state: Arc<State>) -> Self {
        Self {
            router,
            state,
            admission: Admission::Quota,
        }
    }

    /// The cluster's number, the same on every node and another in every cluster.
    pub fn cluster(&self) -> u64 {
        self.router.members().cluster()
    }

    /// This node's ID.
    pub fn node(&self) -> levada_types::NodeId {
        self.router.node()
    }

    /// Restarts this node's background tasks.
    pub fn supervisor(&self) -> &Supervisor {
        self.router.supervisor()
    }

    /// Coordinates this node's workers when it stops.
    pub fn shutdown(&self) -> &Shutdown {
        &self.state.shutdown
    }

    /// The peer address of each member.
    pub fn peer_addresses(&self) -> std::collections::BTreeMap<levada_types::NodeId, String> {
        self.router.members().all()
    }

    /// The format that all members know; while a cluster is being upgraded it is the older version's.
    pub fn format(&self) -> u32 {
        self.router.catalog().group().read(|p| p.format())
    }

    /// Waits until this node's copy of the catalog holds all that was acknowledged before the call.
    ///
    /// # Errors
    /// When the catalog has no leader that answers.
    #[boxed]
    pub async fn catch_up_catalog(&self) -> Result<(), RouteError> {
        self.router.catch_up_catalog().await
    }

    /// Counts a sample of a queue, a topic or a stream, by its number.
    pub fn count(&self, counted: Counted, of: u64, value: usize) {
        self.count_each(counted, of, [value]);
    }

    /// As [`Self::count`], for several samples.
    pub fn count_each(&self, counted: Counted, of: u64, values: impl IntoIterator<Item = usize>) {
        let values = values.into_iter().map(|value| value as u64);
        let counts = &self.state.counts;
        counts.add(counted, CountedOf::Number(of), values);
    }

    /// Counts a sample of something that has no number.
    pub fn count_at(&self, counted: Counted, place: &impl ToString, value: u64) {
        let counts = &self.state.counts;
        counts.add(counted, CountedOf::Place(place.to_string()), [value]);
    }

    /// Cluster time in milliseconds since the epoch.
    pub fn now_ms(&self) -> u64 {
        self.router.replicas().clock().now_or_wall().as_millis()
    }

    /// Cluster time, for code that needs nothing else of the broker.
    pub fn clock(&self) -> Clock {
        let clock = self.router.replicas().clock().clone();
        Clock::new(move || clock.now_or_wall())
    }

    /// Counts records of the resource `arn` that reached neither their destination nor a failure destination.
    pub fn count_dropped(&self, service: &'static str, arn: &str, reason: DropReason, count: u64) {
        dropped::count(&self.router, service, arn, reason, count);
    }

    /// The records that this node has discarded since it started.
    pub fn dropped(&self) -> Vec<Dropped> {
        self.router.dropped().all()
    }

    /// Sends a message to the reachable peers without waiting. It can be lost.
    pub fn broadcast(&self, channel: Channel, message: &Bytes) {
        broadcast::send(&self.router, channel, message);
    }

    /// Passes the peers' messages to `listener`, which must not own the broker. A channel retains its first listener.
    pub fn on_broadcast(&self, channel: Channel, listener: Listener) {
        self.state.listeners.set(channel, listener);
    }

    /// Takes out what was counted since it was last taken.
    pub fn take_counts(&self) -> Vec<((Counted, CountedOf), Samples)> {
        self.state.counts.take()
    }
}
