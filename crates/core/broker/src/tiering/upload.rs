//! Uploads a shard's oldest blocks: commits the intent, writes and verifies the object, then commits the replacement.
//!
//! After a failure or a change of leader, the pending object is rebuilt with the same bytes and written to the same key.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use levada_engine::proto::{CompleteUpload, StartUpload, TieredObject, command, outcome};
use levada_engine::{BlockRef, ObjectKey};
use levada_replica::block_id;
use levada_router::REQUEST_TIMEOUT;
use levada_router::tier::{self, TierOptions};
use levada_types::ResourceId;
use tokio::time::{Instant, sleep, timeout};

use super::delete::delete_recreated;
use super::limit::{self, LocalShard};
use super::plan::{self, Block, OBJECT_BLOCKS_MAX, OBJECT_TARGET_BYTES};
use super::schedule::UploadSchedule;
use super::timing::POLL_INTERVAL;
use crate::broker::Broker;

/// Maximum number of concurrent uploads on a node. Each holds an object in memory.
const CONCURRENT_UPLOADS_MAX: usize = 3;
/// Maximum number of queued uploads. When the queue is empty, it is refilled starting with the largest shards.
const QUEUED_UPLOADS_MAX: usize = 24;

/// Starts an upload whenever a slot is free, so a request that hangs occupies only its own slot.
pub(super) async fn run(broker: &Broker, options: &TierOptions) {
    let state = &broker.state.tiering;
    let mut schedule = UploadSchedule::default();
    let mut queued: VecDeque<Upload<'_>> = VecDeque::new();
    let mut in_flight = FuturesUnordered::new();
    let mut slots = CONCURRENT_UPLOADS_MAX;
    loop {
        if queued.is_empty() && in_flight.len() < slots && state.is_store_verified.load(Relaxed) {
            queued = plan_uploads(broker, options, &mut schedule);
        }
        while in_flight.len() < slots
            && let Some(upload) = queued.pop_front()
        {
            in_flight.push(run_upload(upload));
        }
        state.uploads.set_error(schedule.error());
        if in_flight.is_empty() {
            sleep(POLL_INTERVAL).await;
        } else if let Ok(Some((log, result, elapsed))) =
            timeout(POLL_INTERVAL, in_flight.next()).await
        {
            slots = next_concurrency_limit(
                slots,
                elapsed,
                result.as_ref().is_ok_and(|bytes| *bytes > 0),
            );
            schedule.finish(log, result, Instant::now());
        }
    }
}

/// The new limit of concurrent uploads: it drops to 1 after a timeout, and grows by 1 after a fast upload. Uploads
/// share the bandwidth, so on a slow link concurrent ones would all time out.
fn next_concurrency_limit(slots: usize, elapsed: Duration, has_uploaded: bool) -> usize {
    if elapsed >= tier::TRANSFER_TIMEOUT {
        1
    } else if has_uploaded && elapsed < tier::TRANSFER_TIMEOUT / 4 {
        CONCURRENT_UPLOADS_MAX.min(slots + 1)
    } else {
        slots
    }
}

/// Plans the next upload of the largest shards that are ready.
fn plan_uploads<'a>(
    broker: &'a Broker,
    options: &'a TierOptions,
    schedule: &mut UploadSchedule,
) -> VecDeque<Upload<'a>> {
    let now = Instant::now();
    let mut shards = limit::local_shards(broker, options);
    shards.retain(|shard| schedule.is_ready(shard.log, now));
    shards.sort_by_key(|shard| Reverse(shard.bytes));
    let uploads: VecDeque<_> = shards
        .into_iter()
        .filter_map(|shard| Upload::plan(broker, options, shard))
        .take(QUEUED_UPLOADS_MAX)
        .collect();
    for upload in &uploads {
        schedule.start(upload.shard.log);
    }
    schedule.remove_idle(now);
    uploads
}

/// Runs an upload and updates the metrics.
async fn run_upload(upload: Upload<'_>) -> (ResourceId, Result<u64, String>, Duration) {
    let (broker, log) = (upload.broker, upload.shard.log);
    let state = &broker.state.tiering;
    let started = Instant::now();
    let result = upload.run().await;
    if let Ok(bytes) = &result {
        state.uploaded_bytes.fetch_add(*bytes, Relaxed);
    } else {
        state.uploads.errors.fetch_add(1, Relaxed);
        // Holding the slot limits the request rate when the uploads of many shards fail.
        sleep(POLL_INTERVAL).await;
    }
    (log, result, started.elapsed())
}

/// The upload of one object.
struct Upload<'a> {
    broker: &'a Broker,
    options: &'a TierOptions,
    shard: LocalShard,
    /// The blocks to upload; at least one.
    blocks: Vec<Block>,
    pending: Option<TieredObject>,
    key: Option<ObjectKey>,
}

impl<'a> Upload<'a> {
    /// Returns `None` if this node has nothing to upload for the shard.
    fn plan(broker: &'a Broker, options: &'a TierOptions, shard: LocalShard) -> Option<Self> {
        let (group, log, records) = (&shard.group, shard.log, broker.router.records());
        if !group.is_caught_up_leader() {
            return None;
        }
        let now = group.now();
        let (oldest, pending, key) = group.read(|p| {
            let oldest: Vec<_> = p.shard_blocks(log).take(OBJECT_BLOCKS_MAX).collect();
            (oldest, p.pending_upload(log), p.object_key(log))
        });
        let (first, oldest_at) = *oldest.first()?;
        let pending = pending.filter(|pending| pending.first == first);
        let is_over_limit = limit::requested_shard_limit(&broker.state.tiering, group.id())
            .is_some_and(|limit| shard.bytes > limit);
        if !is_over_limit && pending.is_none() && now - oldest_at < options.local_age {
            return None;
        }
        let blocks = oldest.into_iter().map(|(first, at)| {
            let id = block_id(group.id(), BlockRef { queue: log, first });
            Block {
                first,
                bytes: records.blocks.bytes_in(id..=id),
                age: now - at,
            }
        });
        let mut blocks: Vec<_> = blocks.collect();
        blocks.truncate(match pending {
            Some(pending) => blocks.partition_point(|block| block.first <= pending.last),
            None => plan::blocks_to_upload(&blocks, options.local_age, is_over_limit),
        });
        let key = key.or_else(|| records.tier.encrypts.then(rand::random));
        (!blocks.is_empty()).then_some(Self {
            broker,
            options,
            shard,
            blocks,
            pending,
            key,
        })
    }

    /// Returns the object's size, or 0 if the upload has become unnecessary.
    async fn run(self) -> Result<u64, String> {
        let (group, log, store) = (&self.shard.group, self.shard.log, &*self.options.store);
        if !self.broker.state.tiering.is_store_verified.load(Relaxed) || !group.is_leader() {
            return Ok(0);
        }
        let Some(records) = self.read_blocks().await? else {
            return Ok(0);
        };
        let (object, bytes) = self.pack(records).await?;
        if Some(object) != self.pending {
            let key = self
                .key
                .map(|key| Bytes::copy_from_slice(&key))
                .unwrap_or_default();
            let start = StartUpload {
                object: Some(object),
                key,
            };
            if !self.commit(command::Kind::StartUpload(start)).await? {
                return Ok(0);
            }
        }
        tier::upload(store, &object, bytes)
            .await
            .map_err(|error| error.to_string())?;
        let complete = CompleteUpload {
            log: log.0,
            id: object.id,
        };
        if self.commit(command::Kind::CompleteUpload(complete)).await? {
            return Ok(object.bytes.into());
        }
        // Unless another leader completed the object, it was abandoned.
        let in_use = group.read(|p| [p.pending_upload(log), p.tiered_object(log, object.first)]);
        if !in_use.contains(&Some(object)) {
            delete_recreated(group, self.options, &object)
                .await
                .map_err(|error| error.to_string())?;
        }
        Ok(0)
    }

    /// Returns `None` if a block has been removed from the shard since the upload was planned.
    async fn read_blocks(&self) -> Result<Option<Vec<Bytes>>, String> {
        let (group, log, reader) = (
            &self.shard.group,
            self.shard.log,
            self.broker.router.records(),
        );
        let (mut records, mut bytes) = (Vec::new(), 0);
        for &Block { first, .. } in &self.blocks {
            // An object has consecutive positions. A recovery leaves a gap where it discarded a damaged block.
            if first != self.blocks[0].first + records.len() as u64 {
                break;
            }
            let read = reader.start_read(block_id(group.id(), BlockRef { queue: log, first }));
            match reader.read_block_from(group, read, first).await {
                Some(block) if !block.is_empty() => {
                    bytes += block.iter().map(|record| record.len() as u64).sum::<u64>();
                    records.extend(block);
                }
                _ if group.read(|p| p.locate(log, first).is_none()) => return Ok(None),
                _ => {
                    return Err(format!(
                        "failed to upload shard {log}: the block at position {first} is unreadable on all replicas"
                    ));
                }
            }
            // Check the size again, because the plan did not know the size of blocks that had to be fetched from a
            // peer.
            if bytes >= OBJECT_TARGET_BYTES {
                break;
            }
        }
        Ok(Some(records))
    }

    /// Rebuilds the pending object if its records, owner and key are unchanged, or else builds a new one.
    async fn pack(&self, records: Vec<Bytes>) -> Result<(TieredObject, Bytes), String> {
        let new = TieredObject {
            cluster: self.broker.cluster(),
            partition: self.shard.group.id().0,
            log: self.shard.log.0,
            id: rand::random(),
            first: self.blocks[0].first,
            ..TieredObject::default()
        };
        let (pending, key) = (self.pending, self.key);
        let pack = move || {
            let rebuilt = pending.map(|TieredObject { id, .. }| {
                tier::pack(TieredObject { id, ..new }, key, &records)
            });
            let rebuilt = rebuilt.filter(|(object, _)| Some(*object) == pending);
            rebuilt.unwrap_or_else(|| tier::pack(new, key, &records))
        };
        let packed = self.broker.router.records().blocking.run(pack).await;
        packed.map_err(|error| format!("failed to encode an object: {error}"))
    }

    /// Returns whether the partition accepted the command, once the local replica has applied it.
    async fn commit(&self, command: command::Kind) -> Result<bool, String> {
        let group = &self.shard.group;
        let committed = self.broker.router.write(group.id(), command).await;
        let (outcome, index) =
            committed.map_err(|error| format!("failed to commit an upload: {error}"))?;
        if !group.wait_applied(index, REQUEST_TIMEOUT).await {
            return Err("timed out waiting for the local replica to apply an upload".to_owned());
        }
        Ok(matches!(outcome.kind, Some(outcome::Kind::Done(_))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upload_concurrency_drops_to_one_after_timeout_and_grows_after_fast_uploads() {
        let mut slots = CONCURRENT_UPLOADS_MAX;
        let history = [
            (120, false),
            (1, false),
            (60, true),
            (5, true),
            (5, true),
            (5, true),
        ]
        .map(|(secs, has_uploaded)| {
            slots = next_concurrency_limit(slots, Duration::from_secs(secs), has_uploaded);
            slots
        });
        assert_eq!(history, [1, 1, 1, 2, 3, 3]);
    }
}
