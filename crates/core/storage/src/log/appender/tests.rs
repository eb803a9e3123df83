//! Tests of the appender, on the real disk and on a file that enforces sector alignment.

use std::sync::Mutex;

use proptest::prelude::*;

use super::*;
use crate::disk::RealDisk;

/// The filler byte that simulates the old contents of a recycled file.
const STALE_BYTE: u8 = 0xEE;

/// A file that rejects unaligned writes, like direct I/O, and records the lengths of the accepted writes.
struct StrictFile {
    file: Arc<dyn DiskFile>,
    sector: usize,
    write_lengths: Mutex<Vec<usize>>,
}

impl DiskFile for StrictFile {
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let is_aligned = [bytes.len(), offset as usize].map(|n| n % self.sector) == [0, 0];
        if !is_aligned || !bytes.as_ptr().addr().is_multiple_of(PAGE_BYTES) {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        self.write_lengths.lock().unwrap().push(bytes.len());
        self.file.write_at(bytes, offset)
    }

    fn read_at(&self, _: &mut [u8], _: u64) -> io::Result<usize> {
        unreachable!("a direct file is only written")
    }

    fn truncate(&self, _: u64) -> io::Result<()> {
        unreachable!("a direct file is only written")
    }

    fn allocate(&self, _: u64, _: u64) -> io::Result<()> {
        unreachable!("a direct file is only written")
    }

    fn size(&self) -> io::Result<u64> {
        unreachable!("a direct file is only written")
    }

    fn sync(&self) -> io::Result<()> {
        unreachable!("a direct file is only written")
    }
}

/// A file on the real disk, and its expected contents.
struct Harness {
    dir: tempfile::TempDir,
    appender: Appender,
    written: Vec<u8>,
    size: usize,
}

impl Harness {
    fn new(stale_bytes: usize) -> Self {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("file"), vec![STALE_BYTE; stale_bytes]).unwrap();
        Self {
            appender: Self::open(dir.path()),
            dir,
            written: Vec::new(),
            size: stale_bytes,
        }
    }

    fn open(dir: &Path) -> Appender {
        let path = dir.join("file");
        Appender::new(&RealDisk, &path, RealDisk.open(&path, true).unwrap())
    }

    fn with_sectors(&mut self, sector: usize) -> Arc<StrictFile> {
        let strict = Arc::new(StrictFile {
            file: self.appender.file.clone(),
            sector,
            write_lengths: Mutex::default(),
        });
        self.appender.direct = Some(strict.clone());
        strict
    }

    fn append(&mut self, len: usize) {
        let at = self.written.len();
        // Never zero or `STALE_BYTE`, and with a period that does not divide the page size.
        self.written
            .extend((at..at + len).map(|n| (n % 199 + 1) as u8));
        let bytes = &self.written[at..];
        self.appender.write_at(bytes, at as u64).unwrap();
        self.size = self.size.max(at + len);
        self.assert_contents();
    }

    fn allocate(&mut self, len: usize) {
        let allocated = self.appender.allocate(self.size as u64, len as u64);
        allocated.unwrap();
        // Not every file system supports preallocation.
        self.size = self.appender.file.size().unwrap() as usize;
    }

    /// Verifies the file. Reading it also loads the next page to be written into the page cache.
    fn assert_contents(&self) {
        let found = std::fs::read(self.dir.path().join("file")).unwrap();
        assert_eq!(found.len(), self.size);
        let (valid, behind) = found.split_at(self.written.len());
        assert!(valid == self.written, "the content differs");
        assert!(behind.iter().all(|byte| [0, STALE_BYTE].contains(byte)));
    }
}

#[derive(Clone, Debug)]
enum FileOperation {
    Append(usize),
    Truncate(prop::sample::Index),
    Allocate(usize),
    Reopen,
}

fn operation() -> impl Strategy<Value = FileOperation> {
    prop_oneof![
        4 => (0..3 * PAGE_BYTES).prop_map(FileOperation::Append),
        2 => (1..4_usize).prop_map(|pages| FileOperation::Append(pages * PAGE_BYTES)),
        1 => any::<prop::sample::Index>().prop_map(FileOperation::Truncate),
        2 => (1..8 * PAGE_BYTES).prop_map(FileOperation::Allocate),
        1 => Just(FileOperation::Reopen),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64,
        rng_seed: prop::test_runner::RngSeed::Fixed(47),
        ..ProptestConfig::default()
    })]

    #[test]
    fn file_matches_writes_after_random_operations(
        stale_bytes in 0..12 * PAGE_BYTES,
        steps in prop::collection::vec(operation(), 1..20),
    ) {
        let mut harness = Harness::new(stale_bytes);
        for operation in steps {
            match operation {
                FileOperation::Append(len) => harness.append(len),
                FileOperation::Truncate(at) => {
                    harness.size = at.index(harness.written.len() + 1);
                    harness.written.truncate(harness.size);
                    harness.appender.truncate(harness.size as u64).unwrap();
                }
                FileOperation::Allocate(len) => harness.allocate(len),
                FileOperation::Reopen => harness.appender = Harness::open(harness.dir.path()),
            }
        }
    }
}

#[test]
fn direct_writes_are_page_aligned_and_bounded() {
    let mut harness = Harness::new(2 * PAGE_BYTES);
    let disk = harness.with_sectors(PAGE_BYTES);
    for len in [100, PAGE_BYTES, WRITE_BYTES_MAX + PAGE_BYTES] {
        harness.append(len);
    }
    let taken = [PAGE_BYTES, 2 * PAGE_BYTES, WRITE_BYTES_MAX, PAGE_BYTES];
    assert_eq!(*disk.write_lengths.lock().unwrap(), taken);
}

#[test]
#[cfg(target_os = "linux")]
fn small_writes_zero_ahead_up_to_the_end_of_the_file() {
    let mut harness = Harness::new(0);
    let disk = harness.with_sectors(PAGE_BYTES);
    harness.allocate(ZERO_AHEAD_BYTES + 5 * PAGE_BYTES + 10);
    for len in [PAGE_BYTES, PAGE_BYTES, ZERO_AHEAD_BYTES, PAGE_BYTES, 1] {
        harness.append(len);
    }
    let ahead = ZERO_AHEAD_BYTES / PAGE_BYTES;
    let pages = [1 + ahead, 1, ahead, 3, 1];
    assert_eq!(
        *disk.write_lengths.lock().unwrap(),
        pages.map(|n| n * PAGE_BYTES)
    );
}

#[test]
fn larger_sector_size_falls_back_to_buffered_writes() {
    let mut harness = Harness::new(16 * PAGE_BYTES);
    let disk = harness.with_sectors(4 * PAGE_BYTES);
    for len in [4 * PAGE_BYTES - 10, 100, 4 * PAGE_BYTES] {
        harness.append(len);
    }
    assert_eq!(*disk.write_lengths.lock().unwrap(), [4 * PAGE_BYTES]);
    assert!(harness.appender.direct.is_none());
}
