//! The handle on queues, streams, tables and topics that the gateway uses.

use std::sync::{Arc, Weak};

use levada_router::{RouteError, Router, Supervisor};
use levada_types::boxed;
use levada_types::clock::Clock;

use crate::state::metadata_quota::Admission;
use crate::state::metric_samples::{Counted, CountedOf, Samples};
use crate::state::shutdown::Shutdown;
use crate::state::{ArrivalObserver, State};

/// A node's access to queues, streams, tables and topics; cheap to clone.
#[derive(Clone)]
pub struct Broker {
    pub(crate) router: Router,
    pub(crate) state: Arc<State>,
    pub(crate) admission: Admission,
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

    /// Sets the observer of arrivals. Only the first call has an effect.
    pub fn set_arrival_observer(&self, observer: Weak<dyn ArrivalObserver>) {
        let _ = self.state.arrival_observer.set(observer);
    }

    /// Takes out what was counted since it was last taken.
    pub fn take_counts(&self) -> Vec<((Counted, CountedOf), Samples)> {
        self.state.counts.take()
    }
}
