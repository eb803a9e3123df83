//! The records of a group's event shard. A record's partition key is the name of its log stream.

use levada_broker::{Broker, RecordOutcome, RouteError, StreamRecord, decode_hash_key};
use levada_engine::proto::{Record, ShardRow};
use prost::Message;

use crate::limits::EVENT_OVERHEAD_BYTES;
use crate::model::Group;

/// A batch of events, or the deletion of the log stream's earlier events.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Entry {
    #[prost(message, repeated, tag = "1")]
    pub(crate) events: Vec<Event>,
    /// The function whose output the events are.
    #[prost(string, optional, tag = "2")]
    pub(crate) function: Option<String>,
    #[prost(bool, tag = "3")]
    pub(crate) is_deletion: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Event {
    #[prost(uint64, tag = "1")]
    pub(crate) timestamp_ms: u64,
    #[prost(string, tag = "2")]
    pub(crate) message: String,
}

impl Event {
    /// The size that counts against the limit of a batch.
    pub(crate) fn size(&self) -> usize {
        self.message.len() + EVENT_OVERHEAD_BYTES
    }
}

/// Identifies and orders the events of a group: `timestamp (48 bits) | position (64) | index in the batch (16)`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EventId(pub(crate) u128);

impl EventId {
    const TIMESTAMP_MAX: u64 = (1 << 48) - 1;

    pub(crate) fn new(timestamp_ms: u64, position: u64, index: usize) -> Self {
        let timestamp = u128::from(timestamp_ms.min(Self::TIMESTAMP_MAX));
        Self((timestamp << 80) | (u128::from(position) << 16) | index as u128)
    }

    /// The lower limit of the IDs with a timestamp.
    pub(crate) fn at(timestamp_ms: u64) -> Self {
        Self::new(timestamp_ms, 0, 0)
    }

    pub(crate) const fn timestamp_ms(self) -> u64 {
        (self.0 >> 80) as u64
    }

    pub(crate) const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// Formats an event ID with 56 digits, as on AWS.
impl std::fmt::Display for EventId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:056}", self.0)
    }
}

pub(crate) fn decode<T: Message + Default>(record: &Record) -> Result<T, RouteError> {
    T::decode(&*record.payload)
        .map_err(|error| RouteError::Unreadable(format!("log record {}: {error}", record.position)))
}

/// Appends a record to one of the group's shards, and returns its position.
pub(crate) async fn append(
    broker: &Broker,
    group: &Group,
    shard: &ShardRow,
    key: &str,
    data: Vec<u8>,
) -> Result<u64, RouteError> {
    let record = StreamRecord {
        span: None,
        hash: decode_hash_key(&shard.first_hash),
        partition_key: key.to_owned(),
        data: data.into(),
    };
    // A summary in the index describes the events of several callers, so it must not be compressed.
    let outcomes = if shard.log == group.event_shard().log {
        broker
            .streams()
            .put_records_compressed(&group.stream, vec![record])
            .await?
    } else {
        broker
            .streams()
            .put_records(&group.stream, vec![record])
            .await?
    };
    match outcomes[..] {
        [RecordOutcome::Stored { position, .. }] => Ok(position),
        _ => Err(RouteError::Unavailable),
    }
}
