//! The result types of read-only queries on a partition.

use levada_types::Timestamp;

use crate::effects::BlockRef;
use crate::proto;

/// How many messages a queue holds in this partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Messages that are neither claimed nor delayed. As in AWS, this includes FIFO messages behind an in-flight one.
    pub ready: u64,
    /// Claimed messages.
    pub in_flight: u64,
    /// Messages whose delay has not ended.
    pub delayed: u64,
}

/// The state of a queue partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueView {
    /// The version of the current configuration.
    pub config_version: u64,
    /// Whether it is a FIFO queue.
    pub fifo: bool,
    /// The message counts.
    pub counts: Counts,
    /// When the oldest ready message was sent, to about a second.
    pub oldest_ready_at: Option<Timestamp>,
    /// Total messages ever accepted. The difference between two readings gives the send rate.
    pub accepted: u64,
    /// Whether the in-flight limit is reached. A receive then returns `over_limit` (standard) or no messages (FIFO).
    pub at_in_flight_limit: bool,
    pub(crate) claimable: bool,
}

impl QueueView {
    /// Whether a receive would return a message or find a dead letter.
    pub fn claimable_now(&self) -> bool {
        self.claimable
    }
}

/// Selects a queue's messages by their state. The discriminants are sent between nodes, so they must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Selection {
    /// Neither in flight nor delayed.
    Available = 0,
    /// Received and not yet deleted, with a visibility timeout that has not expired.
    InFlight = 1,
    /// Sent with a delay that has not ended.
    Delayed = 2,
    /// The first in-flight message of each FIFO group in which other messages wait.
    Blocking = 3,
    /// Every message.
    All = 4,
}

/// The state of one message in a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MessageView {
    /// The message's position in the queue's log.
    pub position: u64,
    /// The number of receives from this queue.
    pub receive_count: u32,
    /// The time of the first receive; zero if there was none.
    pub first_received_at: Timestamp,
    /// The end of the message's visibility timeout, or of its delay if `receive_count` is 0.
    pub visible_at: Option<Timestamp>,
    /// The number of later messages in its FIFO group that this message blocks.
    pub blocked_messages: u64,
}

/// Where a message's payload is.
#[derive(Clone, Debug, PartialEq)]
pub enum Location {
    /// The payload is in memory, in this record.
    Tail(proto::Record),
    /// The payload is in this block on disk, unless the message was deleted before the block was written.
    Block(BlockRef),
}

/// The state of a shard's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardView {
    /// The version of the current configuration.
    pub config_version: u64,
    /// The trim horizon: the oldest position that may be read; `next` if there is none.
    pub horizon: u64,
    /// The position that the next record gets.
    pub next: u64,
    /// Whether the shard accepts no more records, so that `next` is its end.
    pub closed: bool,
    /// Total bytes ever written, including partition keys.
    pub bytes_written: u64,
}

/// Records of a log from a position on.
#[derive(Clone, Debug, PartialEq)]
pub enum LogSlice {
    /// Encoded `proto::Record`s that are in memory; empty at the end of the log.
    Tail(Vec<bytes::Bytes>),
    /// The records start in this block.
    Block(BlockRef),
    /// The records start in this object of tiered storage.
    Object(proto::TieredObject),
}
