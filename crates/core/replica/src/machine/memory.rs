//! Counts a replica's state in the node's memory pool, and stops loading or applying before the pool overflows.

use std::io;
use std::time::Duration;

use levada_capacity::{Cache, Level, MemoryPool, StateGauge, StateUsage};
use levada_engine::{Partition, StateSize};
use levada_storage::CheckpointStore;
use levada_storage::blocks::{BlockStore, INDEX_BYTES_PER_BLOCK};
use levada_storage::checkpoint::CheckpointError;
use levada_types::rows::Row;

/// While a checkpoint is loaded, the resident size is measured after this many bytes of rows. Indexes can take a hundred
/// times the size of their rows.
const MEASURE_AFTER_BYTES: usize = 128 << 10;
/// The interval at which a replica that waits for the block store checks it.
const DISK_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The memory of a part of the state, including its entries in the block store's index.
pub const fn state_memory(size: StateSize) -> u64 {
    size.memory + size.blocks * INDEX_BYTES_PER_BLOCK
}

/// One replica's share of the pool.
pub(super) struct ReplicaMemory {
    gauge: StateGauge,
    /// The size of the changes that were captured, but that no checkpoint has yet.
    pub(super) captured: u64,
    /// The memory of the state that the checkpoint holds.
    pub(super) checkpointed: u64,
}

impl ReplicaMemory {
    pub(super) fn new(pool: &MemoryPool) -> Self {
        Self {
            gauge: pool.state_gauge(),
            captured: 0,
            checkpointed: 0,
        }
    }

    pub(super) const fn usage(&self) -> StateUsage {
        self.gauge.get()
    }

    pub(super) fn update(&mut self, partition: &Partition) {
        let size = partition.size();
        let memory = state_memory(size);
        self.gauge.set(StateUsage {
            memory,
            unsaved: size.unsaved + self.captured,
            freed: self.checkpointed.saturating_sub(memory),
        });
    }

    /// Records that the checkpoint holds all of `partition`.
    pub(super) fn reset(&mut self, partition: &Partition) {
        (self.captured, self.checkpointed) = (0, state_memory(partition.size()));
        self.update(partition);
    }
}

/// Describes state that does not fit, and how to proceed.
pub fn memory_shortage(pool: &MemoryPool, state_bytes: u64) -> String {
    let mib = |bytes: u64| bytes.div_ceil(64 << 20) * 64;
    // The loaded state may have been smaller than its estimate.
    let to_start = MemoryPool::limit_to_start(state_bytes).max(pool.limit() / 4 * 5);
    format!(
        "this node's data needs about {} MiB of memory, which its limit of {} MiB cannot hold. Raise the limit (memory_limit, or that of the container) to {} MiB to accept writes. \
         With {} MiB, the node starts but rejects writes: delete or purge what `levada doctor` lists, and then lower the limit again",
        state_bytes >> 20,
        pool.limit() >> 20,
        mib(MemoryPool::limit_to_grow(state_bytes).max(to_start)),
        mib(to_start),
    )
}

/// Estimates the memory that all checkpoints take once they are loaded. Blocks the thread.
pub fn measure_checkpoints(checkpoints: &CheckpointStore) -> Result<u64, CheckpointError> {
    let mut bytes = 0;
    for id in checkpoints.partitions() {
        if let Some(checkpoint) = checkpoints.get(id)? {
            let size = checkpoint
                .pages
                .read_rows(|rows| Partition::measure_rows(id, rows))?;
            bytes += state_memory(size);
        }
    }
    Ok(bytes)
}

/// Passes `rows` to `load`. Fails with `OutOfMemory` if the process nears its limit first.
pub(super) fn load_within_limit<T>(
    pool: &MemoryPool,
    rows: &mut dyn Iterator<Item = Row>,
    load: impl FnOnce(&mut dyn Iterator<Item = Row>) -> T,
) -> io::Result<T> {
    let (mut unmeasured, mut fits) = (0, true);
    let loaded = load(&mut rows.take_while(|(key, value)| {
        unmeasured += key.len() + value.len();
        if unmeasured >= MEASURE_AFTER_BYTES {
            pool.refresh();
            (unmeasured, fits) = (0, pool.resident_level() < Level::Exhausted);
        }
        fits
    }));
    fits.then_some(loaded).ok_or_else(|| {
        io::Error::new(
            io::ErrorKind::OutOfMemory,
            "the partition does not fit this node's memory limit",
        )
    })
}

/// Fails once the state alone exceeds the pool. That takes a log that was written under a higher limit, or under none.
/// `still_to_come` estimates the memory that the rest of the log will add.
pub(super) fn check_state_fits(
    pool: &MemoryPool,
    still_to_come: impl FnOnce() -> u64,
) -> io::Result<()> {
    let bytes = pool.state().memory;
    if bytes <= pool.size() {
        return Ok(());
    }
    Err(io::Error::new(
        io::ErrorKind::OutOfMemory,
        memory_shortage(pool, bytes + still_to_come()),
    ))
}

/// Waits while too many blocks are only in memory.
pub(crate) async fn wait_for_disk(pool: &MemoryPool, blocks: &BlockStore) {
    let bytes_max = 2 * pool.allowance(Cache::UnwrittenBlocks) as u64;
    while blocks
        .stats()
        .unwritten_bytes
        .load(std::sync::atomic::Ordering::Relaxed)
        > bytes_max
    {
        tokio::time::sleep(DISK_POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use levada_capacity::MEMORY_LIMIT_MIN;
    use levada_storage::WorkMode;
    use levada_storage::blocks::{BlockId, BlockOptions};
    use levada_types::PartitionId;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn replica_waits_while_the_disk_is_behind() {
        let pool = MemoryPool::new(MEMORY_LIMIT_MIN, Box::new(|| 0));
        let allowance = pool.allowance(Cache::UnwrittenBlocks);
        let options = BlockOptions {
            unwritten_bytes: allowance,
            work: WorkMode::Manual,
            ..BlockOptions::default()
        };
        let dir = tempfile::tempdir().unwrap();
        let blocks = BlockStore::open(dir.path(), options).unwrap();
        let put = |first| {
            let id = BlockId {
                partition: PartitionId::CATALOG,
                log: 1,
                first,
            };
            blocks.put(id, vec![(first, vec![0; allowance * 3 / 2].into())]);
        };
        put(1);
        assert!(wait_for_disk(&pool, &blocks).now_or_never().is_some());
        put(2);
        assert!(wait_for_disk(&pool, &blocks).now_or_never().is_none());
        while blocks.work() {}
        assert!(wait_for_disk(&pool, &blocks).now_or_never().is_some());
    }
}
