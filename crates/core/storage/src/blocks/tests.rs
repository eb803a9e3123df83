//! Tests of the block store's API on a real disk, before and after a restart.

use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use super::*;

const P1: PartitionId = PartitionId(1);
const P2: PartitionId = PartitionId(2);

pub(super) fn options() -> BlockOptions {
    BlockOptions {
        unwritten_bytes: 64 << 10,
        cache_bytes: 32 << 10,
        segment_bytes: 64 << 10,
        compaction_delay: Duration::ZERO,
        ..BlockOptions::default()
    }
}

fn open(dir: &Path) -> BlockStore {
    BlockStore::open(dir, options()).unwrap()
}

pub(super) fn id(partition: PartitionId, first: u64) -> BlockId {
    BlockId {
        partition,
        log: 4,
        first,
    }
}

/// Creates ten records of `len` bytes, at every third position from `first`.
pub(super) fn records(first: u64, len: usize) -> Vec<(u64, Bytes)> {
    (0..10)
        .map(|n| (first + 3 * n, Bytes::from(vec![(first + n) as u8; len])))
        .collect()
}

#[test]
fn block_is_readable_from_put_until_after_restart() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.put(id(P1, 100), records(100, 50));
    assert_eq!(
        store.resident_record(id(P1, 100), 103),
        Some(vec![101; 50].into())
    );
    assert_eq!(store.read(id(P1, 100), 103).unwrap(), vec![101; 50]);
    let absent = store.read(id(P1, 100), 104).unwrap_err();
    assert!(matches!(absent, BlockError::NoRecord { position: 104, .. }));
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    store.sync_partition(P1).unwrap();
    store.put(id(P2, 7), records(7, 50));
    drop(store);
    let store = open(dir.path());
    assert_eq!(store.partitions(), [P1]);
    assert_eq!(store.ids(P1), [id(P1, 100)]);
    assert_eq!(store.resident_record(id(P1, 100), 103), None);
    assert_eq!(*store.read_block(id(P1, 100)).unwrap(), records(100, 50));
    assert_eq!(
        store.resident_record(id(P1, 100), 127),
        Some(vec![109; 50].into())
    );
    assert!(matches!(
        store.read(id(P2, 7), 7),
        Err(BlockError::Missing(_))
    ));
}

#[test]
fn block_dropped_before_sync_is_never_written() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    for first in 0..1_000 {
        store.put(id(P1, first), records(first, 500));
        store.drop_block(id(P1, first));
    }
    assert_eq!(store.unwritten_bytes(), 0);
    assert!(!store.contains(id(P1, 5)));
    store.sync_all().unwrap();
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
fn blocks_beyond_the_memory_limit_are_evicted_to_disk() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    for first in 0..100 {
        store.put(id(P1, first * 100), records(first, 500));
    }
    store.sync_all().unwrap();
    assert_eq!(store.unwritten_bytes(), 0);
    assert!(store.stats().cached_bytes.load(Relaxed) <= 32 << 10);
    assert!(store.stats().segments.load(Relaxed) > 4);
    for first in 0..100 {
        assert_eq!(
            *store.read_block(id(P1, first * 100)).unwrap(),
            records(first, 500)
        );
    }
}

#[test]
fn partition_sync_does_not_write_other_partitions() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.put(id(P1, 1), records(1, 10));
    store.put(id(P2, 2), records(2, 10));
    store.sync_partition(P2).unwrap();
    assert!(store.unwritten_bytes() > 0);
    drop(store);
    assert_eq!(open(dir.path()).partitions(), [P2]);
}

#[test]
fn dropping_most_blocks_reclaims_disk_space() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    for first in 0..200 {
        store.put(id(P1, first), records(first, 500));
    }
    store.sync_all().unwrap();
    let full = store.stats().disk_bytes.load(Relaxed);
    for first in (0..200).filter(|first| first % 10 != 0) {
        store.drop_block(id(P1, first));
    }
    // Each sync waits for the writer, which then selects the next segment to compact.
    for _ in 0..1_000 {
        store.sync_all().unwrap();
        if store.stats().disk_bytes.load(Relaxed) < full / 3 {
            break;
        }
        std::thread::yield_now();
    }
    assert!(store.stats().disk_bytes.load(Relaxed) < full / 3);
    drop(store);
    let store = open(dir.path());
    let left: Vec<_> = (0..200).step_by(10).map(|first| id(P1, first)).collect();
    let live: BTreeSet<_> = left.iter().copied().collect();
    store.retain(P1, &live);
    assert_eq!(store.ids(P1), left);
    for first in (0..200).step_by(10) {
        assert_eq!(
            *store.read_block(id(P1, first)).unwrap(),
            records(first, 500)
        );
    }
}

/// Creates a store with 200 blocks in more than a dozen segments.
fn store_with_backlog(dir: &Path, compaction_delay: Duration, work: WorkMode) -> BlockStore {
    let options = BlockOptions {
        compaction_delay,
        work,
        ..options()
    };
    let store = BlockStore::open(dir, options).unwrap();
    for first in 0..200 {
        store.put(id(P1, first), records(first, 500));
    }
    store.sync_all().unwrap();
    store
}

#[test]
fn backlog_consumed_within_the_compaction_delay_is_not_copied() {
    let copied = |compaction_delay| {
        let dir = tempfile::tempdir().unwrap();
        let store = store_with_backlog(dir.path(), compaction_delay, WorkMode::Manual);
        for first in 0..200 {
            store.drop_block(id(P1, first));
            while store.work() {}
        }
        assert!(store.stats().segments.load(Relaxed) <= 1);
        store.stats().copied_blocks.load(Relaxed)
    };
    assert_eq!(copied(Duration::from_secs(3_600)), 0);
    assert!(copied(Duration::ZERO) > 30);
}

#[test]
fn idle_store_compacts_sparse_segments_after_the_compaction_delay() {
    let dir = tempfile::tempdir().unwrap();
    let store = store_with_backlog(dir.path(), Duration::from_millis(200), WorkMode::OnThreads);
    for first in (0..200).filter(|first| first % 10 != 0) {
        store.drop_block(id(P1, first));
    }
    // Polls the directory, because nothing signals compaction and calling the store might wake the writer.
    let deadline = Instant::now() + Duration::from_secs(60);
    while std::fs::read_dir(dir.path()).unwrap().count() > 5 {
        assert!(Instant::now() < deadline, "sparse segments are left");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn pinned_block_stays_readable_after_drop() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    for written in [false, true] {
        store.put(id(P1, 1), records(1, 10));
        if written {
            store.sync_all().unwrap();
        }
        let pin = store.pin(&[id(P1, 1), id(P1, 2)]);
        let second = store.pin(&[id(P1, 1)]);
        assert_eq!(pin.ids(), [id(P1, 1)]);
        store.drop_block(id(P1, 1));
        assert!(!store.contains(id(P1, 1)));
        assert!(store.ids(P1).is_empty());
        drop(pin);
        assert_eq!(*store.read_block(id(P1, 1)).unwrap(), records(1, 10));
        drop(second);
        assert!(matches!(
            store.read(id(P1, 1), 1),
            Err(BlockError::Missing(_))
        ));
    }
}

#[test]
fn replaced_block_has_newer_version_after_restart() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    store.put(id(P1, 1), records(1, 10));
    store.sync_all().unwrap();
    store.put(id(P1, 1), records(1, 20));
    store.sync_all().unwrap();
    assert_eq!(*store.read_block(id(P1, 1)).unwrap(), records(1, 20));
    drop(store);
    let store = open(dir.path());
    assert_eq!(*store.read_block(id(P1, 1)).unwrap(), records(1, 20));
    assert_eq!(store.ids(P1).len(), 1);
}

#[test]
fn log_bytes_counts_each_live_block_once() {
    let (dir, partition) = (tempfile::tempdir().unwrap(), PartitionId(1));
    let block = |log, first| BlockId {
        partition,
        log,
        first,
    };
    let store = BlockStore::open(dir.path(), BlockOptions::default()).unwrap();
    // The second put replaces the first. Each block has 100 bytes.
    for id in [block(1, 1), block(1, 1), block(1, 2), block(2, 1)] {
        store.put(id, vec![(id.first, vec![0; 88].into())]);
    }
    assert_eq!(store.log_bytes(partition, 1..=1), 200);
    store.sync_all().unwrap();
    drop(store);
    let store = BlockStore::open(dir.path(), BlockOptions::default()).unwrap();
    assert_eq!(store.log_bytes(partition, 0..=u64::MAX), 300);
    let _pin = store.pin(&[block(1, 1)]);
    store.drop_block(block(1, 1));
    store.drop_block(block(1, 1));
    assert_eq!(store.log_bytes(partition, 1..=1), 100);
}
