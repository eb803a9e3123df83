//! What the block store asks of the disk and of its page cache.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

use super::tests::{id, options, records};
use super::*;
use crate::disk::DiskFile;

const PARTITION: PartitionId = PartitionId(1);

/// The real disk, watched.
#[derive(Default)]
struct Watch {
    reads: AtomicU64,
    uncached: AtomicU64,
    is_slow: AtomicBool,
    /// Called before each write.
    meanwhile: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

struct Watched<T>(T, Arc<Watch>);

impl Disk for Watched<RealDisk> {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(Watched(self.0.create(path)?, self.1.clone())))
    }

    fn open(&self, _: &Path, _: bool) -> io::Result<Arc<dyn DiskFile>> {
        unreachable!("the directory is new")
    }

    fn open_direct(&self, _: &Path) -> io::Result<Arc<dyn DiskFile>> {
        unreachable!("blocks are written through the cache")
    }

    fn delete(&self, path: &Path) -> io::Result<()> {
        self.0.delete(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(from, to)
    }
}

impl DiskFile for Watched<Arc<dyn DiskFile>> {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.1.reads.fetch_add(1, SeqCst);
        if self.1.is_slow.load(SeqCst) {
            // Time for others to ask for the same. Nothing announces that they wait.
            std::thread::sleep(Duration::from_millis(100));
        }
        self.0.read_at(buf, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        if let Some(meanwhile) = self.1.meanwhile.get() {
            meanwhile();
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

    fn uncache(&self) {
        self.1.uncached.fetch_add(1, SeqCst);
        self.0.uncache();
    }
}

/// A store whose first block is on the disk only.
struct Rig {
    store: BlockStore,
    watch: Arc<Watch>,
    blocks: u64,
    _dir: tempfile::TempDir,
}

impl Rig {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let watch = Arc::new(Watch::default());
        let options = BlockOptions {
            disk: Arc::new(Watched(RealDisk, watch.clone())),
            ..options()
        };
        let mut rig = Self {
            store: BlockStore::open(dir.path(), options).unwrap(),
            watch,
            blocks: 0,
            _dir: dir,
        };
        while rig.blocks == 0 || rig.store.resident_block(id(PARTITION, 0)).is_some() {
            rig.write();
        }
        rig
    }

    /// Writes and syncs a quarter of a segment. True if it stays in the page cache.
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
fn blocks_stay_in_the_page_cache_for_eight_segments_after_a_read_of_the_disk() {
    let mut rig = Rig::new();
    for _ in 0..2 {
        assert!(!rig.write());
        rig.read_first();
        let cached = (0..100).take_while(|_| rig.write()).count();
        assert_eq!(cached, 8 * 4);
    }
}

#[test]
fn a_consumer_that_keeps_up_needs_no_page_cache() {
    let mut rig = Rig::new();
    let newest = id(PARTITION, 100 * (rig.blocks - 1));
    rig.store.read_block(newest).unwrap();
    assert!(!rig.write());
}

#[test]
fn those_who_want_a_block_at_once_share_one_read() {
    let rig = Rig::new();
    rig.watch.is_slow.store(true, SeqCst);
    std::thread::scope(|threads| {
        for _ in 0..8 {
            threads.spawn(|| rig.read_first());
        }
    });
    assert_eq!(rig.watch.reads.load(SeqCst), 1);
}

/// Syncs the blocks at 0 and 100, and during the `n`th write puts the one at `first(n)`. Returns the blocks that a restart finds.
fn synced_beside_puts(first: fn(u64) -> Option<u64>) -> Vec<BlockId> {
    // More than half a segment, so that each is written alone.
    const RECORD_BYTES: usize = 4_000;
    let dir = tempfile::tempdir().unwrap();
    let watch = Arc::new(Watch::default());
    let watched = BlockOptions {
        disk: Arc::new(Watched(RealDisk, watch.clone())),
        unwritten_bytes: 64 << 20,
        work: Work::OnCall,
        ..options()
    };
    let store = Arc::new(BlockStore::open(dir.path(), watched).unwrap());
    let put =
        |store: &BlockStore, first| store.put(id(PARTITION, first), records(first, RECORD_BYTES));
    put(&store, 0);
    put(&store, 100);
    let (beside, writes) = (Arc::downgrade(&store), AtomicU64::new(0));
    watch.meanwhile.get_or_init(|| {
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
fn a_sync_ends_although_blocks_come_as_fast_as_they_are_written() {
    let found = synced_beside_puts(|write| (write < 50).then_some(200 + 100 * write));
    assert_eq!(found, [id(PARTITION, 0), id(PARTITION, 100)]);
}

#[test]
fn a_sync_writes_what_has_replaced_one_of_its_blocks() {
    let found = synced_beside_puts(|write| (write == 0).then_some(100));
    assert_eq!(found, [id(PARTITION, 0), id(PARTITION, 100)]);
}

#[test]
fn syncs_are_small_unless_the_writer_is_behind() {
    const MIB: usize = 1 << 20;
    // With the small budget it is behind until four blocks are left: it syncs after 8, 16 and 20 blocks, and then after each.
    for (budget, syncs) in [(64 * MIB, 24), (4 * MIB, 3 + 4)] {
        let dir = tempfile::tempdir().unwrap();
        let options = BlockOptions {
            unwritten_bytes: budget,
            work: Work::OnCall,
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
