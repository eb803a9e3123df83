//! Linked blocks: their payloads stay in a file of the Raft log, and are not written a second time (ADR 75).
//!
//! Such a block stores only the prefix of each record that precedes its payload. One extra record locates the payloads:
//!
//! ```text
//! CRC32C of the payloads u32, number of spans u8
//! each span:   entry offset u64, entry length u32, entry index u64, start u32, end u32
//! each record: span u8, offset in the span u32, length u32
//! ```
//!
//! A span is the part of one log entry that holds payloads of the block. Numbers are big endian.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use levada_types::PartitionId;

use super::block::BlockRecords;
use super::format::Link;
use super::segment::SegmentFile;
use crate::cipher::Cipher;
use crate::log::location::{Location, LogFile};
use crate::log::{LogEntry, Origin, decrypt_entry};

/// Maximum number of byte ranges (spans) of the Raft log that one block may refer to. Each costs a disk read, so the
/// payloads of a more fragmented block are copied instead.
const SPANS_MAX: usize = 32;
/// Maximum size of an encrypted log entry that a block links to. Such an entry must be read and decrypted as a whole,
/// so the payloads of a larger one are copied instead.
const ENCRYPTED_ENTRY_BYTES_MAX: u32 = 2 << 20;
/// Capacity of the cache of decrypted entries. Consecutive blocks usually share an entry.
const DECRYPTED_ENTRIES_MAX: usize = 8;

/// A block as written to disk when it refers to its payloads in a Raft log file instead of containing them.
pub(super) struct LinkedBlock {
    pub(super) file: Arc<LogFile>,
    /// The offset in `file` at which the last linked log entry ends.
    pub(super) end: u64,
    pub(super) link: Link,
    pub(super) records: BlockRecords,
}

impl LinkedBlock {
    /// Builds the linked form of a block, or returns `None` if its payloads should be copied instead. Waits up to
    /// `timeout` for the Raft log to sync them.
    pub(super) fn new(
        records: &[(u64, Bytes)],
        origins: &[Origin],
        is_encrypted: bool,
        timeout: Duration,
    ) -> Option<Self> {
        let last = origins.last()?.entry.location(timeout)?;
        let end = last.offset + u64::from(last.len);
        if !last.file.is_mostly_payloads(end) {
            return None;
        }
        let is_usable = |at: &Location| {
            at.file.id == last.file.id && (!is_encrypted || at.len <= ENCRYPTED_ENTRY_BYTES_MAX)
        };
        let runs = origins
            .chunk_by(|a, b| Arc::ptr_eq(&a.entry, &b.entry) && a.range.end <= b.range.start);
        let runs: Vec<_> = runs
            .filter_map(|run| {
                Some((
                    run[0].entry.location(Duration::ZERO).filter(is_usable)?,
                    run,
                ))
            })
            .collect();
        if !(1..=SPANS_MAX).contains(&runs.len()) {
            return None;
        }
        let mut table = vec![0, 0, 0, 0, runs.len() as u8];
        let mut slices = vec![(0, 0, 0); records.len()];
        for (span, (at, run)) in (0_u8..).zip(runs) {
            let start = run[0].range.start;
            table.put_u64(at.offset);
            table.put_u32(at.len);
            table.put_u64(at.index);
            table.put_u32(start);
            table.put_u32(run.last()?.range.end);
            for origin in run {
                // The record may be missing, because it expired before its block was sealed.
                if let Ok(slot) =
                    records.binary_search_by_key(&origin.position, |(position, _)| *position)
                {
                    slices[slot] = (span, origin.range.start - start, origin.range.len() as u32);
                }
            }
        }
        let (mut stored, mut crc, mut bytes) = (Vec::with_capacity(records.len() + 1), 0, 0);
        for ((position, record), (span, offset, len)) in records.iter().zip(slices) {
            let split = record.len().checked_sub(len as usize)?;
            stored.push((*position, record.slice(..split)));
            crc = crc32c::crc32c_append(crc, &record[split..]);
            bytes += len;
            table.put_u8(span);
            table.put_u32(offset);
            table.put_u32(len);
        }
        table[..4].copy_from_slice(&crc.to_be_bytes());
        stored.push((u64::MAX, table.into()));
        Some(Self {
            link: Link {
                file: last.file.id,
                bytes,
            },
            file: last.file,
            end,
            records: stored.into(),
        })
    }
}

/// The most recently decrypted entries, by file and offset.
#[derive(Default)]
pub(super) struct EntryCache(Mutex<VecDeque<((u64, u64), Bytes)>>);

impl EntryCache {
    fn get_or_read(
        &self,
        key: (u64, u64),
        read: impl FnOnce() -> io::Result<Bytes>,
    ) -> io::Result<Bytes> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, entry)) = lock().iter().find(|(cached, _)| *cached == key) {
            return Ok(entry.clone());
        }
        let entry = read()?;
        let mut entries = lock();
        entries.push_front((key, entry.clone()));
        entries.truncate(DECRYPTED_ENTRIES_MAX);
        Ok(entry)
    }
}

/// Reads the payloads of linked blocks.
pub(super) struct Reader<'a> {
    pub(super) partition: PartitionId,
    pub(super) file: &'a SegmentFile,
    pub(super) cipher: Option<&'a Cipher>,
    pub(super) cache: &'a EntryCache,
}

impl Reader<'_> {
    /// Rebuilds a block's records by reading their payloads from the Raft log file. Damage returns `InvalidData`.
    pub(super) fn read(&self, stored: &[(u64, Bytes)], link: Link) -> io::Result<BlockRecords> {
        let ((_, table), starts) = stored.split_last().ok_or_else(out_of_range)?;
        let table = &mut &table[..];
        let expected = table.try_get_u32()?;
        let spans = (0..table.try_get_u8()?)
            .map(|_| self.span(table))
            .collect::<io::Result<Vec<_>>>()?;
        let bytes =
            starts.iter().map(|(_, start)| start.len()).sum::<usize>() + link.bytes as usize;
        let (mut buffer, mut crc) = (BytesMut::with_capacity(bytes), 0);
        let mut records = Vec::with_capacity(starts.len());
        for (position, start) in starts {
            let span = spans.get(usize::from(table.try_get_u8()?));
            let (offset, len) = (table.try_get_u32()? as usize, table.try_get_u32()? as usize);
            let payload = span
                .and_then(|span| span.get(offset..offset + len))
                .ok_or_else(out_of_range)?;
            crc = crc32c::crc32c_append(crc, payload);
            buffer.extend_from_slice(start);
            buffer.extend_from_slice(payload);
            records.push((*position, buffer.split().freeze()));
        }
        if crc != expected {
            let reason =
                format!("checksum mismatch: computed {crc:#010x}, expected {expected:#010x}");
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        Ok(records.into())
    }

    fn span(&self, table: &mut &[u8]) -> io::Result<Bytes> {
        let (offset, len, index) = (
            table.try_get_u64()?,
            table.try_get_u32()?,
            table.try_get_u64()?,
        );
        let range: Range<usize> = table.try_get_u32()? as usize..table.try_get_u32()? as usize;
        let Some(cipher) = self.cipher else {
            return self.file.read(offset + range.start as u64, range.len());
        };
        let entry = self.cache.get_or_read((self.file.salt, offset), || {
            let bytes = self.file.read(offset, len as usize)?;
            decrypt_entry(self.partition, LogEntry { index, bytes }, cipher)
        })?;
        Ok(entry.slice_ref(entry.get(range).ok_or_else(out_of_range)?))
    }
}

fn out_of_range() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the file is truncated")
}

#[cfg(test)]
mod tests;
