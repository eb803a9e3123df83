//! Limits the rate of the repeated scan of a store's timers, in the order of their keys.
//!
//! The scan repeats because any node can store a timer, with its own rules. It reads only the index, which is in memory.

use levada_engine::proto::ListBlobs;

/// The timers that are examined at a time.
const PAGE_TIMERS: u64 = 512;
/// The pause between two pages.
const PAGE_PAUSE_MS: u64 = 20;
/// The shortest pause between two scans.
const SCAN_PAUSE_MS: u64 = 5_000;
/// What each page adds to that pause, which limits the CPU time for a large store.
const SCAN_PAUSE_PER_PAGE_MS: u64 = 200;

#[derive(Default)]
pub(super) struct Scan {
    /// The rules with which it started.
    revision: u64,
    /// The last key of the previous page. `None` between scans.
    after: Option<String>,
    pages: u64,
    next_page_at_ms: u64,
}

impl Scan {
    /// The next page, if it is due. New rules restart the scan immediately.
    pub(super) fn next_request(&mut self, revision: u64, now_ms: u64) -> Option<ListBlobs> {
        if revision != self.revision {
            *self = Self {
                revision,
                ..Self::default()
            };
        }
        (now_ms >= self.next_page_at_ms).then(|| ListBlobs {
            from: self
                .after
                .as_ref()
                .map(|key| format!("{key}\0"))
                .unwrap_or_default(),
            count_max: PAGE_TIMERS,
            ..ListBlobs::default()
        })
    }

    /// Continues after `last_key`. Without one, the scan is complete.
    pub(super) fn advance(&mut self, last_key: Option<String>, now_ms: u64) {
        self.pages += 1;
        let pause_ms = match last_key {
            Some(_) => PAGE_PAUSE_MS,
            None => SCAN_PAUSE_MS + SCAN_PAUSE_PER_PAGE_MS * std::mem::take(&mut self.pages),
        };
        (self.after, self.next_page_at_ms) = (last_key, now_ms + pause_ms);
    }

    /// Shortens a worker's pause while a scan is in progress.
    pub(super) fn limit_pause(&self, pause_ms: u64) -> u64 {
        match self.after {
            Some(_) => pause_ms.min(PAGE_PAUSE_MS),
            None => pause_ms,
        }
    }
}
