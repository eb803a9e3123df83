//! The events of the stream workload, as the invariants observe them.

use levada_engine::proto::ShardRow;

use crate::net::MachineId;

/// An observed event of the stream. Times are in simulated milliseconds.
#[derive(Clone, Debug)]
pub(crate) enum StreamEvent {
    /// A producer starts or retries a put.
    PutStarted {
        /// The records, in request order.
        records: Vec<Sent>,
    },
    /// A record was acknowledged.
    PutAcknowledged {
        /// The record number.
        number: u64,
        /// Its partition key.
        key: u64,
        /// The sequence number in the response.
        sequence: Sequence,
        /// When the response arrived.
        at_ms: u64,
    },
    /// A node described the stream's shards.
    Described {
        /// The machine that responded.
        machine: MachineId,
        /// The version of the stream's row.
        version: u64,
        /// The shards that users can see, sorted by number.
        shards: Vec<ShardRow>,
    },
    /// A shard was read.
    Read {
        /// The reader.
        reader: Reader,
        /// The machine that served the read.
        machine: MachineId,
        /// The shard's number.
        shard: u32,
        /// The requested position. 0 means the oldest record.
        from: u64,
        /// The records, in response order.
        records: Vec<Seen>,
        /// The position at which the response says to continue.
        next: u64,
        /// Whether the response reports the end of a closed shard.
        at_end: bool,
        /// When the response arrived.
        at_ms: u64,
    },
    /// A reader queried a shard's first and next positions, and the position for a timestamp.
    Searched {
        /// The shard's number.
        shard: u32,
        /// When the request was sent.
        started_ms: u64,
        /// The requested timestamp, on the cluster's clock.
        since_ms: Option<u64>,
        /// The first position that may be read.
        horizon: u64,
        /// The position that the next record gets.
        next: u64,
        /// The position of the first record that arrived at or after `since_ms`.
        since: u64,
    },
    /// After all faults ended, every shard was read completely through one machine.
    Swept {
        /// The machine.
        machine: MachineId,
    },
}

/// A record as its producer sent it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sent {
    /// The record number.
    pub(crate) number: u64,
    /// Its partition key.
    pub(crate) key: u64,
    /// The hash of its data.
    pub(crate) digest: u64,
}

/// A record as a reader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Seen {
    /// Its position in the shard.
    pub(crate) position: u64,
    /// When it arrived, on the cluster's clock.
    pub(crate) arrived_ms: u64,
    /// Its content.
    pub(crate) sent: Sent,
}

/// A sequence number. It sorts like the decimal string that the API returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sequence {
    /// When the shard was opened, in seconds since the epoch.
    pub(crate) opened_secs: u64,
    /// The position in the shard.
    pub(crate) position: u64,
    /// The shard's number.
    pub(crate) shard: u32,
}

/// The client that reads a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reader {
    /// A reader that follows the stream during the faults.
    Follower(u64),
    /// The reader that reads everything through each machine after all faults have ended.
    Sweeper,
}
