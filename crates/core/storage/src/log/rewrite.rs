//! Detects corruption in the newest file of raft-engine's rewrite queue.
//!
//! raft-engine copies old entries and votes into that queue and then deletes the originals. At startup it silently
//! truncates the newest file at the first invalid batch. It syncs several batches together, so the content alone cannot
//! distinguish a torn write from corruption. Each sync therefore also records the synced length in `rewrite.synced`,
//! before raft-engine can delete the originals.
//!
//! ```text
//! rewrite.synced    file number u64, length u64, CRC32; little endian, overwritten within one sector
//! ```
//!
//! The recorded length is a lower bound, so it stays valid even if an older release, which does not update it, uses the
//! directory.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use super::files::{self, Position};
use super::{LogOpenError, tail};
use crate::disk::{Disk, DiskFile, sync_dir};

const RECORD_FILE: &str = "rewrite.synced";
const RECORD_LEN: usize = 20;

impl Position {
    fn read(record: &dyn DiskFile) -> io::Result<Option<Self>> {
        let mut bytes = [0; RECORD_LEN];
        record.read_at(&mut bytes, 0)?;
        let (numbers, _) = bytes.as_chunks();
        let [file, len] = [numbers[0], numbers[1]].map(u64::from_le_bytes);
        Ok(tail::crc_matches(&bytes, 0).then_some(Self { file, len }))
    }

    fn write(self, record: &dyn DiskFile) -> io::Result<()> {
        let mut bytes = [self.file, self.len].map(u64::to_le_bytes).concat();
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
        record.write_at(&bytes, 0)?;
        record.sync()
    }
}

/// How much of the rewrite queue is known to be synced.
pub(super) struct SyncedLength {
    record: Arc<dyn DiskFile>,
    position: Mutex<Position>,
}

impl SyncedLength {
    /// Verifies the newest rewrite file in `dir`. Must be called before raft-engine opens the directory.
    pub(super) fn verify(dir: &Path, disk: &dyn Disk) -> Result<Self, LogOpenError> {
        let io = |source| LogOpenError::Io {
            path: dir.to_owned(),
            source,
        };
        if !dir.exists() {
            std::fs::create_dir(dir).map_err(io)?;
        }
        let record = disk.create(&dir.join(RECORD_FILE)).map_err(io)?;
        let stored = Position::read(&*record).map_err(io)?;
        let synced = stored.unwrap_or_default();
        let newest = files::list_with_suffix(dir, files::REWRITE_SUFFIX)
            .map_err(io)?
            .pop_last();
        if newest.as_ref().map_or(0, |(number, _)| *number) < synced.file {
            let reason = format!(
                "the file {:016}{} is missing",
                synced.file,
                files::REWRITE_SUFFIX
            );
            return Err(LogOpenError::Damaged {
                path: dir.to_owned(),
                reason,
            });
        }
        let mut position = synced;
        if let Some((file, path)) = newest {
            let end = tail::find_valid_end(&tail::read(disk, &path).map_err(io)?, file as u32);
            let (Ok(len) | Err(len)) = end;
            let valid = Position {
                file,
                len: len as u64,
            };
            // If `rewrite.synced` is missing, the only evidence of corruption is a valid batch after an invalid one.
            if valid < synced || (stored.is_none() && end.is_err()) {
                let reason = format!("synced data is corrupt or missing at byte {len}");
                return Err(LogOpenError::Damaged { path, reason });
            }
            truncate_torn_tail(disk, &path, valid.len).map_err(io)?;
            if valid.has_batches() {
                position = valid;
            }
        }
        if stored != Some(position) {
            position
                .write(&*record)
                .and_then(|()| sync_dir(dir))
                .map_err(io)?;
        }
        Ok(Self {
            record,
            position: Mutex::new(position),
        })
    }

    /// Records that the rewrite queue has been synced up to this position.
    pub(super) fn advance(&self, synced: Position) -> io::Result<()> {
        let mut position = self.position.lock().unwrap_or_else(PoisonError::into_inner);
        if synced > *position && synced.has_batches() {
            synced.write(&*self.record)?;
            *position = synced;
        }
        Ok(())
    }
}

/// Truncates the file to its valid bytes and syncs it. No entry is lost, because raft-engine still has the sources of
/// unsynced copies. Without this, raft-engine would accept a torn batch whose footer is intact.
fn truncate_torn_tail(disk: &dyn Disk, path: &Path, valid_len: u64) -> io::Result<()> {
    let file = disk.open(path, true)?;
    if file.size()? > valid_len {
        file.truncate(valid_len)?;
    }
    if valid_len == 0 {
        file.write_at(&tail::file_header(tail::VERSION_NUMBERED_CRC), 0)?;
    }
    file.sync()
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use levada_types::PartitionId;

    use super::super::tests::{P0, entry, options};
    use super::super::{LogOptions, LogStore, StateKey};
    use super::*;
    use crate::WorkMode;

    const IDLE_PARTITIONS: [PartitionId; 2] = [PartitionId(1), PartitionId(2)];

    /// A log whose rewrite file has a vote and an entry of each idle partition, in separate batches.
    fn log_with_rewrite_file() -> (tempfile::TempDir, PathBuf, Vec<u8>) {
        let dir = tempfile::tempdir().unwrap();
        let options = LogOptions {
            work: WorkMode::Manual,
            ..options()
        };
        let log = LogStore::open(dir.path(), options).unwrap();
        let mut indexes = 1..;
        for idle in IDLE_PARTITIONS {
            log.put_state(idle, StateKey::VOTE, "vote".into(), Box::new(drop));
            log.append(idle, vec![entry(1, 10)], Box::new(drop));
            for index in indexes.by_ref().take(12) {
                log.append(P0, vec![entry(index, 256 << 10)], Box::new(drop));
                log.purge_through(P0, index);
                log.work();
            }
        }
        drop(log);
        let (_, path) = files::list_with_suffix(dir.path(), files::REWRITE_SUFFIX)
            .unwrap()
            .pop_last()
            .unwrap();
        let bytes = std::fs::read(&path).unwrap();
        assert_eq!(bytes.windows(4).filter(|w| w == b"vote").count(), 2);
        (dir, path, bytes)
    }

    fn is_rejected(dir: &Path) -> bool {
        matches!(
            LogStore::open(dir, options()),
            Err(LogOpenError::Damaged { .. })
        )
    }

    fn assert_complete(dir: &Path) {
        let log = LogStore::open(dir, options()).unwrap();
        for idle in IDLE_PARTITIONS {
            assert_eq!(log.state(idle, StateKey::VOTE).unwrap(), "vote");
            assert_eq!(log.bounds(idle), Some((1, 1)));
        }
    }

    #[test]
    fn bit_flip_or_truncation_in_the_rewrite_file_is_detected() {
        let (dir, path, bytes) = log_with_rewrite_file();
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            std::fs::write(&path, flipped).unwrap();
            assert!(is_rejected(dir.path()), "bit {bit}");
        }
        for len in 0..bytes.len() {
            std::fs::write(&path, &bytes[..len]).unwrap();
            assert!(is_rejected(dir.path()), "length {len}");
        }
        std::fs::remove_file(&path).unwrap();
        assert!(is_rejected(dir.path()));
    }

    #[test]
    fn torn_batches_after_the_synced_length_are_dropped() {
        let (dir, path, bytes) = log_with_rewrite_file();
        let torn = [&bytes[..], &[0; 512], &bytes[tail::FILE_HEADER_LEN..]].concat();
        std::fs::write(&path, torn).unwrap();
        assert_complete(dir.path());
    }

    #[test]
    fn missing_synced_length_file_is_recreated_after_verification() {
        let (dir, path, bytes) = log_with_rewrite_file();
        std::fs::remove_file(dir.path().join(RECORD_FILE)).unwrap();
        crate::fault::flip_bit(&path, (tail::FILE_HEADER_LEN as u64 + 20) * 8).unwrap();
        assert!(is_rejected(dir.path()));
        std::fs::write(&path, &bytes).unwrap();
        assert_complete(dir.path());
        crate::fault::flip_bit(&path, bytes.len() as u64 * 8 - 1).unwrap();
        assert!(is_rejected(dir.path()));
    }
}
