//! The events of the topic workload, as the invariants observe them. Their order defines what happened before what.

use levada_types::PartitionId;

/// An observed event of a topic.
#[derive(Clone, Debug)]
pub(crate) enum TopicEvent {
    /// A client starts a subscribe, or retries one that got no response.
    SubscribeStarted {
        /// The queue to subscribe.
        queue: &'static str,
    },
    /// A subscribe was acknowledged: the subscription exists, and every topic partition knows it.
    Subscribed {
        /// The subscriber.
        queue: &'static str,
        /// The subscription's number, which is never reused.
        subscription: u64,
        /// The subscription's filter.
        filter: Filter,
    },
    /// A client starts to change a subscription's filter. It retries until it succeeds.
    SetFilterStarted {
        /// The subscription's number.
        subscription: u64,
        /// The new filter.
        filter: Filter,
    },
    /// A filter change was acknowledged, and every topic partition knows it.
    FilterSet {
        /// The subscription's number.
        subscription: u64,
    },
    /// A client starts an unsubscribe. It retries until it succeeds.
    UnsubscribeStarted {
        /// The subscription's number.
        subscription: u64,
    },
    /// An unsubscribe was acknowledged, and every topic partition knows it.
    Unsubscribed {
        /// The subscription's number.
        subscription: u64,
    },
    /// A publisher starts or retries a publish.
    PublishStarted {
        /// The message number. On a FIFO topic it is also the deduplication ID.
        number: u64,
        /// The topic's name.
        topic: &'static str,
    },
    /// A node has chosen a message's recipients, and sends it to a topic partition. If this repeats for one ID, only
    /// the last time can have taken effect.
    Addressed {
        /// The message number.
        number: u64,
        /// The first 8 bytes of this attempt's message ID.
        id: u64,
        /// The recipients.
        to: Vec<Address>,
    },
    /// A message was acknowledged.
    PublishAcknowledged {
        /// The message number.
        number: u64,
        /// The message group, on a FIFO topic.
        group: Option<u64>,
        /// The first 8 bytes of the message ID, which may be that of an earlier attempt.
        id: u64,
        /// Its position in the topic partition.
        position: u64,
    },
    /// A receive from a subscribed queue returned messages.
    Arrived {
        /// The queue.
        queue: &'static str,
        /// The messages, in response order.
        arrivals: Vec<Arrival>,
    },
}

/// One recipient of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Address {
    /// The queue.
    pub(crate) queue: &'static str,
    /// The subscription's number.
    pub(crate) subscription: u64,
    /// Which of the message's two payload variants the queue gets.
    pub(crate) form: u8,
}

/// A published message, as it was received from a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    /// The message number.
    pub(crate) number: u64,
    /// The payload variant.
    pub(crate) form: u8,
    /// The subscription's number.
    pub(crate) subscription: u64,
    /// The position in the topic partition, according to the payload.
    pub(crate) published_at: u64,
    /// The message group, on a FIFO topic.
    pub(crate) group: Option<u64>,
    /// Its partition and position in the queue.
    pub(crate) location: (PartitionId, u64),
}

/// A subscription filter. Each matches a different half of the messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Filter(pub(crate) u64);

impl Filter {
    /// The number of distinct filters.
    pub(crate) const COUNT: u64 = 4;

    /// Whether the filter matches the message with this number.
    pub(crate) fn matches(self, number: u64) -> bool {
        (number >> (self.0 % Self::COUNT)) & 1 == 0
    }
}
