//! Segment files, and the locations of blocks in them. The scan and the writer create them, and the index stores them.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use bytes::{BufMut as _, Bytes, BytesMut};

use super::block::BlockId;
use super::format::Header;
use super::open_files::OpenFiles;
use crate::disk::DiskFile;

/// Where a block is stored on disk.
#[derive(Clone)]
pub(super) struct BlockLocation {
    pub(super) segment: u64,
    pub(super) file: Arc<SegmentFile>,
    pub(super) offset: u64,
    pub(super) header: Header,
    /// If the block's payloads are in a hard-linked Raft log file: that file's segment number, and the file.
    pub(super) linked: Option<(u64, Arc<SegmentFile>)>,
}

impl BlockLocation {
    /// Yields (segment number, key in [`Segment::live`], bytes) for each segment that holds data of the block.
    pub(super) fn extents(&self) -> impl Iterator<Item = (u64, u64, u64)> {
        let linked = self.linked.as_ref().zip(self.header.link);
        let linked =
            linked.map(|((segment, _), link)| (*segment, self.header.sequence, link.bytes.into()));
        std::iter::once((self.segment, self.offset, self.header.padded_len())).chain(linked)
    }
}

/// A segment file, which is opened on demand. It can be truncated or deleted as soon as its blocks have moved.
pub(super) struct SegmentFile {
    pub(super) path: PathBuf,
    pub(super) salt: u64,
    /// Whether the file is a hard link to a file of the Raft log. Such a file holds only payloads, and no block
    /// headers.
    pub(super) is_raft_log: bool,
    pub(super) open_files: Arc<OpenFiles>,
}

impl Drop for SegmentFile {
    fn drop(&mut self) {
        self.open_files.close(&self.path);
    }
}

impl SegmentFile {
    /// Calls `read` with an open handle.
    pub(super) fn with<T>(
        &self,
        read: impl FnOnce(&dyn DiskFile) -> io::Result<T>,
    ) -> io::Result<T> {
        self.open_files.with(&self.path, read)
    }

    /// Reads `len` bytes at `offset`, or fewer at the end of the file.
    pub(super) fn read(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        // Avoid `vec![0; n]`: at this size, the allocator gets zeroed pages from the kernel, and their page faults cost
        // more than the read.
        let mut bytes = BytesMut::with_capacity(len);
        bytes.put_bytes(0, len);
        let read = self.with(|file| file.read_at(&mut bytes, offset))?;
        bytes.truncate(read);
        Ok(bytes.freeze())
    }
}

/// The index's record of a segment.
pub(super) struct Segment {
    pub(super) file: Arc<SegmentFile>,
    /// The size of the file in bytes.
    pub(super) bytes: u64,
    /// Bytes of the blocks that can still be read.
    pub(super) live_bytes: u64,
    /// The live blocks, keyed by offset because two versions of a block can be in one segment. In a linked Raft log
    /// file, the key is the block's sequence number.
    pub(super) live: BTreeMap<u64, BlockId>,
    /// Whether the segment is closed to appends.
    pub(super) sealed: bool,
    /// The key in `live` of a block that compaction failed to move. The segment is not compacted again until that block
    /// is replaced or dropped.
    pub(super) unmovable_block: Option<u64>,
    /// Whether the Raft log may still have this file, so that deleting it would free nothing.
    pub(super) is_shared_with_log: bool,
    /// When the segment's share of live bytes was first seen below the compaction threshold.
    pub(super) sparse_since: Option<Instant>,
}

impl Segment {
    pub(super) fn new(file: Arc<SegmentFile>, bytes: u64, sealed: bool) -> Self {
        Self {
            is_shared_with_log: file.is_raft_log,
            file,
            bytes,
            live_bytes: 0,
            live: BTreeMap::new(),
            sealed,
            unmovable_block: None,
            sparse_since: None,
        }
    }

    pub(super) fn has_unmovable_block(&self) -> bool {
        self.unmovable_block
            .is_some_and(|key| self.live.contains_key(&key))
    }
}
