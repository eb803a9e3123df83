//! Predicts from recent reads whether newly written blocks are worth caching.
//!
//! The store's own cache helps if any blocks are being read. The page cache helps only if a consumer lags by more than
//! the store's cache holds, which shows up as disk reads. Caching a backlog that is not being read would only churn
//! pages. See ADR 54 and 56.

/// Number of segments that are still cached after the last read, for consumers that pause.
const SEGMENTS_CACHED: u64 = 8;

/// Tracks whether there were reads recently, measured in bytes written since.
pub(super) struct ReadActivity {
    cached_bytes_max: u64,
    /// The read count at the last call.
    reads: u64,
    /// Bytes that can still be written and cached without another read.
    bytes_left: u64,
}

impl ReadActivity {
    pub(super) fn new(segment_bytes: u64) -> Self {
        Self {
            cached_bytes_max: segment_bytes.saturating_mul(SEGMENTS_CACHED),
            reads: 0,
            bytes_left: 0,
        }
    }

    /// Whether the `bytes` written since the last call are likely to be read. `reads` is the total since startup.
    pub(super) fn expects_reads(&mut self, bytes: u64, reads: u64) -> bool {
        if std::mem::replace(&mut self.reads, reads) != reads {
            self.bytes_left = self.cached_bytes_max;
        }
        let expects_reads = self.bytes_left > 0;
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        expects_reads
    }
}
