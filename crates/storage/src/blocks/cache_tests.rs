//! What the block store asks of the disk and of its page cache.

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
