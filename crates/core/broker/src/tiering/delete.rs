//! Deletes the tiered objects that are queued for deletion in the partitions that this node leads.

use std::sync::atomic::Ordering::Relaxed;

use futures::future::{join_all, try_join_all};
use levada_engine::proto::{CompleteDeletion, TieredObject, command};
use levada_router::tier::{TierError, TierStore, request};
use levada_types::PartitionId;
use tokio::time::sleep;

use super::timing::{POLL_INTERVAL, REQUEST_TIMEOUT, RETRY_DELAY};
use crate::broker::Broker;

/// Maximum number of batches that are deleted concurrently.
const CONCURRENT_BATCHES_MAX: usize = 8;
/// Maximum number of requests in flight for one batch.
const CONCURRENT_DELETES_MAX: usize = 4;

pub(super) async fn run(broker: &Broker, store: &dyn TierStore) {
    let state = &broker.state.tiering;
    loop {
        let mut results = Vec::new();
        for group in broker.router.local_groups() {
            if group.is_leader() && state.is_store_verified.load(Relaxed) {
                let now = group.now();
                let due: Vec<_> =
                    group.read(|p| p.due_deletions(now).take(CONCURRENT_BATCHES_MAX).collect());
                let batches = due
                    .into_iter()
                    .map(|batch| delete_batch(broker, store, group.id(), batch));
                results.extend(join_all(batches).await);
            }
        }
        let (is_idle, has_progress) = (results.is_empty(), results.contains(&Ok(())));
        state
            .deletes
            .record(results.into_iter().filter_map(Result::err));
        if !has_progress {
            sleep(if is_idle { POLL_INTERVAL } else { RETRY_DELAY }).await;
        }
    }
}

async fn delete_batch(
    broker: &Broker,
    store: &dyn TierStore,
    partition: PartitionId,
    (complete, mut objects): (CompleteDeletion, Vec<TieredObject>),
) -> Result<(), String> {
    // Objects inherited through a recovery are not deleted, because the source cluster may still need them.
    objects.retain(|object| object.cluster == broker.cluster());
    let keys: Vec<_> = objects.iter().map(TieredObject::key).collect();
    for keys in keys.chunks(CONCURRENT_DELETES_MAX) {
        let deleted = try_join_all(keys.iter().map(|key| delete(store, key))).await;
        deleted.map_err(|error| error.to_string())?;
    }
    let committed = broker
        .router
        .write(partition, command::Kind::CompleteDeletion(complete))
        .await;
    committed
        .map(drop)
        .map_err(|error| format!("failed to commit a deletion: {error}"))
}

pub(super) async fn delete(store: &dyn TierStore, key: &str) -> Result<(), TierError> {
    request(store, ("delete", key), REQUEST_TIMEOUT, store.delete(key)).await
}
