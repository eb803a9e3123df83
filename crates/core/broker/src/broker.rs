//! The handle through which services use queues, streams, tables and topics.

use std::ops::Deref;
use std::sync::{Arc, Weak};

use levada_router::{RouteError, Router, Supervisor};
use levada_types::clock::Clock;
use levada_types::{OpaqueArc, boxed};
use ref_cast::RefCast;

use crate::state::metadata_quota::QuotaMode;
use crate::state::metric_samples::{SampleKind, SampleSource, Samples};
use crate::state::shutdown::Shutdown;
use crate::state::{ArrivalObserver, State};

/// A node's access to queues, streams, tables and topics; cheap to clone.
#[derive(Clone)]
pub struct Broker {
    pub(crate) router: Router,
    pub(crate) state: OpaqueArc<State>,
    pub(crate) quota_mode: QuotaMode,
}

/// Declares the views of a [`Broker`], each with the method that returns it. A view is a reference to the same handle, so
/// the futures of its methods borrow the broker and not a temporary.
macro_rules! views {
    ($($(#[$doc:meta])* $method:ident: $view:ident,)*) => {$(
        $(#[$doc])*
        #[derive(RefCast)]
        #[repr(transparent)]
        pub struct $view(Broker);

        impl Deref for $view {
            type Target = Broker;

            fn deref(&self) -> &Broker {
                &self.0
            }
        }

        impl Broker {
            $(#[$doc])*
            #[inline]
            pub fn $method(&self) -> &$view {
                $view::ref_cast(self)
            }
        }
    )*};
}

views! {
    /// The operations on queues and their messages.
    queues: Queues,
    /// The operations on streams and their records.
    streams: Streams,
    /// The operations on queues on streams.
    stream_queues: StreamQueues,
    /// The operations on topics and their subscriptions.
    topics: Topics,
    /// The operations on tables and their items.
    tables: Tables,
    /// The operations on blob stores.
    blobs: Blobs,
    /// The operations on the positions of a stream's readers.
    checkpoints: Checkpoints,
    /// The operations on the key-value store that services share.
    shared_store: SharedStore,
    /// The operations on the catalog's values and changes.
    catalog: CatalogValues,
    /// Messaging between nodes.
    peers: Peers,
}

impl Broker {
    /// Creates a handle. `router` must have been created with the hooks of `state`.
    pub fn new(router: Router, state: Arc<State>) -> Self {
        Self {
            router,
            state: state.into(),
            quota_mode: QuotaMode::Enforced,
        }
    }

    /// The cluster's ID, which is the same on every node and unique among clusters.
    pub fn cluster(&self) -> u64 {
        self.router.members().cluster()
    }

    /// This node's memory.
    pub fn memory(&self) -> &levada_capacity::MemoryPool {
        self.router.memory()
    }

    /// This node's ID.
    pub fn node(&self) -> levada_types::NodeId {
        self.router.node()
    }

    /// The supervisor that restarts this node's background tasks.
    pub fn supervisor(&self) -> &Supervisor {
        self.router.supervisor()
    }

    /// The coordinator that lets this node's workers finish their work when the node stops.
    pub fn shutdown(&self) -> &Shutdown {
        &self.state.shutdown
    }

    /// The peer address of each member.
    pub fn peer_addresses(&self) -> std::collections::BTreeMap<levada_types::NodeId, String> {
        self.router.members().all()
    }

    /// The newest partition format that all members support. During an upgrade, it is the older version's format.
    pub fn format(&self) -> u32 {
        self.router.catalog().group().read(|p| p.format())
    }

    /// Waits until the local catalog has every change that was acknowledged before the call.
    ///
    /// # Errors
    /// The catalog's leader is unavailable.
    #[boxed]
    pub async fn catch_up_catalog(&self) -> Result<(), RouteError> {
        self.router.catch_up_catalog().await
    }

    /// Records a metric sample for the queue, topic or stream with this ID.
    pub fn count(&self, kind: SampleKind, id: u64, value: usize) {
        self.count_samples(kind, id, [value]);
    }

    /// Records several metric samples for the queue, topic or stream with this ID.
    pub fn count_samples(
        &self,
        kind: SampleKind,
        id: u64,
        values: impl IntoIterator<Item = usize>,
    ) {
        let values = values.into_iter().map(|value| value as u64);
        let counts = &self.state.counts;
        counts.add(kind, SampleSource::Id(id), values);
    }

    /// Records a metric sample for a resource that has a name but no ID.
    pub fn count_sample_by_name(&self, kind: SampleKind, name: &impl ToString, value: u64) {
        let counts = &self.state.counts;
        counts.add(kind, SampleSource::Name(name.to_string()), [value]);
    }

    /// Cluster time in milliseconds since the epoch.
    pub fn now_ms(&self) -> u64 {
        self.router.replicas().clock().now_or_wall().as_millis()
    }

    /// The cluster clock, for code that does not otherwise need the broker.
    pub fn clock(&self) -> Clock {
        let clock = self.router.replicas().clock().clone();
        Clock::new(move || clock.now_or_wall())
    }

    /// Sets the observer that is notified when traced messages enter a queue. Only the first call has an effect.
    pub fn set_arrival_observer(&self, observer: Weak<dyn ArrivalObserver>) {
        let _ = self.state.arrival_observer.set(observer);
    }

    /// Drains the metric samples that were recorded since the previous call.
    pub fn drain_samples(&self) -> Vec<((SampleKind, SampleSource), Samples)> {
        self.state.counts.take()
    }
}
