//! Passes the records of a stream to a handler, with a checkpoint for each shard. Child shards wait for their parents.
//!
//! A shard has a task and memory only during a turn, which processes one batch. A batch that waits for its window or for a retry
//! is read again.

pub(crate) mod checkpoint;
pub(crate) mod cursor;
mod driver;
mod expiry;
pub(crate) mod handler;
pub(crate) mod records;
mod schedule;
mod turn;

use std::sync::Arc;

use levada_broker::{Broker, RouteError};
use levada_host::Host;
use tokio::sync::Semaphore;

use self::checkpoint::{Progress, Start};
use self::driver::Driver;
use self::handler::{ShardHandler, StreamReader};
use self::turn::Route;
use crate::limits::ROUTE_BYTES_MAX;
use crate::worker::ConfigSource;

/// Runs while `configs` has a configuration, and then waits for the batches in flight.
pub async fn drain_stream<S, H>(host: &Arc<Host>, reader: StreamReader, configs: S, handler: H)
where
    S: ConfigSource<Config: Clone + 'static> + Send + 'static,
    H: ShardHandler<S>,
{
    let mut driver = Driver::new(Route {
        host: Arc::clone(host),
        reader,
        configs,
        handler,
        memory: Semaphore::new(ROUTE_BYTES_MAX),
    });
    driver.run().await;
}

/// The number of unsettled records in a stream.
///
/// # Errors
/// The stream or its checkpoints are unavailable.
pub async fn stream_backlog<P: Progress>(
    broker: &Broker,
    stream: u64,
    start: impl Fn(u32) -> Start<P>,
) -> Result<u64, RouteError> {
    let (stream, mut total) = (broker.numbered_stream(stream), 0);
    for shard in stream.ok_or(RouteError::NoSuchStream)?.shards() {
        let ends = broker.shard_ends(shard, None).await?;
        let next = start(shard.number)
            .load(broker, shard)
            .await?
            .progress
            .next();
        total += ends.next.saturating_sub(next.max(ends.horizon));
    }
    Ok(total)
}
