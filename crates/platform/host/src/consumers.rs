//! How a service reports the consumers of streams, so that their lag can be measured without their workers.

use std::collections::BTreeMap;
use std::future::ready;

use bytes::Bytes;
use futures::future::BoxFuture;
pub use levada_admin_model::streams::{ConsumerKind, Lag};
use levada_broker::RouteError;
use levada_engine::proto::ShardRow;
use levada_types::{AccountId, Region};

use crate::host::Host;

/// A consumer of one stream.
pub struct Consumer {
    /// Its type.
    pub kind: ConsumerKind,
    /// Its owner, who may not be the stream's.
    pub account: AccountId,
    /// Its region.
    pub region: Region,
    /// The name of its function, pipe, delivery stream or application.
    pub name: String,
    /// Distinguishes consumers of a stream that can have the same type and name.
    pub id: Option<String>,
    /// The ARN of its resource in the topology.
    pub arn: String,
    /// The stream's ID.
    pub stream: u64,
    /// False if it was stopped or disabled.
    pub is_enabled: bool,
    /// Whether the stream belongs to another account, which no longer allows reading it. Its lag is then not disclosed.
    pub is_denied: bool,
    /// Its stored state.
    pub state: Box<dyn ConsumerState>,
}

/// The stored state of a consumer.
pub trait ConsumerState: Send + Sync {
    /// The reader and the name of the shard's checkpoint, if the broker stores it. The reader is the same for all shards.
    fn checkpoint(&self, _shard: &ShardRow) -> Option<(String, String)> {
        None
    }

    /// Its position in a shard. Without a checkpoint, that is its starting position.
    ///
    /// # Errors
    /// The stored state is unreadable.
    fn position(
        &self,
        shard: &ShardRow,
        checkpoint: Option<&Bytes>,
    ) -> Result<ShardPosition, RouteError>;

    /// `None` if it started at the oldest record, or if its start is unknown.
    fn starting_position(&self) -> Option<StartingPosition> {
        None
    }

    /// Why it is not making progress, if that is known.
    fn error<'a>(&'a self, _host: &'a Host) -> BoxFuture<'a, Option<String>> {
        Box::pin(ready(None))
    }

    /// The number of its workers, if they run outside the cluster.
    fn workers(&self) -> Option<u64> {
        None
    }

    /// Records its lag in the CloudWatch metric that AWS has for it.
    fn record_lag(&self, _host: &Host, _age_ms: u64) {}
}

/// Where a consumer started with `LATEST` or `AT_TIMESTAMP`.
#[derive(Clone, Debug)]
pub struct StartingPosition {
    /// The time of `AT_TIMESTAMP`.
    pub timestamp_ms: Option<u64>,
    /// When the consumer was created.
    pub created_ms: u64,
    /// The first position by shard number. Other shards are read from their beginning.
    pub positions: BTreeMap<u32, u64>,
}

/// Where a consumer continues in a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShardPosition {
    /// At this position. Later records that have expired are lost to it.
    At(u64),
    /// At the oldest retained record.
    Oldest,
    /// It has finished the shard.
    Finished,
    /// At an unknown position. Its lag is zero if no record has arrived since `since_ms`, and otherwise unknown.
    Unknown {
        /// The earliest time at which it may have started.
        since_ms: u64,
        /// An explanation for users.
        reason: &'static str,
    },
}
