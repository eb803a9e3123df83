//! Verifies the blocks of a running store by reading them from the disk (ADR 85).
//!
//! A scrub neither uses nor fills the store's cache. It evicts each whole file from the page cache before and after
//! reading it. Evicting only each block's range would discard the kernel's read-ahead, and would not evict large folios
//! (multi-page cache entries).

use std::io;
use std::path::{Path, PathBuf};

use super::linked::EntryCache;
use super::segment::BlockLocation;
use super::{BlockError, BlockId, BlockStore, scan};

/// The state of one scrub, which is a sequence of [`BlockStore::verify_block`] calls.
#[derive(Default)]
pub struct ScrubReader {
    /// The files being read: at most one segment and one linked file. They were evicted from the page cache first, so
    /// reads reflect the disk.
    files: Vec<PathBuf>,
    decrypted: EntryCache,
}

impl BlockStore {
    /// Reads a block's header and payload from the disk, and checks them. Succeeds for a block that is not written yet.
    /// Blocks the thread.
    pub fn verify_block(&self, id: BlockId, reader: &mut ScrubReader) -> Result<(), BlockError> {
        let current_location = || self.shared.index().current_location(id);
        let Some(location) = current_location() else {
            return match self.contains(id) {
                true => Ok(()),
                false => Err(BlockError::Missing(id)),
            };
        };
        let result = self.switch_scrub_files(&location, reader).and_then(|()| {
            let cipher = self.shared.options.cipher.as_deref();
            scan::read_block(id, &location, cipher, &reader.decrypted)
        });
        // The block may have been dropped or rewritten during the read, and its old file deleted.
        let is_current = || current_location().is_some_and(|now| now.header == location.header);
        match result {
            Err(error) if is_current() => Err(error),
            _ => Ok(()),
        }
    }

    /// Ends a scrub, and evicts its files from the page cache. Blocks the thread.
    pub fn finish_scrub(&self, reader: ScrubReader) {
        for path in reader.files {
            // A failure only wastes page cache.
            let _ = self.evict_from_page_cache(&path);
        }
    }

    fn switch_scrub_files(
        &self,
        location: &BlockLocation,
        reader: &mut ScrubReader,
    ) -> Result<(), BlockError> {
        let linked = location.linked.as_ref().map(|(_, file)| &file.path);
        let paths: Vec<_> = std::iter::once(&location.file.path).chain(linked).collect();
        let left = reader.files.extract_if(.., |path| !paths.contains(&&*path));
        self.finish_scrub(ScrubReader {
            files: left.collect(),
            ..ScrubReader::default()
        });
        for path in paths {
            if reader.files.contains(path) {
                continue;
            }
            let (id, path) = (location.header.id, path.clone());
            match self.evict_from_page_cache(&path) {
                Ok(()) => reader.files.push(path),
                // A deleted file stays readable through an open handle, but would be missing after a restart, so report
                // corruption.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    let reason = "the file does not exist".to_owned();
                    return Err(BlockError::Corrupt { id, path, reason });
                }
                Err(source) => return Err(BlockError::Io { id, path, source }),
            }
            reader.decrypted = EntryCache::default();
        }
        Ok(())
    }

    fn evict_from_page_cache(&self, path: &Path) -> io::Result<()> {
        self.shared
            .options
            .disk
            .open(path, false)?
            .drop_page_cache();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use bytes::Bytes;
    use levada_types::PartitionId;

    use super::*;
    use crate::BlockOptions;
    use crate::fault::{FaultDisk, flip_bit};

    const ID: BlockId = BlockId {
        partition: PartitionId(1),
        log: 7,
        first: 1,
    };

    fn put(store: &BlockStore) {
        store.put(ID, vec![(1, Bytes::from_static(b"a message"))]);
    }

    fn verify(store: &BlockStore) -> Result<(), BlockError> {
        store.verify_block(ID, &mut ScrubReader::default())
    }

    /// Returns a store with one written and cached block, and the block's file.
    fn store_with_written_block(dir: &Path, options: BlockOptions) -> (BlockStore, PathBuf) {
        let store = BlockStore::open(dir, options).unwrap();
        put(&store);
        store.sync_all().unwrap();
        verify(&store).unwrap();
        let file = fs::read_dir(dir).unwrap().next().unwrap().unwrap();
        (store, file.path())
    }

    #[test]
    fn scrub_detects_corruption_of_a_cached_block() {
        for byte in [20, 90] {
            let dir = tempfile::tempdir().unwrap();
            let (store, path) = store_with_written_block(dir.path(), BlockOptions::default());
            flip_bit(&path, byte * 8).unwrap();
            assert!(store.resident_block(ID).is_some());
            assert!(matches!(verify(&store), Err(BlockError::Corrupt { .. })));
            put(&store);
            store.sync_all().unwrap();
            verify(&store).unwrap();
        }
    }

    #[test]
    fn deleted_file_is_corruption_unless_block_is_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let (store, path) = store_with_written_block(dir.path(), BlockOptions::default());
        fs::remove_file(path).unwrap();
        assert!(matches!(verify(&store), Err(BlockError::Corrupt { .. })));
        let _pin = store.pin(&[ID]);
        store.drop_block(ID);
        assert!(matches!(verify(&store), Err(BlockError::Missing(_))));
    }

    #[test]
    fn io_error_is_not_reported_as_corruption() {
        let (dir, disk) = (tempfile::tempdir().unwrap(), FaultDisk::new(1));
        let options = BlockOptions {
            disk: disk.clone(),
            ..BlockOptions::default()
        };
        let (store, _) = store_with_written_block(dir.path(), options);
        disk.cut_power();
        assert!(matches!(verify(&store), Err(BlockError::Io { .. })));
        disk.resume();
        verify(&store).unwrap();
    }
}
