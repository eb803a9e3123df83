//! Counters of a flow, for the status line that `run` logs every minute.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counters of one flow since the agent started.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    /// Records that the broker has accepted.
    pub(crate) sent: AtomicU64,
    /// Bytes of the accepted records.
    pub(crate) bytes: AtomicU64,
    /// Requests or entries that were retried after a rejection or a timeout.
    pub(crate) retried: AtomicU64,
    /// Records that could not be converted and were sent unchanged.
    pub(crate) unfit: AtomicU64,
    /// Records that were cut because they are too long.
    pub(crate) pieces: AtomicU64,
    /// Records in which malformed or forbidden characters were replaced.
    pub(crate) replaced: AtomicU64,
    /// CSV records that had more values than names.
    pub(crate) extra_values: AtomicU64,
    /// Empty records, which a queue does not accept.
    pub(crate) empty: AtomicU64,
    /// Files that could not be read to their end.
    pub(crate) lost_files: AtomicU64,
    /// Files that are followed now.
    pub(crate) files: AtomicU64,
    /// Unacknowledged bytes in the followed files.
    pub(crate) behind: AtomicU64,
}

impl Counters {
    /// Adds to a counter.
    pub(crate) fn add(counter: &AtomicU64, count: usize) {
        counter.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// The status line.
    pub(crate) fn line(&self) -> String {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let mut line = format!(
            "{} records and {} bytes sent, {} files, {} bytes behind",
            read(&self.sent),
            read(&self.bytes),
            read(&self.files),
            read(&self.behind)
        );
        for (counter, what) in [
            (&self.retried, "retried"),
            (&self.unfit, "not converted"),
            (&self.pieces, "split"),
            (&self.replaced, "with replaced characters"),
            (&self.extra_values, "with omitted CSV values"),
            (&self.empty, "empty lines skipped"),
            (&self.lost_files, "files not read to their end"),
        ] {
            let count = read(counter);
            if count > 0 {
                line.push_str(&format!(", {count} {what}"));
            }
        }
        line
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_line_omits_zero_error_counters() {
        let counters = Counters::default();
        Counters::add(&counters.sent, 2);
        assert_eq!(
            counters.line(),
            "2 records and 0 bytes sent, 0 files, 0 bytes behind"
        );
        Counters::add(&counters.pieces, 1);
        assert!(counters.line().ends_with(", 1 split"));
    }
}
