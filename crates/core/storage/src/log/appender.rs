//! Writes a file from front to back past the page cache (`O_DIRECT`).
//!
//! The log is synced at once and seldom read, so the kernel's copy of it only costs: a fresh page, a copy and a write-back for each
//! 4 KiB. The disk takes whole pages from memory that is aligned to them. So the page in which the last write ended is written again,
//! as the kernel would, and the page in which this one ends is filled with zeros. See ADR 47.
//!
//! The first write to a page of a new file changes the file system's own records, which the sync must then write too. So a small write
//! takes zeros along, and those that follow it find their pages written.

use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::disk::{Disk, DiskFile};

/// A multiple of the sectors of disks, and the block of most file systems.
const PAGE_BYTES: usize = 4_096;
/// Limit of one write to the disk, and of the memory that an appender keeps.
const WRITE_BYTES_MAX: usize = 2 << 20;
/// The zeros that a small write to new pages takes along.
const AHEAD_BYTES: usize = 512 << 10;
/// Larger writes are too few to make up for writing each page twice.
const SMALL_BYTES_MAX: usize = AHEAD_BYTES / 8;

/// The writer of one file.
pub(super) struct Appender {
    file: Arc<dyn DiskFile>,
    /// The same file past the cache, if its file system can do that.
    direct: Option<Arc<dyn DiskFile>>,
    pages: Pages,
    /// Where the last write ended. `pages` begins with what stands before it in that page.
    end: Option<u64>,
    /// The file is at least so long.
    size: u64,
    /// From here on the file was allocated and never written. None in a recycled file.
    unwritten: Option<u64>,
}

impl Appender {
    /// Of `file`, which is open at `path`.
    pub(super) fn new(disk: &dyn Disk, path: &Path, file: Arc<dyn DiskFile>) -> Self {
        Self {
            file,
            direct: disk.open_direct(path).ok(),
            pages: Pages::default(),
            end: None,
            size: 0,
            unwritten: None,
        }
    }

    /// Writes `bytes` at `offset`, behind which nothing of value stands: what follows them may become zeros. The file grows
    /// by no more than they need. They are not durable before [`DiskFile::sync`].
    pub(super) fn write_at(&mut self, mut bytes: &[u8], mut offset: u64) -> io::Result<()> {
        if self.direct.is_none() {
            return self.file.write_at(bytes, offset);
        }
        while !bytes.is_empty() {
            let in_page = (offset % PAGE_BYTES as u64) as usize;
            // Only the kernel knows what somebody else has written to this page.
            let knows_page = self.end.take() == Some(offset) || in_page == 0;
            let until = if knows_page {
                WRITE_BYTES_MAX
            } else {
                PAGE_BYTES
            };
            let (piece, rest) = bytes.split_at(bytes.len().min(until - in_page));
            if !(knows_page && self.write_direct(piece, offset)?) {
                self.file.write_at(piece, offset)?;
            }
            (bytes, offset) = (rest, offset + piece.len() as u64);
        }
        Ok(())
    }

    /// Makes the file, which ends at `offset`, longer by `len` zeros.
    pub(super) fn allocate(&mut self, offset: u64, len: u64) -> io::Result<()> {
        self.unwritten.get_or_insert(offset);
        self.file.allocate(offset, len)
    }

    /// Cuts the file to `len` bytes.
    pub(super) fn truncate(&mut self, len: u64) -> io::Result<()> {
        (self.end, self.size, self.unwritten) = (None, 0, None);
        self.file.truncate(len)
    }

    /// False if the file system cannot.
    fn write_direct(&mut self, bytes: &[u8], offset: u64) -> io::Result<bool> {
        let Some(direct) = &self.direct else {
            return Ok(false);
        };
        let before = (offset % PAGE_BYTES as u64) as usize;
        let (first, len) = (offset - before as u64, before + bytes.len());
        let mut padded = len.next_multiple_of(PAGE_BYTES);
        let padded_end = first + padded as u64;
        if padded_end > self.size {
            self.size = self.file.size()?;
        }
        if self.unwritten.is_some_and(|from| from < padded_end) {
            if bytes.len() <= SMALL_BYTES_MAX {
                let room = self.size.saturating_sub(padded_end);
                padded += room.min(AHEAD_BYTES as u64) as usize / PAGE_BYTES * PAGE_BYTES;
            }
            self.unwritten = Some(first + padded as u64);
        }
        let pages = self.pages.of_len(padded);
        pages[before..len].copy_from_slice(bytes);
        pages[len..].fill(0);
        let whole = len - len % PAGE_BYTES;
        // Zeros that made a file longer would be taken for damage, and only the cache can write a part of a page.
        let (direct_part, cached_part) = if padded_end <= self.size {
            (&*pages, &[][..])
        } else {
            pages[..len].split_at(whole)
        };
        if !direct_part.is_empty() {
            match direct.write_at(direct_part, first) {
                // A file system that wants larger pages says so only now.
                Err(e) if e.kind() == io::ErrorKind::InvalidInput => {
                    self.direct = None;
                    return Ok(false);
                }
                written => written?,
            }
        }
        if !cached_part.is_empty() {
            self.file.write_at(cached_part, first + whole as u64)?;
        }
        pages.copy_within(whole..len, 0);
        self.end = Some(offset + bytes.len() as u64);
        Ok(true)
    }
}

/// Memory that begins at a page.
#[derive(Default)]
struct Pages {
    memory: Vec<u8>,
    /// Where in `memory` the first page begins.
    start: usize,
}

impl Pages {
    /// The first page keeps its content when the memory grows.
    fn of_len(&mut self, len: usize) -> &mut [u8] {
        if self.memory.len() < self.start + len {
            let mut memory = vec![0; len.next_power_of_two() + PAGE_BYTES];
            let address = memory.as_ptr().addr();
            let start = address.next_multiple_of(PAGE_BYTES) - address;
            if let Some(first) = self.memory.get(self.start..self.start + PAGE_BYTES) {
                memory[start..start + PAGE_BYTES].copy_from_slice(first);
            }
            *self = Self { memory, start };
        }
        &mut self.memory[self.start..self.start + len]
    }
}

#[cfg(test)]
mod tests;
