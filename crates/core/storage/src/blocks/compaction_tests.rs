//! Tests of compaction while disk space is low.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use super::tests::{id, options, records};
use super::*;
use crate::disk::dir_bytes;
use crate::fault::{Fault, FaultDisk, flip_bit, seeds};
use crate::space::Pressure;

const P1: PartitionId = PartitionId(1);
const BLOCKS: u64 = 600;
const RECORD_BYTES: usize = 100;
/// The size of one compaction step: a sixteenth of a segment, plus one block.
const COMPACTION_STEP_BYTES: u64 = (4 << 10) + 1_500;

fn open(dir: &Path, disk: Arc<dyn Disk>) -> BlockStore {
    let options = BlockOptions {
        cache_bytes: 0,
        open_files_max: 2,
        compaction_delay: Duration::MAX,
        work: WorkMode::Manual,
        fatal: Arc::new(|_| {}),
        disk,
        ..options()
    };
    BlockStore::open(dir, options).unwrap()
}

/// Stores blocks and drops one in every `period`. Returns the first positions of the remaining blocks.
fn fill_with_garbage(store: &BlockStore, period: u64) -> Vec<u64> {
    for first in 0..BLOCKS {
        store.put(id(P1, first), records(first, RECORD_BYTES));
    }
    store.sync_all().unwrap();
    let (dropped, live): (Vec<_>, _) = (0..BLOCKS).partition(|first| first % period == 0);
    for first in dropped {
        store.drop_block(id(P1, first));
    }
    live
}

fn assert_readable(store: &BlockStore, live: &[u64]) {
    for first in live {
        let read = store.read_block(id(P1, *first)).unwrap();
        assert_eq!(*read, records(*first, RECORD_BYTES));
    }
}

fn set_pressure(store: &BlockStore, pressure: Pressure) {
    let bytes = COMPACTION_STEP_BYTES;
    store.set_headroom(Headroom { pressure, bytes });
}

#[test]
fn higher_disk_pressure_compacts_segments_with_less_garbage() {
    use Pressure::{Full, Low, None};

    for (period, enough, too_low) in [(2, Low, None), (20, Full, Low)] {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path(), Arc::new(RealDisk));
        let live = fill_with_garbage(&store, period);
        let before = dir_bytes(dir.path()).unwrap();
        set_pressure(&store, too_low);
        assert!(!store.work());
        set_pressure(&store, enough);
        while store.work() {
            assert!(dir_bytes(dir.path()).unwrap() <= before + COMPACTION_STEP_BYTES);
        }
        let after = dir_bytes(dir.path()).unwrap();
        assert!(before - after > before / period * 3 / 4, "{before} {after}");
        assert_eq!(store.stats().disk_bytes.load(Relaxed), after);
        assert_readable(&store, &live);
    }
}

#[test]
fn compaction_is_skipped_without_enough_free_disk_space() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), Arc::new(RealDisk));
    fill_with_garbage(&store, 2);
    let (pressure, bytes) = (Pressure::Full, 1_000);
    store.set_headroom(Headroom { pressure, bytes });
    assert!(!store.work());
}

#[test]
fn corrupt_block_delays_compaction_until_it_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), Arc::new(RealDisk));
    let live = fill_with_garbage(&store, 2);
    let Lookup::OnDisk { location, .. } = store.shared.index().find(id(P1, 21)) else {
        panic!("the block is not on disk");
    };
    flip_bit(&location.file.path, 8 * (location.offset + 500)).unwrap();
    set_pressure(&store, Pressure::Full);
    while store.work() {}
    let error = store.read_block(id(P1, 21)).unwrap_err();
    assert!(matches!(error, BlockError::Corrupt { .. }), "{error}");

    store.put(id(P1, 21), records(21, RECORD_BYTES));
    store.sync_all().unwrap();
    assert!(!location.file.path.exists());
    assert_readable(&store, &live);
}

#[test]
fn reads_succeed_while_their_files_are_truncated_and_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path(), Arc::new(RealDisk));
    let (live, is_done) = (fill_with_garbage(&store, 2), AtomicBool::new(false));
    set_pressure(&store, Pressure::Full);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while !is_done.load(Relaxed) {
                    assert_readable(&store, &live);
                }
            });
        }
        while store.work() {}
        is_done.store(true, Relaxed);
    });
    assert_eq!(store.stats().corrupt.load(Relaxed), 0);
}

#[test]
fn blocks_survive_power_cuts_during_compaction() {
    for seed in seeds(8) {
        let (dir, disk) = (tempfile::tempdir().unwrap(), FaultDisk::new(seed));
        let mut store = open(dir.path(), disk.clone());
        let live = fill_with_garbage(&store, 2);
        for iteration in 0..4 {
            set_pressure(&store, Pressure::Full);
            disk.arm(Fault::PowerCut, (seed * 7 + iteration * 31) % 60);
            while store.work() {}
            assert!(!disk.has_power(), "seed {seed}");
            drop(store);
            disk.restore().unwrap();
            store = open(dir.path(), disk.clone());
            store.retain(P1, &live.iter().map(|first| id(P1, *first)).collect());
            assert_readable(&store, &live);
        }
    }
}
