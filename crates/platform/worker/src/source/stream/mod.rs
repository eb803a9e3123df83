//! Passes the records of a stream to a handler, with a checkpoint for each shard. Child shards wait for their parents.
//!
//! A shard has a task and memory only while it processes one batch. A batch that waits for its window or for a retry is
//! read again.

pub(crate) mod checkpoint;
pub(crate) mod cursor;
mod driver;
mod expiry;
pub(crate) mod handler;
pub(crate) mod lag;
pub(crate) mod records;
mod schedule;
mod shard_task;

use std::sync::Arc;

use levada_host::Host;
use tokio::sync::Semaphore;

use self::driver::Driver;
use self::handler::{ShardHandler, StreamReader};
use self::shard_task::RouteState;
use crate::limits::route_bytes_max;
use crate::worker::ConfigSource;

/// Runs while `configs` has a configuration, and then waits for the batches in flight.
pub async fn drain_stream<S, H>(host: &Arc<Host>, reader: StreamReader, configs: S, handler: H)
where
    S: ConfigSource<Config: Clone + 'static> + Send + 'static,
    H: ShardHandler<S>,
{
    let mut driver = Driver::new(RouteState {
        host: Arc::clone(host),
        reader,
        configs,
        handler,
        memory: Semaphore::new(route_bytes_max(host)),
    });
    driver.run().await;
}
