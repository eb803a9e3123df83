//! The events that the invariants observe: client requests, their responses, and replica states.

use levada_types::{NodeId, PartitionId, Receipt};

use crate::key_event::KeyEvent;
use crate::lease_event::LeaseEvent;
use crate::net::MachineId;
use crate::stream_event::StreamEvent;
use crate::topic_event::TopicEvent;

/// An observed event. Times are in simulated milliseconds.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// A producer starts or retries a send.
    SendStarted {
        /// The queue's name.
        queue: &'static str,
        /// The message number.
        number: u64,
    },
    /// A send failed with an error that guarantees that nothing was stored.
    SendRejected {
        /// The message number.
        number: u64,
    },
    /// A send was acknowledged.
    SendAcknowledged {
        /// The queue's name.
        queue: &'static str,
        /// The message number.
        number: u64,
        /// The message group, on a FIFO queue.
        group: Option<u64>,
        /// The position that the response reports.
        position: u64,
        /// When the response arrived.
        at_ms: u64,
    },
    /// A receive returned messages.
    Received {
        /// The queue's name.
        queue: &'static str,
        /// When the request was sent.
        started_ms: u64,
        /// When the response arrived.
        at_ms: u64,
        /// The visibility timeout. It starts at some time between the request and the response.
        visibility_ms: u64,
        /// The messages, in response order.
        deliveries: Vec<Delivery>,
    },
    /// A consumer starts a delete.
    DeleteStarted {
        /// The queue's name.
        queue: &'static str,
        /// The message to delete.
        delivery: Delivery,
    },
    /// A delete was acknowledged.
    DeleteAcknowledged {
        /// The deleted message.
        delivery: Delivery,
        /// The time until which the claim was certain to hold.
        claimed_until_ms: u64,
        /// When the response arrived.
        at_ms: u64,
    },
    /// A consumer starts to release a message by changing its visibility. The claim may end at any time from now on.
    ReleaseStarted {
        /// The message to release.
        delivery: Delivery,
    },
    /// A visibility change was acknowledged. It has taken effect, and cannot affect later claims.
    ReleaseAcknowledged {
        /// The released message.
        delivery: Delivery,
    },
    /// An event of the stream workload.
    Stream(StreamEvent),
    /// An event of the lease workload.
    Lease(LeaseEvent),
    /// An event of the access key workload.
    Key(KeyEvent),
    /// An event of the topic workload.
    Topic(TopicEvent),
    /// A machine has left the cluster, and its disk is empty.
    Left {
        /// The machine.
        machine: MachineId,
    },
    /// A machine no longer has a replica of a partition.
    ReplicaRemoved {
        /// The machine.
        machine: MachineId,
        /// The partition.
        partition: PartitionId,
    },
    /// A sample of a replica's state.
    Replica {
        /// The machine that hosts the replica.
        machine: MachineId,
        /// The machine's boot count.
        boot: u64,
        /// The partition.
        partition: PartitionId,
        /// Distinguishes the machine's successive replicas of the partition: one can be moved away and later recreated.
        replica_number: u64,
        /// The index of the last applied entry.
        applied_index: u64,
        /// The replica's commit index.
        committed_index: u64,
        /// How far the timestamp of the last applied entry is ahead of true time.
        ahead_ms: u64,
        /// The term and node of its Raft vote, if the replica is the leader.
        leads_by_vote: Option<(u64, NodeId)>,
        /// The hash of its whole state. `None` if only the indexes were sampled.
        state: Option<u64>,
    },
}

/// One delivery of a message by a receive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Delivery {
    /// The message number.
    pub(crate) number: u64,
    /// The message group, on a FIFO queue.
    pub(crate) group: Option<u64>,
    /// The sequence number, on a FIFO queue.
    pub(crate) sequence: u64,
    /// The receipt that identifies the claim.
    pub(crate) receipt: Receipt,
}
