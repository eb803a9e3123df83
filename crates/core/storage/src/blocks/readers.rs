//! Whether a cache is of use to blocks that are being written.
//!
//! The store's own is if anybody reads blocks. The page cache is if a consumer lags by more than the store's holds, and that shows in
//! reads of the files. A backlog that nobody reads would only take one fresh page after the other. See ADR 54 and 56.

/// Segments that stay cached after the last read, for consumers that pause.
const SEGMENTS_CACHED: u64 = 8;

/// What the writer knows of those who read.
pub(super) struct Readers {
    cached_bytes_max: u64,
    /// How many blocks had been read at the last call.
    reads: u64,
    /// What may still be written and stay cached without another read.
    bytes_left: u64,
}

impl Readers {
    pub(super) fn new(segment_bytes: u64) -> Self {
        Self {
            cached_bytes_max: segment_bytes.saturating_mul(SEGMENTS_CACHED),
            reads: 0,
            bytes_left: 0,
        }
    }

    /// Whether somebody is likely to read the `bytes` that were written since the last call. `reads` counts from the start.
    pub(super) fn are_behind(&mut self, bytes: u64, reads: u64) -> bool {
        if std::mem::replace(&mut self.reads, reads) != reads {
            self.bytes_left = self.cached_bytes_max;
        }
        let are_behind = self.bytes_left > 0;
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        are_behind
    }
}
