//! The runtime of every worker that reads a queue. A service supplies a [`QueueHandler`].
//!
//! The `poller` waits for capacity, for a message and for memory, in that order, and then receives. Each batch runs in its own
//! task. Messages are leased until their batch has finished. A FIFO queue returns no further message of a group meanwhile, so
//! concurrent batches never share a group.

mod batch;
mod deleter;
mod lease;
mod limiter;
mod poller;
mod receiver;

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::Queue;
use levada_host::delivery::{Credit, DeliveryError, Owner, Permit, Route};
use levada_types::SpanContext;

pub use self::lease::{LEASE, LEASE_RENEWAL};
pub use self::poller::drain_queue;
pub use self::receiver::receive_partition;
use crate::limits::BatchLimit;
use crate::retry::Disposition;

/// The queue that a worker reads.
#[derive(Clone)]
pub enum QueueSource {
    /// An [`InternalQueue`](crate::InternalQueue).
    Internal(Arc<Queue>),
    /// An SQS queue in this cluster.
    Local(Arc<Queue>),
    /// An SQS queue at a remote endpoint.
    Remote(Arc<dyn RemoteQueue>),
}

/// Identifies a queue at a remote endpoint.
pub trait RemoteQueue: Send + Sync {
    /// The route whose target is the queue.
    fn route(&self) -> Route<'_>;
}

impl QueueSource {
    fn queue(&self) -> Option<&Arc<Queue>> {
        match self {
            Self::Internal(queue) | Self::Local(queue) => Some(queue),
            Self::Remote(_) => None,
        }
    }

    fn is_fifo(&self) -> bool {
        match self {
            Self::Internal(queue) | Self::Local(queue) => queue.settings.fifo,
            Self::Remote(remote) => remote.route().target.ends_with(".fifo"),
        }
    }
}

/// A received message.
#[derive(Default)]
pub struct Message {
    /// The payload in an internal queue. For an SQS queue, the JSON record that a function's event contains.
    pub body: Bytes,
    /// The storage that its deletion frees in this cluster.
    pub credit: Credit,
    /// The number of receives. Set for an internal queue.
    pub receive_count: u32,
    /// The message ID. Set for an SQS queue in this cluster, as are the remaining fields.
    pub id: String,
    /// The trace header, or empty.
    pub trace: String,
    /// Set if the message is traced.
    pub span: Option<SpanContext>,
}

/// How a queue is read.
#[derive(Clone, Debug)]
pub struct QueueSettings {
    /// The owner that the memory is charged to.
    pub owner: Owner,
    /// How many copies of a message's body the handler holds concurrently.
    pub copies: usize,
    /// The size of a full batch. Each message counts with one more byte, for a separator.
    pub batch: BatchLimit,
    /// How long a partial batch waits for more messages.
    pub window: Duration,
    /// Concurrent batches. Failures lower the limit within this range, and successes raise it.
    pub concurrency: RangeInclusive<usize>,
    /// Whether a fast handler gets batches for which it has no slot yet.
    pub prefetches: bool,
    /// How long a batch that settled nothing counts as running. It limits the load that a broken target causes.
    pub failure_pause: Duration,
}

impl QueueSettings {
    /// The settings for messages that are handled one by one.
    pub const fn new(owner: Owner, concurrency: RangeInclusive<usize>) -> Self {
        Self {
            owner,
            copies: 2,
            batch: BatchLimit {
                records: 1,
                bytes: usize::MAX,
            },
            window: Duration::ZERO,
            concurrency,
            prefetches: false,
            failure_pause: Duration::from_millis(50),
        }
    }
}

/// The part of a queue's worker that differs between services.
pub trait QueueHandler: Send + Sync + 'static {
    /// The route's configuration.
    type Config: Clone + PartialEq + Send + Sync;
    /// A resource that a batch needs in order to run, such as a function's process. It is reserved before messages are
    /// received.
    type Slot: Default + Send;

    /// The queue. An error is reported and retried.
    fn source(&self, config: &Self::Config) -> Result<QueueSource, DeliveryError>;

    /// How the queue is read.
    fn settings(&self, config: &Self::Config) -> QueueSettings;

    /// Makes one attempt, and returns a result for each message. `None` releases a message without counting its receive.
    /// A handler that only waits for its target must return when `permit` is contended.
    fn handle(
        &self,
        config: &Self::Config,
        slot: Self::Slot,
        messages: Vec<Message>,
        permit: &Permit,
    ) -> impl Future<Output = Vec<Option<Disposition>>> + Send;

    /// Whether messages may be received now, unless [`Self::source`] has checked that. It reports a denial itself.
    fn authorize(&self, _: &Self::Config) -> bool {
        true
    }

    /// Reports the result of a request to the queue.
    fn report(&self, _: &Self::Config, _error: Option<&DeliveryError>) {}

    /// Whether an error has been reported that only a receive can clear.
    fn has_error(&self, _: &Self::Config) -> bool {
        false
    }

    /// Waits until a slot may be free.
    fn ready(&self, _: &Self::Config) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Reserves up to `max` slots without waiting.
    fn try_reserve(&self, _: &Self::Config, max: usize) -> Vec<Self::Slot> {
        (0..max).map(|_| Self::Slot::default()).collect()
    }

    /// Waits for a slot for messages that were received without one. `None` releases them. It can be cancelled.
    fn reserve(&self, _: &Self::Config) -> impl Future<Output = Option<Self::Slot>> + Send {
        async { Some(Self::Slot::default()) }
    }
}
