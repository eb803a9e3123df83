//! A segment file, and the place of a block in one. The index keeps them; the scan and the writer make them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use super::BlockId;
use super::format::Header;
use crate::disk::DiskFile;

/// A block on disk.
#[derive(Clone)]
pub(super) struct Place {
    pub(super) segment: u64,
    pub(super) file: Arc<SegmentFile>,
    pub(super) offset: u64,
    pub(super) header: Header,
}

/// An open segment file. It stays readable after it was deleted.
pub(super) struct SegmentFile {
    pub(super) path: PathBuf,
    pub(super) salt: u64,
    pub(super) file: Arc<dyn DiskFile>,
}

/// A segment, as the index sees it.
pub(super) struct Segment {
    pub(super) file: Arc<SegmentFile>,
    /// Bytes of the file.
    pub(super) bytes: u64,
    /// Bytes of the blocks that can still be read.
    pub(super) live_bytes: u64,
    /// By offset: an old and a new copy of one block may be in one segment.
    pub(super) live: BTreeMap<u64, BlockId>,
    /// Whether nothing more is written to it.
    pub(super) sealed: bool,
    /// Set after its live blocks were copied. If some could not be read, the segment stays, and is not copied again.
    pub(super) stuck: bool,
    /// When it was first found to be sparse.
    pub(super) sparse_since: Option<Instant>,
}

impl Segment {
    pub(super) fn new(file: Arc<SegmentFile>, bytes: u64, sealed: bool) -> Self {
        Self {
            file,
            bytes,
            live_bytes: 0,
            live: BTreeMap::new(),
            sealed,
            stuck: false,
            sparse_since: None,
        }
    }
}
