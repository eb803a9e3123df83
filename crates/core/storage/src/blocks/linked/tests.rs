//! Tests of linked blocks with a real log, which purges and recycles its files.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use levada_types::PartitionId;

use crate::fault::{Fault, FaultDisk, flip_bit, seeds};
use crate::space::{Headroom, Pressure};
use crate::{
    BlockError, BlockId, BlockOptions, BlockStore, Cipher, LogEntry, LogOptions, LogStore, WorkMode,
};

const PARTITION: PartitionId = PartitionId(1);
const PAYLOAD_BYTES: usize = 2_000;
const RECORDS: u64 = 8;
const NEVER_COMPACT: Duration = Duration::MAX;

struct Stores {
    log: LogStore,
    blocks: BlockStore,
}

fn id(block: u64) -> BlockId {
    BlockId {
        partition: PARTITION,
        log: 7,
        first: block * RECORDS,
    }
}

fn records(block: u64) -> Vec<(u64, Bytes)> {
    let record = |position| {
        format!(
            "key{}",
            format!("secret{position:04}").repeat(PAYLOAD_BYTES / 10)
        )
    };
    (block * RECORDS..(block + 1) * RECORDS)
        .map(|position| (position, record(position).into()))
        .collect()
}

fn linked_files(dir: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(dir.join("blocks"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let mut paths: Vec<_> = paths
        .filter(|path| path.extension().unwrap() == "payloads")
        .collect();
    paths.sort();
    paths
}

impl Stores {
    fn open(
        dir: &Path,
        disk: &Arc<FaultDisk>,
        is_encrypted: bool,
        compaction_delay: Duration,
    ) -> Self {
        std::fs::create_dir_all(dir.join("blocks")).unwrap();
        let cipher = is_encrypted.then(|| Arc::new(Cipher::new(&[1; 32])));
        let log = LogOptions {
            file_bytes: 60_000,
            purge_threshold_bytes: 200_000,
            prefill_bytes: 0,
            disk: disk.clone(),
            work: WorkMode::Manual,
            fatal: Arc::new(|_| {}),
            ..LogOptions::with_cipher(cipher.clone())
        };
        let blocks = BlockOptions {
            cache_bytes: 0,
            segment_bytes: 16 << 10,
            compaction_delay,
            disk: disk.clone(),
            work: WorkMode::Manual,
            fatal: Arc::new(|_| {}),
            ..BlockOptions::with_cipher(cipher)
        };
        Self {
            log: LogStore::open(&dir.join("log"), log).unwrap(),
            blocks: BlockStore::open(&dir.join("blocks"), blocks).unwrap(),
        }
    }

    /// Appends an entry with a block's payloads, after an unrelated entry of `other_bytes`.
    fn append(&self, block: u64, other_bytes: usize) -> Option<u64> {
        let index = self
            .log
            .bounds(PARTITION)
            .map_or(self.log.floor(PARTITION), |(_, last)| last + 1)
            + 1;
        let records = records(block);
        let bytes: Bytes = records
            .iter()
            .flat_map(|(_, record)| record[2..].to_vec())
            .collect();
        let entries = vec![
            LogEntry {
                index: index - 1,
                bytes: vec![1; other_bytes].into(),
            },
            LogEntry {
                index,
                bytes: bytes.clone(),
            },
        ];
        self.log.append(PARTITION, entries, Box::new(drop));
        let entry = self.log.cached_entry(PARTITION, index)?;
        assert!(entry.origin(0, &records[0].1).is_none());
        let origins = records.iter().zip(bytes.chunks(PAYLOAD_BYTES + 1));
        // Omit the first record's location in the Raft log, so that its payload is stored in the block itself.
        let origins = origins
            .skip(1)
            .map(|((position, _), chunk)| entry.origin(*position, &chunk[1..]).unwrap())
            .collect();
        self.blocks.put_with_origins(id(block), records, origins);
        Some(index)
    }

    /// Appends and syncs a block, then purges the earlier log entries. Returns whether the block is durable.
    fn store(&self, block: u64, other_bytes: usize) -> bool {
        let Some(index) = self.append(block, other_bytes) else {
            return false;
        };
        let is_durable = self.log.work() && self.blocks.sync_all().is_ok();
        self.log.purge_through(PARTITION, index - 1);
        is_durable
    }

    fn assert_readable(&self, blocks: impl IntoIterator<Item = u64>) {
        for block in blocks {
            assert_eq!(*self.blocks.read_block(id(block)).unwrap(), records(block));
        }
    }
}

#[test]
fn linked_payloads_stay_readable_after_the_raft_log_is_purged() {
    for is_encrypted in [false, true] {
        let (dir, disk) = (tempfile::tempdir().unwrap(), FaultDisk::new(0));
        let stores = Stores::open(dir.path(), &disk, is_encrypted, NEVER_COMPACT);
        assert!((0..100).all(|block| stores.store(block, 10)));
        assert!(stores.blocks.stats().written_bytes.load(Relaxed) < 100 * 2 * PAYLOAD_BYTES as u64);
        assert!(!dir.path().join("log/0000000000000001.raftlog").exists());
        stores.assert_readable(0..100);
        drop(stores);
        let stores = Stores::open(dir.path(), &disk, is_encrypted, NEVER_COMPACT);
        assert!((100..140).all(|block| stores.store(block, 10)));
        stores.assert_readable(0..140);

        let first = &linked_files(dir.path())[0];
        assert_eq!(
            std::fs::read(first)
                .unwrap()
                .windows(6)
                .any(|text| text == b"secret"),
            !is_encrypted
        );
        flip_bit(first, 8 * 5_000).unwrap();
        assert!(matches!(
            stores.blocks.read_block(id(0)),
            Err(BlockError::Corrupt { .. })
        ));
        stores.assert_readable(1..140);

        (0..140).for_each(|block| stores.blocks.drop_block(id(block)));
        stores.blocks.sync_all().unwrap();
        assert!(linked_files(dir.path()).is_empty());
    }
}

#[test]
fn unsynced_or_sparse_payloads_are_copied_instead_of_linked() {
    let (dir, disk) = (tempfile::tempdir().unwrap(), FaultDisk::new(0));
    let stores = Stores::open(dir.path(), &disk, false, NEVER_COMPACT);
    stores.append(0, 10);
    stores.blocks.sync_all().unwrap();
    assert!((1..20).all(|block| stores.store(block, 20_000)));
    assert!(linked_files(dir.path()).is_empty());
    stores.assert_readable(0..20);
}

#[test]
fn sparse_linked_log_files_are_deleted_by_compaction() {
    let (dir, disk) = (tempfile::tempdir().unwrap(), FaultDisk::new(0));
    let stores = Stores::open(dir.path(), &disk, false, NEVER_COMPACT);
    assert!((0..40).all(|block| stores.store(block, 10)));
    drop(stores);
    // Blocks 4 to 7 fill the second log file.
    let live = [4, 5, 6, 7, 20, 30];
    for _ in 0..2 {
        let stores = Stores::open(dir.path(), &disk, false, Duration::ZERO);
        stores.blocks.retain(PARTITION, &live.map(id).into());
        stores.blocks.sync_all().unwrap();
        assert_eq!(linked_files(dir.path()).len(), 1);
        stores.assert_readable(live);
    }
}

#[test]
fn full_disk_compacts_hard_linked_files_after_raft_log_deletes_them() {
    let (dir, disk) = (tempfile::tempdir().unwrap(), FaultDisk::new(0));
    let stores = Stores::open(dir.path(), &disk, false, NEVER_COMPACT);
    // Three log files, which is below the purge threshold.
    assert!((0..12).all(|block| stores.store(block, 10)));
    for block in [0, 4, 8] {
        stores.blocks.drop_block(id(block));
    }
    let compact = || {
        let (pressure, bytes) = (Pressure::Full, 60_000);
        stores.blocks.set_headroom(Headroom { pressure, bytes });
        stores.blocks.detect_files_deleted_by_log();
        while stores.blocks.work() {}
        linked_files(dir.path()).len()
    };
    assert_eq!(compact(), 3);
    stores.log.shrink();
    stores.log.work();
    assert_eq!((stores.log.file_count(), compact()), (1, 0));
    stores.assert_readable((0..12).filter(|block| block % 4 != 0));
}

#[test]
fn synced_blocks_survive_power_cuts() {
    for seed in seeds(24) {
        let (dir, disk) = (tempfile::tempdir().unwrap(), FaultDisk::new(seed));
        let (mut durable, mut next) = (Vec::new(), 0);
        for iteration in 0..5 {
            let compaction_delay = if iteration == 2 {
                Duration::ZERO
            } else {
                NEVER_COMPACT
            };
            let stores = Stores::open(dir.path(), &disk, seed % 2 == 0, compaction_delay);
            durable.retain(|block| iteration != 2 || block % 2 == 0);
            stores
                .blocks
                .retain(PARTITION, &durable.iter().copied().map(id).collect());
            stores.assert_readable(durable.clone());
            disk.arm(Fault::PowerCut, 20 + (seed * 7 + iteration * 31) % 90);
            while stores.store(next, 10) {
                durable.push(next);
                next += 1;
            }
            next += 1;
            disk.ignore_writes();
            drop(stores);
            disk.restore().unwrap();
        }
        assert!(!linked_files(dir.path()).is_empty(), "seed {seed}");
    }
}
