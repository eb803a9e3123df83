//! Predicts from recent reads whether newly written blocks are worth caching.
//!
//! The store's own cache helps if any blocks are being read. The page cache helps only if a consumer lags by more than
//! the store's cache holds, which shows up as disk reads. Caching a backlog that is not being read would only churn
//! pages. A backlog that grew without consumers is therefore read from disk even if memory is free, and disk bandwidth
//! limits how fast it drains.

/// After the last read, this many segments' worth of new blocks is still cached, in case a consumer has only paused.
const SEGMENTS_CACHED_AFTER_READ: u64 = 8;

/// Tracks whether blocks were read recently. Recency is measured in bytes written since the last read, not in time.
pub(super) struct ReadActivity {
    cached_bytes_max: u64,
    /// The total read count at the last call of `expects_reads`.
    reads: u64,
    /// Bytes that can still be written and cached without another read.
    bytes_left: u64,
}

impl ReadActivity {
    pub(super) fn new(segment_bytes: u64) -> Self {
        Self {
            cached_bytes_max: segment_bytes.saturating_mul(SEGMENTS_CACHED_AFTER_READ),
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
