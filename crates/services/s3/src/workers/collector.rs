//! Deletes the data of abandoned uploads and retired objects, and completes interrupted bucket deletions.
//!
//! Each deletion is conditional on the version that was read, so a stale leader cannot delete data that is in use.

use std::convert::Infallible;
use std::time::Duration;

use futures::future::try_join_all;
use levada_broker::Broker;
use levada_engine::RETIRED_PREFIX;
use levada_engine::proto::{Blob, BlobCondition, BlobWrite};

use crate::error::Result;
use crate::limits::{RETIRED_RETENTION, STAGED_RETENTION};
use crate::model::keys;
use crate::storage::bucket::{Bucket, first_page_request};
use crate::storage::capacity::Capacity;

const GC_INTERVAL: Duration = Duration::from_secs(5);
/// How long a bucket may be marked as closed before the collector completes its deletion. It is longer than a
/// `DeleteBucket` request takes.
const DELETION_GRACE_PERIOD: Duration = Duration::from_secs(30);

pub(crate) async fn run(broker: &Broker, capacity: &Capacity) -> Infallible {
    loop {
        tokio::time::sleep(GC_INTERVAL).await;
        for bucket in Bucket::all(broker) {
            if let Err(error) = collect_garbage(&bucket).await {
                tracing::debug!(
                    bucket = bucket.name(),
                    ?error,
                    "failed to delete unused object data; will retry"
                );
            }
        }
        // Updates the size metric on a node that receives no writes.
        capacity.measure(broker).await;
    }
}

async fn collect_garbage(bucket: &Bucket) -> Result<()> {
    let list = |request| {
        bucket
            .broker
            .blobs()
            .list_if_leader(&bucket.store, request)
            .unwrap_or_default()
            .blobs
    };
    let age = |blob: &Blob| {
        Duration::from_millis(bucket.broker.now_ms().saturating_sub(blob.modified_at))
    };
    for (prefix, retention) in [
        (keys::STAGED, STAGED_RETENTION),
        (RETIRED_PREFIX, RETIRED_RETENTION),
    ] {
        let mut cursor = first_page_request(prefix);
        loop {
            let mut blobs = list(cursor.clone());
            let Some(last) = blobs.last() else { break };
            cursor.from = keys::after(&last.key);
            blobs.retain(|blob| age(blob) > retention);
            try_join_all(blobs.into_iter().map(|blob| {
                bucket.write(
                    vec![BlobCondition::version(&blob.key, blob.version)],
                    vec![BlobWrite::delete(blob.key)],
                )
            }))
            .await?;
        }
    }
    if list(first_page_request(keys::CLOSED))
        .pop()
        .is_some_and(|marker| age(&marker) > DELETION_GRACE_PERIOD)
    {
        bucket.delete_closed().await?;
    }
    Ok(())
}
