//! Writes a file sequentially with direct I/O (`O_DIRECT`), bypassing the page cache.
//!
//! The log is synced immediately and rarely read, so the page cache only adds cost: an allocation, a copy and a
//! write-back per 4 KiB. Direct I/O needs whole pages in aligned memory. Each write therefore rewrites the page in
//! which the previous one ended, as the kernel would, and pads its last page with zeros. See ADR 47.
//!
//! The first write to a preallocated page changes file system metadata, which the sync must write too. A small write
//! therefore also zeroes the pages ahead of it, so that the following writes avoid that cost.

use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::disk::{Disk, DiskFile};

/// A multiple of common sector sizes, and the block size of most file systems.
const PAGE_BYTES: usize = 4_096;
/// Maximum size of one disk write, which also bounds the appender's buffer.
const WRITE_BYTES_MAX: usize = 2 << 20;
/// Bytes of zeros added after a small write to preallocated space, so that the next writes change no file metadata.
const ZERO_AHEAD_BYTES: usize = 512 << 10;
/// Only writes up to this size also zero the following pages. For larger writes, the avoided file system metadata
/// updates would not offset the cost of writing each page twice.
const SMALL_WRITE_BYTES_MAX: usize = ZERO_AHEAD_BYTES / 8;

/// The writer of one file.
pub(super) struct Appender {
    file: Arc<dyn DiskFile>,
    /// The same file opened for direct I/O, if the file system supports it.
    direct: Option<Arc<dyn DiskFile>>,
    pages: AlignedBuffer,
    /// The end offset of the last write. `pages` starts with the partial page that ends there.
    end: Option<u64>,
    /// A lower bound of the file's size.
    size: u64,
    /// The offset from which the file is preallocated but unwritten. `None` in a recycled file.
    unwritten: Option<u64>,
}

impl Appender {
    /// Creates an appender for `file`, which is open at `path`.
    pub(super) fn new(disk: &dyn Disk, path: &Path, file: Arc<dyn DiskFile>) -> Self {
        Self {
            file,
            direct: disk.open_direct(path).ok(),
            pages: AlignedBuffer::default(),
            end: None,
            size: 0,
            unwritten: None,
        }
    }

    /// Writes `bytes` at `offset`. Data after them may be overwritten with zeros. The file grows only as far as `bytes`
    /// require. The write is not durable before [`DiskFile::sync`].
    pub(super) fn write_at(&mut self, mut bytes: &[u8], mut offset: u64) -> io::Result<()> {
        if self.direct.is_none() {
            return self.file.write_at(bytes, offset);
        }
        while !bytes.is_empty() {
            let in_page = (offset % PAGE_BYTES as u64) as usize;
            // Direct I/O rewrites the whole page, so it needs the bytes before `offset`. If this appender did not write
            // them, it writes the rest of the page through the page cache.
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

    /// Extends the file, which ends at `offset`, by `len` zeros.
    pub(super) fn allocate(&mut self, offset: u64, len: u64) -> io::Result<()> {
        self.unwritten.get_or_insert(offset);
        self.file.allocate(offset, len)
    }

    /// Truncates the file to `len` bytes.
    pub(super) fn truncate(&mut self, len: u64) -> io::Result<()> {
        (self.end, self.size, self.unwritten) = (None, 0, None);
        self.file.truncate(len)
    }

    /// Writes with direct I/O. Returns false if the file system does not support it.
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
            if bytes.len() <= SMALL_WRITE_BYTES_MAX {
                let available = self.size.saturating_sub(padded_end);
                padded += available.min(ZERO_AHEAD_BYTES as u64) as usize / PAGE_BYTES * PAGE_BYTES;
            }
            self.unwritten = Some(first + padded as u64);
        }
        let pages = self.pages.with_len(padded);
        pages[before..len].copy_from_slice(bytes);
        pages[len..].fill(0);
        let whole = len - len % PAGE_BYTES;
        // Padding must not extend the file, because recovery would mistake it for corruption. A partial last page is
        // then written through the page cache.
        let (direct_bytes, buffered_bytes) = if padded_end <= self.size {
            (&*pages, &[][..])
        } else {
            pages[..len].split_at(whole)
        };
        if !direct_bytes.is_empty() {
            match direct.write_at(direct_bytes, first) {
                // A file system that requires a larger alignment reports that only on the write.
                Err(e) if e.kind() == io::ErrorKind::InvalidInput => {
                    self.direct = None;
                    return Ok(false);
                }
                written => written?,
            }
        }
        if !buffered_bytes.is_empty() {
            self.file.write_at(buffered_bytes, first + whole as u64)?;
        }
        pages.copy_within(whole..len, 0);
        self.end = Some(offset + bytes.len() as u64);
        Ok(true)
    }
}

/// A page-aligned buffer.
#[derive(Default)]
struct AlignedBuffer {
    memory: Vec<u8>,
    /// The offset of the first page in `memory`.
    start: usize,
}

impl AlignedBuffer {
    /// Returns a buffer of `len` bytes. The first page retains its contents when the buffer grows.
    fn with_len(&mut self, len: usize) -> &mut [u8] {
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
