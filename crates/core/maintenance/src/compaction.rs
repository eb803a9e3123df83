//! Rewrites blocks without their deleted messages and blobs, so that a few live records do not occupy the disk space of
//! a whole backlog.
//!
//! Each node compacts its own blocks. A block retains its ID, and every version of it has all records that are still live.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use levada_engine::BlockRef;
use levada_engine::proto::Record;
use levada_replica::block_id;
use levada_storage::blocks::StoredBlock;
use levada_storage::space::Pressure;
use levada_types::PartitionId;
use prost::Message as _;
use tokio::time::Instant;

use levada_router::Router;

/// The interval between compaction passes. A block is compacted only if it is unchanged since the previous pass,
/// because consumers that are still deleting will probably empty it.
const COMPACTION_INTERVAL: Duration = Duration::from_secs(10);
/// The interval between compaction passes while disk space is low.
const URGENT_COMPACTION_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of blocks that one pass reads: about 500 MiB.
const BLOCKS_PER_PASS_MAX: usize = 2_048;
/// The maximum number of bytes that one pass writes before any space is released.
const BYTES_PER_PASS_MAX: u64 = 32 << 20;

/// A stored block with deleted records. Blocks sort by their location on disk, so that compaction empties one segment
/// after another.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SparseBlock {
    stored: StoredBlock,
    partition: PartitionId,
    block: BlockRef,
    live: u32,
}

impl SparseBlock {
    fn is_half_empty(self) -> bool {
        self.live <= self.stored.records / 2
    }
}

/// Compacts this node's sparse blocks until the node stops.
pub(crate) async fn compact_blocks(router: Router) {
    // The candidates of the previous pass. If a block was skipped because compacting it would free too little, the
    // value is the disk space pressure at that time, and the block is retried only when the pressure changes.
    let mut previous = BTreeMap::<SparseBlock, Option<Pressure>>::new();
    let mut last_pass = Instant::now();
    loop {
        tokio::time::sleep(URGENT_COMPACTION_INTERVAL).await;
        let pressure = router.space_pressure();
        if pressure == Pressure::None && last_pass.elapsed() < COMPACTION_INTERVAL {
            continue;
        }
        let mut current = BTreeMap::new();
        let (mut blocks, mut bytes, bytes_max) = (0, 0, compaction_budget_bytes(&router));
        for candidate in blocks_to_compact(&router, pressure) {
            let seen = previous.get(&candidate).copied();
            let mut rejected_at = seen.flatten();
            let is_due = seen.is_some() && rejected_at != Some(pressure);
            if is_due && blocks < BLOCKS_PER_PASS_MAX && bytes < bytes_max {
                blocks += 1;
                match compact(&router, candidate, pressure).await {
                    Some(0) => rejected_at = Some(pressure),
                    written => bytes += written.unwrap_or(0),
                }
            }
            current.insert(candidate, rejected_at);
        }
        if bytes > 0 {
            free_replaced_blocks(&router).await;
        }
        (previous, last_pass) = (current, Instant::now());
    }
}

/// The number of bytes that a pass may write, given the current free space.
pub(crate) fn compaction_budget_bytes(router: &Router) -> u64 {
    BYTES_PER_PASS_MAX.min(router.spare_bytes() / 2)
}

fn blocks_to_compact(router: &Router, pressure: Pressure) -> BTreeSet<SparseBlock> {
    let is_urgent = pressure != Pressure::None;
    let mut candidates = BTreeSet::new();
    for group in router.local_groups() {
        let sparse = group.read(|state| state.sparse_blocks(if is_urgent { 100 } else { 50 }));
        let stored = sparse.into_iter().filter_map(|(block, live)| {
            Some(SparseBlock {
                stored: router
                    .records()
                    .blocks
                    .stored(block_id(group.id(), block))?,
                partition: group.id(),
                block,
                live,
            })
        });
        candidates.extend(
            stored.filter(|c| c.is_half_empty() || (is_urgent && c.live < c.stored.records)),
        );
    }
    candidates
}

/// Compacts a block and returns the bytes written, or 0 if too few would be freed. A damaged block is skipped; the next
/// read repairs it.
async fn compact(router: &Router, candidate: SparseBlock, pressure: Pressure) -> Option<u64> {
    let (group, block) = (
        router.replicas().group(candidate.partition)?,
        candidate.block,
    );
    let (records, id) = (router.records(), block_id(group.id(), block));
    let store = records.blocks.clone();
    let stored = records
        .blocking
        .run(move || store.read_block(id))
        .await
        .ok()?
        .ok()?;
    let decoded = stored
        .iter()
        .map(|(_, record)| Record::decode(record.clone()).ok());
    let decoded: Vec<_> = decoded.collect::<Option<_>>()?;
    let live = group.read(|state| state.live_positions(block, &decoded))?;
    let mut retained = stored.to_vec();
    retained.retain(|(position, _)| live.binary_search(position).is_ok());
    let (before, bytes) = (total_bytes(&stored), total_bytes(&retained));
    if !candidate.is_half_empty() && !pressure.justifies_compaction(before - bytes, before) {
        return Some(0);
    }
    records.blocks.shrink(id, retained);
    Some(bytes)
}

pub(crate) fn total_bytes(records: &[(u64, Bytes)]) -> u64 {
    records.iter().map(|(_, record)| record.len() as u64).sum()
}

pub(crate) async fn free_replaced_blocks(router: &Router) {
    let store = router.records().blocks.clone();
    // The result can be ignored, because a failed sync aborts the process.
    let _ = router
        .records()
        .blocking
        .run(move || store.sync_all())
        .await;
}
