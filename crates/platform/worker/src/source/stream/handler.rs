//! The types that a service supplies to read a stream.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{RouteError, Stream};
use levada_engine::proto::{Record, ShardRow};
use levada_host::delivery::{Owner, Permit};

use super::checkpoint::{Checkpoint, Progress, Start};
use crate::commit::Settled;
use crate::limits::BatchLimit;
use crate::worker::ConfigSource;

/// A route that consumes a stream.
pub struct StreamReader {
    /// The name under which the ends of its closed shards are stored.
    pub id: String,
    /// The stream's ID.
    pub stream: u64,
    /// The owner that its memory is charged to.
    pub owner: Owner,
    /// The service for which expired records are counted.
    pub service: &'static str,
    /// The resource for which they are counted.
    pub arn: String,
}

/// Filters, transforms and delivers the records of a stream, and decides about failures.
pub trait ShardHandler<S: ConfigSource>: Send + Sync + 'static {
    /// The content of its checkpoints.
    type Progress: Progress;

    /// Where it starts in a shard. `None` if it ignores the shard.
    fn start(&self, config: &S::Config, shard: &ShardRow) -> Option<Start<Self::Progress>>;

    /// The size of a full batch, and how long a partial one waits for more records.
    fn batching(&self, config: &S::Config) -> (BatchLimit, Duration);

    /// Whether it may read the stream now. If not, it has reported the reason.
    fn may_read(&self, config: &S::Config) -> bool;

    /// Processes a batch. After a success, the checkpoint moves past it.
    fn process(
        &self,
        configs: &S,
        config: &S::Config,
        batch: ShardBatch<'_, Self::Progress>,
    ) -> impl Future<Output = Result<Settled, Stop>> + Send;

    /// Reports that the stream or its checkpoints cannot be read.
    fn report(&self, config: &S::Config, error: RouteError);
}

/// Consecutive records of a shard, from its checkpoint on.
pub struct ShardBatch<'a, P> {
    /// The stream.
    pub stream: &'a Arc<Stream>,
    /// The shard.
    pub shard: &'a ShardRow,
    /// The handler can store partial progress.
    pub checkpoint: &'a mut Checkpoint<P>,
    /// Empty only if the progress has a [deadline](Progress::deadline_ms), which has passed unless the shard has ended.
    pub records: Vec<Record>,
    /// Whether the shard is closed and has no further records.
    pub is_last: bool,
    /// The memory of the records.
    pub permit: &'a Permit,
}

/// Why a batch is not settled. Its memory is released, and its unsettled records are read again.
#[derive(Debug)]
pub enum Stop {
    /// Store the progress, and continue after this delay or an update.
    Retry(Duration),
    /// Continue from the stored checkpoint.
    Reload,
    /// Continue from the stored checkpoint after an error.
    Failed(RouteError),
}

impl From<RouteError> for Stop {
    fn from(error: RouteError) -> Self {
        Self::Failed(error)
    }
}

/// Waits for a retry while holding records, unless another route of the account needs their memory.
///
/// # Errors
/// The records must be released for the rest of the delay.
pub async fn pause_holding<S: ConfigSource>(
    permit: &Permit,
    configs: &S,
    config: &S::Config,
    delay: Duration,
) -> Result<(), Stop> {
    let end = tokio::time::Instant::now() + delay;
    tokio::select! {
        () = configs.pause(config, delay) => Ok(()),
        () = permit.contended() => Err(Stop::Retry(end - tokio::time::Instant::now())),
    }
}
