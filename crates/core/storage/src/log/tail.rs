//! Distinguishes a torn tail from corruption, before raft-engine opens the files.
//!
//! raft-engine drops everything after the first unreadable batch of its last file. That is correct for a tail torn by
//! power loss, but wrong for a flipped bit in the middle of the file, because the batches after it were acknowledged.
//! The writer syncs every batch before it writes the next, so only the last batch can be torn. An unreadable batch
//! followed by an intact one in the same file is therefore corruption. raft-engine checks the other files itself.
//!
//! ```text
//! file    magic, version u64, alignment u64; then batches
//! batch   length u56, compression u8, footer offset u64; entries, CRC32; footer, CRC32 xor file number
//! ```
//!
//! Numbers of the file and the batch header are big endian, checksums little endian. A recycled file still
//! holds batches of its earlier use, which are recognized by the file number in the checksum.

use std::io;
use std::path::Path;

use super::LogOpenError;
use super::files::{self, Position};
use crate::disk::Disk;

const MAGIC: &[u8] = b"RAFT-LOG-FILE-HEADER-9986AB3E47F320B394C8E84916EB0ED5";
pub(super) const FILE_HEADER_LEN: usize = MAGIC.len() + 16;
const BATCH_HEADER_LEN: usize = 16;
const CRC_LEN: usize = 4;
/// The compression type of every batch, because compression is never enabled.
const UNCOMPRESSED: u8 = 0;
/// The raft-engine file format version in which each batch's checksum includes the file number.
pub(super) const VERSION_NUMBERED_CRC: u64 = 2;
/// The file format version without file numbers in its checksums. raft-engine uses it when it replaces a torn header.
const VERSION_PLAIN_CRC: u64 = 1;
const ZEROS: [u8; 4_096] = [0; 4_096];

/// Returns where the valid batches of the log in `dir` end. Fails if its last file is corrupt rather than just torn.
pub(super) fn check(dir: &Path, disk: &dyn Disk) -> Result<Position, LogOpenError> {
    let io = |source| LogOpenError::Io {
        path: dir.to_owned(),
        source,
    };
    let Some((number, path)) = files::list_append_files(dir).map_err(io)?.pop_last() else {
        return Ok(Position::default());
    };
    let bytes = read(disk, &path).map_err(io)?;
    match find_valid_end(&bytes, number as u32) {
        Ok(end) => {
            // Warn only if a batch header follows. Otherwise the rest of the file is preallocated or recycled space.
            if Batch::header_at(&bytes, end).is_some() {
                tracing::warn!(file = %path.display(), offset = end,
                    "truncating the log at an incomplete batch, unless it was synced; this is expected after a crash or power loss");
            }
            Ok(Position {
                file: number,
                len: end as u64,
            })
        }
        Err(at) => Err(LogOpenError::Damaged {
            path,
            reason: format!("corrupt data at byte {at}, followed by valid entries"),
        }),
    }
}

/// Returns the newest file of a closed log, and the length of its valid part, so that tests can inject faults into live
/// data.
#[cfg(feature = "fault")]
pub fn newest_file(dir: &Path) -> io::Result<Option<(std::path::PathBuf, usize)>> {
    let Some((number, path)) = files::list_append_files(dir)?.pop_last() else {
        return Ok(None);
    };
    let (Ok(end) | Err(end)) = find_valid_end(&std::fs::read(&path)?, number as u32);
    Ok(Some((path, end)))
}

/// The header of a file. It has no checksum, and the alignment, which the plain version lacks, is always 0.
pub(super) fn file_header(version: u64) -> Vec<u8> {
    let alignment: &[u8] = if version == VERSION_PLAIN_CRC {
        &[]
    } else {
        &[0; 8]
    };
    [MAGIC, &version.to_be_bytes(), alignment].concat()
}

pub(super) fn read(disk: &dyn Disk, path: &Path) -> io::Result<Vec<u8>> {
    let file = disk.open(path, false)?;
    let mut bytes = vec![0; usize::try_from(file.size()?).map_err(io::Error::other)?];
    let read = file.read_at(&mut bytes, 0)?;
    bytes.truncate(read);
    Ok(bytes)
}

/// Returns the offset of the first byte that is not part of an intact batch: as `Ok` for a torn tail, or as `Err` if an
/// intact batch follows, which means corruption.
pub(super) fn find_valid_end(bytes: &[u8], signature: u32) -> Result<usize, usize> {
    let mut at = 0;
    let (header, signature) = match file_header(VERSION_PLAIN_CRC) {
        plain if bytes.starts_with(&plain) => (plain, 0),
        _ => (file_header(VERSION_NUMBERED_CRC), signature),
    };
    if bytes.starts_with(&header) {
        at = header.len();
        while let Some(batch) = Batch::at(bytes, at, signature) {
            // Check the entries separately, because a torn write can leave the footer intact.
            if !batch.entries_intact(bytes) {
                break;
            }
            at = batch.end;
        }
    }
    if has_later_valid_batch(bytes, at + 1, signature) {
        Err(at)
    } else {
        Ok(at)
    }
}

/// Whether an intact batch starts at or after `at`.
fn has_later_valid_batch(bytes: &[u8], mut at: usize, signature: u32) -> bool {
    while at < bytes.len() {
        // Skip zeros quickly: after a crash, most of a preallocated file consists of them.
        if bytes[at..].starts_with(&ZEROS) {
            at += ZEROS.len() - BATCH_HEADER_LEN;
        } else if Batch::at(bytes, at, signature).is_some() {
            return true;
        } else {
            at += 1;
        }
    }
    false
}

/// The offsets of a batch's entries, footer and end within its file.
struct Batch {
    entries: usize,
    footer: usize,
    end: usize,
}

impl Batch {
    /// The batch at this offset, if its footer is intact.
    fn at(bytes: &[u8], at: usize, signature: u32) -> Option<Self> {
        let batch = Self::header_at(bytes, at)?;
        crc_matches(bytes.get(batch.footer..batch.end)?, signature).then_some(batch)
    }

    /// Parses the batch header at this offset, if it is plausible. The resulting offsets may lie beyond the end of the
    /// file.
    fn header_at(bytes: &[u8], at: usize) -> Option<Self> {
        let header = bytes.get(at..at + BATCH_HEADER_LEN)?;
        let (first, second) = header.split_at(8);
        let len_and_type = u64::from_be_bytes(first.try_into().ok()?);
        let footer = usize::try_from(u64::from_be_bytes(second.try_into().ok()?)).ok()?;
        let len = usize::try_from(len_and_type >> 8).ok()?;
        let plausible = len_and_type as u8 == UNCOMPRESSED
            && u32::try_from(len).is_ok()
            && footer >= BATCH_HEADER_LEN
            && footer.checked_add(CRC_LEN).is_some_and(|least| least < len);
        let batch = Self {
            entries: at + BATCH_HEADER_LEN,
            footer: at.checked_add(footer)?,
            end: at + len,
        };
        plausible.then_some(batch)
    }

    fn entries_intact(&self, bytes: &[u8]) -> bool {
        let entries = &bytes[self.entries..self.footer];
        entries.is_empty() || crc_matches(entries, 0)
    }
}

/// Whether `bytes` end with a valid checksum of the rest.
pub(super) fn crc_matches(bytes: &[u8], signature: u32) -> bool {
    bytes
        .split_last_chunk::<CRC_LEN>()
        .is_some_and(|(content, crc)| {
            !content.is_empty() && crc32fast::hash(content) == u32::from_le_bytes(*crc) ^ signature
        })
}

#[cfg(test)]
mod tests {
    use super::super::tests::{P0, entry, options, wait};
    use std::path::PathBuf;

    use super::super::{LogStore, StateKey};
    use super::*;
    use crate::disk::RealDisk;

    /// Writes a log of three batches, and returns the offsets at which they end.
    fn log_with_three_batches() -> (tempfile::TempDir, PathBuf, Vec<u8>, Vec<usize>) {
        let dir = tempfile::tempdir().unwrap();
        let log = LogStore::open(&dir.path().join("log"), options()).unwrap();
        wait(|done| log.append(P0, vec![entry(1, 300)], done)).unwrap();
        wait(|done| log.put_state(P0, StateKey::VOTE, vec![7; 40].into(), done)).unwrap();
        wait(|done| log.append(P0, vec![entry(2, 300), entry(3, 0)], done)).unwrap();
        drop(log);
        let (number, path) = files::list_append_files(&dir.path().join("log"))
            .unwrap()
            .pop_last()
            .unwrap();
        assert_eq!(number, 1);
        let bytes = std::fs::read(&path).unwrap();
        let mut ends = vec![FILE_HEADER_LEN];
        while let Some(batch) = Batch::at(&bytes, ends[ends.len() - 1], 1) {
            assert!(batch.entries_intact(&bytes));
            ends.push(batch.end);
        }
        assert_eq!((ends.len(), ends[3]), (4, bytes.len()));
        (dir, path, bytes, ends)
    }

    #[test]
    fn truncation_at_any_offset_is_a_torn_tail() {
        let (dir, path, bytes, _) = log_with_three_batches();
        for len in 0..bytes.len() {
            assert_eq!(find_valid_end(&bytes[..len], 1).err(), None, "cut to {len}");
        }
        for len in [0, 40, bytes.len() - 1] {
            std::fs::write(&path, &bytes[..len]).unwrap();
            super::super::accept_loss(&dir.path().join("log"), &RealDisk).unwrap();
            let log = LogStore::open(&dir.path().join("log"), options()).unwrap();
            assert_eq!(log.bounds(P0), (len > 40).then_some((1, 1)));
        }
    }

    #[test]
    fn file_with_a_replaced_header_is_checked_like_any_other() {
        let (dir, path, _, _) = log_with_three_batches();
        let open = || LogStore::open(&dir.path().join("log"), options());
        std::fs::write(&path, [0; 4_096]).unwrap();
        super::super::accept_loss(&dir.path().join("log"), &RealDisk).unwrap();
        for index in 1..=3 {
            let log = open().unwrap();
            wait(|done| log.append(P0, vec![entry(index, 300)], done)).unwrap();
        }
        assert_eq!(open().unwrap().bounds(P0), Some((1, 3)));
        crate::fault::flip_bit(&path, 200 * 8).unwrap();
        assert!(matches!(open(), Err(LogOpenError::Damaged { .. })));
    }

    #[test]
    fn bit_flip_before_last_batch_is_corruption() {
        let (dir, path, bytes, ends) = log_with_three_batches();
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 0x04;
            let expected = match at {
                at if at < FILE_HEADER_LEN => Some(0),
                at if at >= ends[2] => None,
                at => ends.iter().rfind(|&&end| end <= at).copied(),
            };
            assert_eq!(find_valid_end(&flipped, 1).err(), expected, "byte {at}");
        }
        let mut flipped = bytes;
        flipped[ends[1] + 20] ^= 1;
        std::fs::write(&path, flipped).unwrap();
        let error = LogStore::open(&dir.path().join("log"), options())
            .err()
            .unwrap();
        assert!(matches!(error, LogOpenError::Damaged { .. }), "{error}");
        assert!(
            error.to_string().contains("move the data directory aside"),
            "{error}"
        );
    }

    #[test]
    fn stale_batches_of_a_recycled_file_are_ignored() {
        let (_, _, bytes, ends) = log_with_three_batches();
        assert_eq!(find_valid_end(&bytes, 2).err(), None);
        let mut recycled = bytes.clone();
        recycled[ends[1]..ends[2]].fill(0);
        assert_eq!(find_valid_end(&recycled, 1).err(), Some(ends[1]));
    }

    #[test]
    fn tail_check_accepts_an_empty_or_missing_directory() {
        let dir = tempfile::tempdir().unwrap();
        check(dir.path(), &RealDisk).unwrap();
        check(&dir.path().join("absent"), &RealDisk).unwrap();
    }
}
