//! Where records come from: the buffer of a delivery stream, or a user's stream, whose aggregated records are taken apart.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use levada_broker::{Broker, RouteError, Stream};
use levada_engine::proto::Record;
use levada_types::boxed;
use prost::Message;

use crate::rows::{DeliveryStream, Place, Progress, SourceRow};

/// What an aggregated record begins with, and the length of the digest behind it.
const MAGIC: &[u8] = &[0xF3, 0x89, 0x9A, 0xC2];
const DIGEST_LEN: usize = 16;

/// `AggregatedRecord` of amazon-kinesis-producer's aggregation-format.md, as far as the data goes.
#[derive(Clone, PartialEq, Message)]
struct Aggregated {
    #[prost(message, repeated, tag = "3")]
    records: Vec<UserRecord>,
}

#[derive(Clone, PartialEq, Message)]
struct UserRecord {
    #[prost(bytes = "bytes", tag = "3")]
    data: Bytes,
}

/// A record, and when it came.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Arrived {
    pub(crate) data: Bytes,
    pub(crate) at_ms: u64,
    /// What a function says that its object's key is made of.
    pub(crate) keys: BTreeMap<String, String>,
}

impl Arrived {
    pub(crate) const fn new(data: Bytes, at_ms: u64) -> Self {
        Self {
            data,
            at_ms,
            keys: BTreeMap::new(),
        }
    }
}

/// A stream that records are read from.
pub(crate) struct Source {
    pub(crate) stream: Arc<Stream>,
    starts: BTreeMap<u32, u64>,
    is_users: bool,
}

impl SourceRow {
    /// A user's stream, from now on.
    ///
    /// # Errors
    /// One of its shards has no leader that answers.
    #[boxed]
    pub async fn begin(
        broker: &Broker,
        stream: &Stream,
        arn: &str,
        role_arn: &str,
        now_ms: u64,
    ) -> Result<Self, RouteError> {
        let mut starts = BTreeMap::new();
        for shard in stream.shards() {
            let ends = broker.shard_ends(shard, None).await?;
            starts.insert(shard.number, ends.next);
        }
        Ok(Self {
            arn: arn.to_owned(),
            role_arn: role_arn.to_owned(),
            stream: stream.row.stream,
            starts,
            started_ms: now_ms,
        })
    }
}

impl Source {
    /// Where a delivery stream has its records from. None, while its buffer is not there.
    pub(crate) async fn of(
        broker: &Broker,
        row: &DeliveryStream,
        place: &Place,
    ) -> Result<Option<Self>, String> {
        let Some(source) = &row.source else {
            let buffer = row.buffer(broker, place).await;
            let buffer = buffer.map_err(|error| error.to_string())?;
            return Ok(buffer.map(|stream| Self {
                stream,
                starts: BTreeMap::new(),
                is_users: false,
            }));
        };
        let stream = broker.numbered_stream(source.stream);
        let stream = stream.ok_or_else(|| format!("the stream {} is gone", source.arn))?;
        Ok(Some(Self {
            stream,
            starts: source.starts.clone(),
            is_users: true,
        }))
    }

    /// Where to go on in a shard.
    pub(crate) fn next(&self, progress: &Progress, shard: u32) -> u64 {
        let next = progress
            .next
            .get(&shard)
            .or_else(|| self.starts.get(&shard));
        next.copied().unwrap_or(0)
    }

    /// The data of a record, or of those that are in it.
    pub(crate) fn unpacked(&self, record: Record) -> Vec<Bytes> {
        let payload = record.payload;
        let packed = payload.strip_prefix(MAGIC).filter(|_| self.is_users);
        let end = packed.and_then(|packed| packed.len().checked_sub(DIGEST_LEN));
        let Some(end) = end else {
            return vec![payload];
        };
        let message = payload.slice(MAGIC.len()..MAGIC.len() + end);
        match Aggregated::decode(message) {
            Ok(aggregated) => aggregated.records.into_iter().map(|one| one.data).collect(),
            Err(_) => vec![payload],
        }
    }
}
