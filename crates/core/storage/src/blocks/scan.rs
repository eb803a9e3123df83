//! Reads segment files: all headers at start, and single blocks later.
//!
//! The scan trusts headers, which have their own checksum, and does not read payloads unless a block has several
//! versions. A crash during compaction can leave the old version and a partial new one, so the newest version that
//! verifies is used.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::format::{ALIGNMENT, HEADER_LEN, Header, LINK_LEN, decode_payload};
use super::index::Index;
use super::linked::{self, EntryCache};
use super::open_files::OpenFiles;
use super::segment::{BlockLocation, Segment, SegmentFile};
use super::{BlockError, BlockId, BlockRecords};
use crate::WorkMode;
use crate::cipher::Cipher;

/// Bytes per read while searching for the next block after a corrupt header.
const HEADER_SEARCH_BYTES: usize = 1 << 20;
/// Maximum number of segments scanned in parallel. Each header gives the offset of the next, so one segment must be
/// scanned with sequential small reads. A disk serves many concurrent small reads almost as fast as one.
pub(super) const SCAN_THREADS_MAX: usize = 16;
const SEGMENT_SUFFIX: &str = ".blocks";
const LOG_SUFFIX: &str = ".payloads";

/// The name of a segment's file: its number and its salt.
pub(super) fn file_name(number: u64, salt: u64, is_raft_log: bool) -> String {
    let suffix = if is_raft_log {
        LOG_SUFFIX
    } else {
        SEGMENT_SUFFIX
    };
    format!("{number:016x}-{salt:016x}{suffix}")
}

fn parse_file_name(name: &str) -> Option<(u64, u64, bool)> {
    let (number, salt) = name
        .strip_suffix(SEGMENT_SUFFIX)
        .or(name.strip_suffix(LOG_SUFFIX))?
        .split_once('-')?;
    let hex = |text: &str| {
        (text.len() == 16)
            .then(|| u64::from_str_radix(text, 16).ok())
            .flatten()
    };
    Some((hex(number)?, hex(salt)?, name.ends_with(LOG_SUFFIX)))
}

/// Whether `dir` exists and contains a file of a block store.
pub fn exist(dir: &Path) -> io::Result<bool> {
    if !dir.try_exists()? {
        return Ok(false);
    }
    for entry in std::fs::read_dir(dir)? {
        if entry?
            .file_name()
            .to_str()
            .and_then(parse_file_name)
            .is_some()
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The result of scanning one segment.
struct ScannedSegment {
    number: u64,
    file: Arc<SegmentFile>,
    size: u64,
    locations: Vec<BlockLocation>,
    /// Number of corrupt regions that were skipped.
    damaged: u64,
}

/// Builds the index of the blocks in a directory. Also returns the number of corrupt regions that were skipped.
pub(super) fn scan(
    dir: &Path,
    open_files: &Arc<OpenFiles>,
    cipher: Option<&Cipher>,
    work: WorkMode,
) -> io::Result<(Index, u64)> {
    let mut segments = open_segments(dir, open_files)?;
    match work {
        WorkMode::OnThreads => scan_in_parallel(&mut segments)?,
        WorkMode::Manual => segments.iter_mut().try_for_each(scan_segment)?,
    }
    let mut index = Index::default();
    let mut locations: BTreeMap<BlockId, Vec<BlockLocation>> = BTreeMap::new();
    let mut damaged = 0;
    let logs = segments.iter().filter(|segment| segment.file.is_raft_log);
    let logs: BTreeMap<_, _> = logs
        .map(|log| (log.file.salt, (log.number, log.file.clone())))
        .collect();
    for segment in segments {
        damaged += segment.damaged;
        for mut location in segment.locations {
            location.linked = location
                .header
                .link
                .and_then(|link| logs.get(&link.file).cloned());
            // Skip a linked block whose Raft log file is missing: the file is deleted only after the block was dropped
            // or copied.
            if location.linked.is_some() == location.header.link.is_some() {
                locations
                    .entry(location.header.id)
                    .or_default()
                    .push(location);
            }
        }
        index.add_segment(
            segment.number,
            Segment::new(segment.file, segment.size, true),
        );
    }
    for (id, mut copies) in locations {
        copies.sort_by_key(|location| location.header.sequence);
        let newest = copies.last().map_or(0, |location| location.header.sequence);
        index.next_sequence = index.next_sequence.max(newest + 1);
        let intact = match copies.len() {
            0 | 1 => None,
            _ => newest_intact_version(id, &copies, cipher)?,
        };
        let chosen = intact.unwrap_or(copies.len() - 1);
        index.add_scanned_block(copies.swap_remove(chosen));
    }
    Ok((index, damaged))
}

fn newest_intact_version(
    id: BlockId,
    copies: &[BlockLocation],
    cipher: Option<&Cipher>,
) -> io::Result<Option<usize>> {
    for (n, location) in copies.iter().enumerate().rev() {
        match read_block(id, location, cipher, &EntryCache::default()) {
            Ok(_) => return Ok(Some(n)),
            Err(error) if error.is_out_of_descriptors() => return Err(io::Error::other(error)),
            Err(_) => {}
        }
    }
    Ok(None)
}

fn open_segments(dir: &Path, open_files: &Arc<OpenFiles>) -> io::Result<Vec<ScannedSegment>> {
    let mut segments = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path: PathBuf = entry?.path();
        let name = path
            .file_name()
            .and_then(|n| n.to_str())
            .and_then(parse_file_name);
        let Some((number, salt, is_raft_log)) = name else {
            tracing::warn!(path = %path.display(), "ignoring a file that is not a segment file");
            continue;
        };
        let file = Arc::new(SegmentFile {
            path,
            salt,
            is_raft_log,
            open_files: open_files.clone(),
        });
        segments.push(ScannedSegment {
            number,
            size: file.with(|file| file.size())?,
            file,
            locations: Vec::new(),
            damaged: 0,
        });
    }
    Ok(segments)
}

fn scan_in_parallel(segments: &mut [ScannedSegment]) -> io::Result<()> {
    let share = segments.len().div_ceil(SCAN_THREADS_MAX).max(1);
    std::thread::scope(|scope| {
        let mut scanners = Vec::new();
        for segments in segments.chunks_mut(share) {
            let scan = || segments.iter_mut().try_for_each(scan_segment);
            let thread = std::thread::Builder::new().name("block-scan".to_owned());
            scanners.push(thread.spawn_scoped(scope, scan)?);
        }
        scanners.into_iter().try_for_each(|scanner| {
            scanner
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    })
}

fn scan_segment(segment: &mut ScannedSegment) -> io::Result<()> {
    let (file, size) = (&segment.file, segment.size);
    let mut offset = 0;
    let mut bytes = [0; HEADER_LEN + LINK_LEN];
    while offset < size && !file.is_raft_log {
        let read = file.with(|file| file.read_at(&mut bytes, offset))?;
        match Header::decode(&bytes[..read], file.salt)
            .filter(|h| block_fits_in_file(h, offset, size))
        {
            Some(header) => {
                segment.locations.push(BlockLocation {
                    segment: segment.number,
                    file: file.clone(),
                    offset,
                    header,
                    linked: None,
                });
                offset += header.padded_len();
            }
            None => {
                segment.damaged += 1;
                let next = next_header(file, offset + ALIGNMENT, size)?;
                tracing::warn!(
                    path = %file.path.display(), offset, next,
                    "skipping a torn or damaged block in a segment file"
                );
                offset = next;
            }
        }
    }
    Ok(())
}

fn block_fits_in_file(header: &Header, offset: u64, size: u64) -> bool {
    let end = (offset + HEADER_LEN as u64).checked_add(header.payload_len);
    end.is_some_and(|end| end <= size)
}

/// The offset of the next intact header from `offset` on, or `size`.
fn next_header(file: &SegmentFile, mut offset: u64, size: u64) -> io::Result<u64> {
    let mut bytes = vec![0; HEADER_SEARCH_BYTES];
    while offset < size {
        let read = file.with(|file| file.read_at(&mut bytes, offset))?;
        if read == 0 {
            break;
        }
        for at in (0..read).step_by(ALIGNMENT as usize) {
            let here = offset + at as u64;
            let header = Header::decode(&bytes[at..read], file.salt);
            if header.is_some_and(|h| block_fits_in_file(&h, here, size)) {
                return Ok(here);
            }
        }
        offset += (read as u64).next_multiple_of(ALIGNMENT);
    }
    Ok(size)
}

/// Reads one block from disk and verifies its checksums.
pub(super) fn read_block(
    id: BlockId,
    location: &BlockLocation,
    cipher: Option<&Cipher>,
    cache: &EntryCache,
) -> Result<BlockRecords, BlockError> {
    let stored = read_without_linked_payloads(id, location, cipher)?;
    let Some(((_, file), link)) = location.linked.as_ref().zip(location.header.link) else {
        return Ok(stored);
    };
    let reader = linked::Reader {
        partition: id.partition,
        file,
        cipher,
        cache,
    };
    reader.read(&stored, link).map_err(|source| {
        let path = file.path.clone();
        match source.kind() {
            io::ErrorKind::InvalidData => BlockError::Corrupt {
                id,
                path,
                reason: source.to_string(),
            },
            _ => BlockError::Io { id, path, source },
        }
    })
}

/// Like [`read_block`], but reads only the segment file. Payloads that are stored in a Raft log file are not fetched.
pub(super) fn read_without_linked_payloads(
    id: BlockId,
    location: &BlockLocation,
    cipher: Option<&Cipher>,
) -> Result<BlockRecords, BlockError> {
    let path = || location.file.path.clone();
    let corrupt = |reason| BlockError::Corrupt {
        id,
        path: path(),
        reason,
    };
    let len = usize::try_from(location.header.payload_len)
        .map_err(|_| corrupt("the block length exceeds addressable memory".to_owned()))?;
    let mut bytes = location
        .file
        .read(location.offset, HEADER_LEN + len)
        .map_err(|source| BlockError::Io {
            id,
            path: path(),
            source,
        })?;

    if Header::decode(&bytes, location.file.salt) != Some(location.header) {
        return Err(corrupt(
            "the block header on disk does not match the index".to_owned(),
        ));
    }
    let payload = bytes.split_off(HEADER_LEN);
    decode_payload(&location.header, &payload, cipher).map_err(corrupt)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segment_file_name_round_trips_number_and_salt() {
        let name = file_name(10, u64::MAX, false);
        assert_eq!(name, "000000000000000a-ffffffffffffffff.blocks");
        assert_eq!(parse_file_name(&name), Some((10, u64::MAX, false)));
        for other in [
            "a-b.blocks",
            "LOCK",
            "000000000000000a-ffffffffffffffff.blocks.tmp",
        ] {
            assert_eq!(parse_file_name(other), None);
        }
    }
}
