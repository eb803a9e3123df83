//! Verifies every block of a directory offline, without writing anything. Used by `levada doctor` on a directory that
//! is not in use.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use levada_descriptors::Budget;

use super::index::Lookup;
use super::linked::EntryCache;
use super::open_files::OpenFiles;
use super::{BlockId, scan};
use crate::WorkMode;
use crate::cipher::Cipher;
use crate::disk::RealDisk;

/// The result of verifying a directory of blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VerifiedBlocks {
    /// Blocks that passed verification.
    pub intact: BTreeSet<BlockId>,
    /// Blocks that failed verification, each with the reason.
    pub damaged: Vec<(BlockId, String)>,
}

/// Reads and verifies all blocks of a directory. Blocks the thread until every file has been read.
pub fn verify(dir: &Path, cipher: Option<&Cipher>) -> io::Result<VerifiedBlocks> {
    let open_files = OpenFiles::new(Arc::new(RealDisk), Budget::current().cached_files);
    let (mut index, _) = scan::scan(dir, &open_files, cipher, WorkMode::OnThreads)?;
    let mut verified = VerifiedBlocks::default();
    let ids: Vec<BlockId> = index
        .partitions()
        .into_iter()
        .flat_map(|partition| index.ids(partition))
        .collect();
    let cache = EntryCache::default();
    for id in ids {
        let Lookup::OnDisk { location, .. } = index.find(id) else {
            continue;
        };
        match scan::read_block(id, &location, cipher, &cache) {
            Ok(_) => {
                verified.intact.insert(id);
            }
            Err(error) if error.is_out_of_descriptors() => return Err(io::Error::other(error)),
            Err(error) => verified.damaged.push((id, error.to_string())),
        }
    }
    Ok(verified)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use levada_types::PartitionId;

    use super::*;
    use crate::{BlockOptions, BlockStore};

    #[test]
    fn flipped_bit_damages_only_its_own_block() {
        let dir = tempfile::tempdir().unwrap();
        let store = BlockStore::open(dir.path(), BlockOptions::default()).unwrap();
        let id = |first| BlockId {
            partition: PartitionId(1),
            log: 7,
            first,
        };
        for first in [1, 2] {
            store.put(id(first), vec![(first, Bytes::from_static(b"a message"))]);
        }
        store.sync_all().unwrap();
        drop(store);
        assert_eq!(verify(dir.path(), None).unwrap().intact.len(), 2);
        let file = std::fs::read_dir(dir.path())
            .unwrap()
            .next()
            .unwrap()
            .unwrap();
        let mut bytes = std::fs::read(file.path()).unwrap();
        let at = bytes.windows(9).rposition(|w| w == b"a message").unwrap();
        bytes[at] ^= 1;
        std::fs::write(file.path(), bytes).unwrap();
        let verified = verify(dir.path(), None).unwrap();
        assert_eq!((verified.intact.len(), verified.damaged.len()), (1, 1));
    }
}
