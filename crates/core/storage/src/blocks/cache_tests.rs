//! Tests of the block store's disk I/O and its use of the page cache.

use std::collections::HashSet;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread::ThreadId;

use super::tests::{id, options, records};
use super::*;
use crate::disk::DiskFile;

const PARTITION: PartitionId = PartitionId(1);

/// Counters and hooks for an instrumented real disk.
#[derive(Default)]
struct DiskMonitor {
    reads: AtomicU64,
    readers: Mutex<HashSet<ThreadId>>,
    /// The sequence number of a read that should fail.
    failing_read: Option<u64>,
    uncached: AtomicU64,
    is_slow: AtomicBool,
    /// Called before each write.
    before_write: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

struct Monitored<T>(T, Arc<DiskMonitor>);

impl Disk for Monitored<RealDisk> {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(Monitored(self.0.create(path)?, self.1.clone())))
    }

    fn open(&self, path: &Path, writable: bool) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(Monitored(
            self.0.open(path, writable)?,
            self.1.clone(),
        )))
    }

    fn open_direct(&self, _: &Path) -> io::Result<Arc<dyn DiskFile>> {
        unreachable!("blocks are written through the cache")
    }

    fn delete(&self, path: &Path) -> io::Result<()> {
        self.0.delete(path)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealDisk.link(from, to)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(from, to)
    }
}

impl DiskFile for Monitored<Arc<dyn DiskFile>> {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let reader = std::thread::current().id();
        self.1.readers.lock().unwrap().insert(reader);
        if Some(self.1.reads.fetch_add(1, SeqCst)) == self.1.failing_read {
            return Err(io::Error::other("a bad sector"));
        }
        if self.1.is_slow.load(SeqCst) {
            // Gives other threads time to request the same block. Nothing signals that they are waiting.
            std::thread::sleep(Duration::from_millis(100));
        }
        self.0.read_at(buf, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        if let Some(before_write) = self.1.before_write.get() {
            before_write();
        }
        self.0.write_at(bytes, offset)
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.0.truncate(len)
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<()> {
        self.0.allocate(offset, len)
    }

    fn size(&self) -> io::Result<u64> {
        self.0.size()
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }

    fn drop_page_cache(&self) {
        self.1.uncached.fetch_add(1, SeqCst);
        self.0.drop_page_cache();
    }
}

/// A store whose first block is on disk but not in memory.
struct Harness {
    store: BlockStore,
    watch: Arc<DiskMonitor>,
    blocks: u64,
    _dir: tempfile::TempDir,
}

impl Harness {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let watch = Arc::new(DiskMonitor::default());
        let options = BlockOptions {
            disk: Arc::new(Monitored(RealDisk, watch.clone())),
            ..options()
        };
        let mut harness = Self {
            store: BlockStore::open(dir.path(), options).unwrap(),
            watch,
            blocks: 0,
            _dir: dir,
        };
        while harness.blocks == 0 || harness.store.resident_block(id(PARTITION, 0)).is_some() {
            harness.write();
        }
        harness
    }

    /// Writes and syncs a block that fills a quarter of a segment. Returns true if it stayed in the page cache.
    fn write(&mut self) -> bool {
        let (first, before) = (100 * self.blocks, self.watch.uncached.load(SeqCst));
        self.blocks += 1;
        self.store.put(id(PARTITION, first), records(first, 1_600));
        self.store.sync_all().unwrap();
        self.watch.uncached.load(SeqCst) == before
    }

    fn read_first(&self) {
        let read = self.store.read_block(id(PARTITION, 0)).unwrap();
        assert_eq!(*read, records(0, 1_600));
    }
}

#[test]
fn disk_read_keeps_next_eight_written_segments_in_page_cache() {
    let mut harness = Harness::new();
    for _ in 0..2 {
        assert!(!harness.write());
        harness.read_first();
        let cached = (0..100).take_while(|_| harness.write()).count();
        assert_eq!(cached, 8 * 4);
    }
}

#[test]
fn reads_from_memory_do_not_enable_the_page_cache() {
    let mut harness = Harness::new();
    let newest = id(PARTITION, 100 * (harness.blocks - 1));
    harness.store.read_block(newest).unwrap();
    assert!(!harness.write());
}

#[test]
fn concurrent_readers_of_a_block_share_one_disk_read() {
    let harness = Harness::new();
    harness.watch.is_slow.store(true, SeqCst);
    std::thread::scope(|threads| {
        for _ in 0..8 {
            threads.spawn(|| harness.read_first());
        }
    });
    assert_eq!(harness.watch.reads.load(SeqCst), 1);
}

/// Syncs the blocks at positions 0 and 100. During the `n`th disk write, puts another block at position `first(n)`.
/// Returns the blocks found after a restart.
fn sync_with_concurrent_puts(first: fn(u64) -> Option<u64>) -> Vec<BlockId> {
    // Makes a block larger than half a segment, so that each block needs its own disk write.
    const RECORD_BYTES: usize = 4_000;
    let dir = tempfile::tempdir().unwrap();
    let watch = Arc::new(DiskMonitor::default());
    let watched = BlockOptions {
        disk: Arc::new(Monitored(RealDisk, watch.clone())),
        unwritten_bytes: 64 << 20,
        work: WorkMode::Manual,
        ..options()
    };
    let store = Arc::new(BlockStore::open(dir.path(), watched).unwrap());
    let put =
        |store: &BlockStore, first| store.put(id(PARTITION, first), records(first, RECORD_BYTES));
    put(&store, 0);
    put(&store, 100);
    let (beside, writes) = (Arc::downgrade(&store), AtomicU64::new(0));
    watch.before_write.get_or_init(|| {
        Box::new(move || {
            if let Some(first) = first(writes.fetch_add(1, SeqCst)) {
                put(&beside.upgrade().unwrap(), first);
            }
        })
    });
    store.sync_partition(PARTITION).unwrap();
    drop(store);
    BlockStore::open(dir.path(), options())
        .unwrap()
        .ids(PARTITION)
}

#[test]
fn sync_completes_despite_continuous_puts() {
    let found = sync_with_concurrent_puts(|write| (write < 50).then_some(200 + 100 * write));
    assert_eq!(found, [id(PARTITION, 0), id(PARTITION, 100)]);
}

#[test]
fn sync_includes_a_block_replaced_during_the_sync() {
    let found = sync_with_concurrent_puts(|write| (write == 0).then_some(100));
    assert_eq!(found, [id(PARTITION, 0), id(PARTITION, 100)]);
}

#[test]
fn writer_syncs_less_often_when_it_is_behind() {
    const MIB: usize = 1 << 20;
    // With the 4 MiB limit on unwritten bytes, the writer lags until four blocks remain. It syncs after 8, 16 and 20
    // blocks, and then after each block.
    for (budget, syncs) in [(64 * MIB, 24), (4 * MIB, 3 + 4)] {
        let dir = tempfile::tempdir().unwrap();
        let options = BlockOptions {
            unwritten_bytes: budget,
            work: WorkMode::Manual,
            ..BlockOptions::default()
        };
        let store = BlockStore::open(dir.path(), options).unwrap();
        for first in 0..24 {
            store.put(id(PARTITION, first), vec![(first, vec![0; MIB].into())]);
        }
        store.sync_all().unwrap();
        assert_eq!(store.stats().syncs.load(SeqCst), syncs, "{budget}");
    }
}

/// Opens a store in which a record log with more than two blocks has a backlog.
fn open_with_low_backlog_threshold(dir: &Path) -> BlockStore {
    let options = BlockOptions {
        backlog_threshold_blocks: 2,
        unwritten_bytes: 64 << 20,
        work: WorkMode::Manual,
        ..options()
    };
    BlockStore::open(dir, options).unwrap()
}

/// Puts a block that fills a quarter of a segment, and runs the writer. Returns the number of blocks written.
fn put_and_count_writes(store: &BlockStore, id: BlockId) -> u64 {
    let before = store.stats().written_blocks.load(SeqCst);
    store.put(id, records(id.first, 1_600));
    while store.work() {}
    store.stats().written_blocks.load(SeqCst) - before
}

#[test]
fn block_is_written_immediately_only_if_its_log_has_a_backlog() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_with_low_backlog_threshold(dir.path());
    let ids = [0, 100, 200, 300].map(|first| id(PARTITION, first));
    assert_eq!(ids.map(|id| put_and_count_writes(&store, id)), [0, 0, 1, 1]);
    assert_eq!(
        put_and_count_writes(&store, BlockId { log: 5, ..ids[3] }),
        0
    );
    assert_eq!(put_and_count_writes(&store, id(PartitionId(2), 300)), 0);
    for consumed in &ids[..3] {
        store.drop_block(*consumed);
    }
    assert_eq!(put_and_count_writes(&store, id(PARTITION, 400)), 0);
}

#[test]
fn dropped_or_replaced_backlog_block_does_not_stall_the_writer() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_with_low_backlog_threshold(dir.path());
    for first in [0, 100, 200, 300] {
        store.put(id(PARTITION, first), records(first, 1));
    }
    store.drop_block(id(PARTITION, 200));
    assert_eq!(put_and_count_writes(&store, id(PARTITION, 300)), 1);
    let read = store.read_block(id(PARTITION, 300)).unwrap();
    assert_eq!(*read, records(300, 1_600));
}

#[test]
fn read_enables_caching_of_next_eight_segments_of_backlog_blocks() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_with_low_backlog_threshold(dir.path());
    let mut ids = (0..100).map(|n| id(PARTITION, 100 * n));
    for id in ids.by_ref().take(2) {
        put_and_count_writes(&store, id);
    }
    let is_cached = |id: &BlockId| {
        put_and_count_writes(&store, *id);
        // Uses the index directly, because the store's API would count as a read and so enable caching.
        store.shared.index().resident_records(*id).is_some()
    };
    assert!(!is_cached(&ids.next().unwrap()));
    assert_eq!(store.stats().cached_bytes.load(SeqCst), 0);
    // Block 0 is in memory, and block 200 is on disk. Reading either one enables caching.
    for first in [0, 200] {
        let read = store.read_block(id(PARTITION, first)).unwrap();
        assert_eq!(*read, records(first, 1_600));
        assert_eq!(ids.by_ref().take_while(is_cached).count(), 8 * 4);
    }
}

/// Opens a directory with three single-block segments per scanner thread.
fn open_backlog(watch: &Arc<DiskMonitor>, work: WorkMode) -> io::Result<()> {
    let dir = tempfile::tempdir().unwrap();
    let firsts = || (0..3 * scan::SCAN_THREADS_MAX as u64).map(|n| 100 * n);
    let store = BlockStore::open(dir.path(), options()).unwrap();
    for first in firsts() {
        store.put(id(PARTITION, first), records(first, 7_000));
        store.sync_all().unwrap();
    }
    drop(store);
    let options = BlockOptions {
        disk: Arc::new(Monitored(RealDisk, watch.clone())),
        work,
        ..options()
    };
    let found = BlockStore::open(dir.path(), options)?.ids(PARTITION);
    assert!(found.iter().map(|id| id.first).eq(firsts()));
    Ok(())
}

#[test]
fn startup_scan_is_parallel_except_in_manual_mode() {
    for (work, threads) in [
        (WorkMode::OnThreads, scan::SCAN_THREADS_MAX),
        (WorkMode::Manual, 1),
    ] {
        let watch = Arc::default();
        open_backlog(&watch, work).unwrap();
        assert_eq!(watch.readers.lock().unwrap().len(), threads);
    }
}

#[test]
fn open_fails_if_a_scanner_gets_a_read_error() {
    let watch = DiskMonitor {
        failing_read: Some(20),
        ..DiskMonitor::default()
    };
    let error = open_backlog(&watch.into(), WorkMode::OnThreads).unwrap_err();
    assert_eq!(error.to_string(), "a bad sector");
}
