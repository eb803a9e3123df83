//! Deletes the tiered objects that are queued for deletion in the partitions that this node leads.
//!
//! The grace period is added to the time in the replicated queue, so restarts and leader changes do not affect it.

use std::sync::atomic::Ordering::Relaxed;

use futures::future::{join_all, try_join_all};
use levada_engine::proto::{CompleteDeletion, TieredObject, command};
use levada_replica::Group;
use levada_router::tier::{TierError, TierOptions, TierStore, request};
use levada_types::{PartitionId, Timestamp};
use tokio::time::sleep;

use super::timing::{POLL_INTERVAL, REQUEST_TIMEOUT, RETRY_DELAY};
use crate::broker::Broker;

/// Maximum number of batches that are deleted concurrently.
const CONCURRENT_BATCHES_MAX: usize = 8;
/// Maximum number of requests in flight for one batch.
const CONCURRENT_DELETES_MAX: usize = 4;

pub(super) async fn run(broker: &Broker, options: &TierOptions) {
    let (state, store) = (&broker.state.tiering, &*options.store);
    let delay_ms = options.delete_delay.as_millis() as u64;
    loop {
        let mut results = Vec::new();
        for group in broker.router.local_groups() {
            if group.is_leader() && state.is_store_verified.load(Relaxed) {
                let cutoff =
                    Timestamp::from_millis(group.now().as_millis().saturating_sub(delay_ms));
                let due: Vec<_> = group.read(|p| {
                    p.due_deletions(cutoff)
                        .take(CONCURRENT_BATCHES_MAX)
                        .collect()
                });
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

/// Deletes an unreferenced object that an upload may have recreated after its deletion. An object in its grace period
/// is left to the deletion queue.
pub(super) async fn delete_recreated(
    group: &Group,
    options: &TierOptions,
    object: &TieredObject,
) -> Result<(), TierError> {
    let is_in_grace_period = !options.delete_delay.is_zero()
        && group.read(|p| {
            p.due_deletions(Timestamp::NEVER)
                .any(|(_, batch)| batch.iter().any(|queued| queued.id == object.id))
        });
    if is_in_grace_period {
        return Ok(());
    }
    delete(&*options.store, &object.key()).await
}

pub(super) async fn delete(store: &dyn TierStore, key: &str) -> Result<(), TierError> {
    request(store, ("delete", key), REQUEST_TIMEOUT, store.delete(key)).await
}
