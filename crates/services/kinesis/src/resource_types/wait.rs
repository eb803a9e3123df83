//! Waits for asynchronous changes of a stream, its consumers and its queues.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::{RouteError, Stream};
use levada_engine::proto::StreamStatus;
use levada_host::Failure;
use levada_host::stacks::StackContext;

use crate::codec::KinesisError;

/// How long to wait for a change before the deployment step fails with a retryable error.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a stream once no change is in progress. A completed deletion gives a not-found error.
pub(super) async fn wait_until_stable(
    cx: &StackContext<'_>,
    name: &str,
) -> Result<Arc<Stream>, Failure> {
    let (broker, deadline) = (
        cx.host.broker(),
        tokio::time::Instant::now() + CHANGE_TIMEOUT,
    );
    broker.catch_up_catalog().await?;
    loop {
        let generation = broker.catalog().generation();
        let stream = broker.streams().find(cx.account, cx.region, name).await?;
        let stream = stream.ok_or_else(|| KinesisError::stream_not_found(name, cx.account))?;
        let row = &stream.row;
        if row.status() == StreamStatus::Active
            && row.consumers.iter().all(|consumer| consumer.active)
            && row
                .queues
                .iter()
                .all(|queue| queue.status() == StreamStatus::Active)
        {
            return Ok(stream);
        }
        let changed = tokio::time::timeout_at(deadline, broker.catalog().changed(generation));
        changed.await.map_err(|_| RouteError::Unavailable)?;
    }
}
