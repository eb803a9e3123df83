//! The loop of a scrubber: starts passes, checks one item at a time at a limited rate, retries findings and stores its progress.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use levada_types::RateLimiter;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::handle::{RunningScrubber, ScrubberHandle};
use super::options::ScrubSchedule;
use super::progress::{Progress, ScrubItem, Verdict};
use crate::Maintenance;

/// Each check counts as at least this many bytes towards the rate limit, which bounds the rate of small reads.
const CHECK_BYTES_MIN: u64 = 64 << 10;
/// Delay after a failure to list items.
const LIST_RETRY_DELAY: Duration = Duration::from_secs(5);
/// The longest sleep of an idle scrubber, so that it notices jumps of the clock.
const IDLE_SLEEP_MAX: Duration = Duration::from_secs(3_600);

/// The data that a scrubber verifies: a node's disk, or the cluster's tiered objects.
#[allow(
    async_fn_in_trait,
    reason = "callers know the implementation, and so whether its futures are `Send`"
)]
pub trait ScrubTarget {
    /// The longest delay before a damaged or unverified item is checked again.
    const RETRY_DELAY_MAX: Duration;
    /// The interval at which a running pass stores its progress.
    const PROGRESS_SAVE_INTERVAL: Duration;

    /// Estimates the size of all items.
    async fn total_bytes(&self) -> u64;
    /// The item that follows `cursor` in the pass, or `None` at its end.
    async fn next(&mut self, cursor: Option<ScrubItem>) -> Result<Option<ScrubItem>, String>;
    /// Verifies and repairs an item, and returns its size.
    async fn check(&mut self, item: ScrubItem, is_retry: bool) -> (Verdict, u64);
    /// Waits for an item that a client has failed to read. Cancel safe.
    async fn next_failed_read(&self) -> ScrubItem {
        std::future::pending().await
    }
    /// Stores the scrubber's encoded progress, so that the pass can resume after a restart.
    async fn save_progress(&self, progress: Bytes) -> Result<(), String>;
}

impl Maintenance {
    /// Reports that this node scrubs the tiered objects whenever it leads the catalog.
    pub fn enable_tiered_scrub(&self) {
        self.state
            .is_tiered_scrub_enabled
            .store(true, Ordering::Relaxed);
    }

    /// Runs the scrubber of the tiered objects until it is cancelled.
    pub async fn scrub_tiered(
        &self,
        schedule: ScrubSchedule,
        objects: impl ScrubTarget,
        stored_progress: Option<Bytes>,
    ) {
        run(
            self,
            &self.state.tiered_scrubber,
            schedule,
            objects,
            stored_progress,
        )
        .await;
    }
}

/// Resumes from `stored_progress`, and runs until it is cancelled.
pub(crate) async fn run<T: ScrubTarget>(
    maintenance: &Maintenance,
    shared: &ScrubberHandle,
    schedule: ScrubSchedule,
    target: T,
    stored_progress: Option<Bytes>,
) {
    *shared.lock() = Some(RunningScrubber {
        interval: schedule.interval,
        progress: Progress::load(stored_progress.as_deref(), maintenance.now_ms()),
        list_error: None,
        save_error: None,
    });
    let mut worker = Worker {
        maintenance,
        shared,
        schedule,
        target,
        stored_progress: stored_progress.unwrap_or_default(),
        saved_at: None,
    };
    loop {
        worker.run_iteration().await;
    }
}

struct Worker<'a, T> {
    maintenance: &'a Maintenance,
    shared: &'a ScrubberHandle,
    schedule: ScrubSchedule,
    target: T,
    /// The progress as it was last stored.
    stored_progress: Bytes,
    /// The time of the last attempt to store the progress, and whether a pass was running then.
    saved_at: Option<(Instant, bool)>,
}

impl<T> Drop for Worker<'_, T> {
    fn drop(&mut self) {
        *self.shared.lock() = None;
    }
}

impl<T: ScrubTarget> Worker<'_, T> {
    fn update<R: Default>(&self, update: impl FnOnce(&mut RunningScrubber) -> R) -> R {
        self.shared.lock().as_mut().map(update).unwrap_or_default()
    }

    /// Rechecks at most one failed item and checks at most one new item, so that neither kind starves the other.
    async fn run_iteration(&mut self) {
        let now_ms = self.maintenance.now_ms();
        let (next_pass, retry, is_running, is_blocked) = self.update(|active| {
            let progress = &mut active.progress;
            let next_pass = progress.next_pass_in(active.interval, now_ms);
            if next_pass.is_some_and(|wait| wait.is_zero()) {
                progress.start(now_ms);
            }
            let retry = progress.next_retry(Instant::now());
            (next_pass, retry, progress.is_running, progress.is_blocked())
        });
        let save_in = self.save_progress_if_due(is_running).await;
        let due = retry.filter(|(_, wait)| wait.is_zero());
        if let Some((item, _)) = due {
            self.check(item, true).await;
        }
        if is_running && !is_blocked {
            if let Some(item) = self.target.next_failed_read().now_or_never() {
                self.check_failed_read(item).await;
            }
            self.check_next_item().await;
        } else if due.is_none() {
            let waits = [next_pass, retry.map(|(_, wait)| wait), save_in];
            let wait = waits
                .into_iter()
                .flatten()
                .fold(IDLE_SLEEP_MAX, Duration::min);
            tokio::select! {
                biased;
                // The result does not matter: the loop continues after a timeout and after a change.
                _ = timeout(wait, self.shared.changed.notified()) => {}
                item = self.target.next_failed_read() => self.check_failed_read(item).await,
            }
        }
    }

    /// Skips an item that already has a finding, because that is retried on a schedule.
    async fn check_failed_read(&mut self, item: ScrubItem) {
        if !self.update(|active| {
            active
                .progress
                .findings
                .iter()
                .any(|known| known.item == item)
        }) {
            self.check(item, true).await;
        }
    }

    async fn check_next_item(&mut self) {
        let cursor = self.update(|active| active.progress.cursor);
        if cursor.is_none() {
            let total_bytes = self.target.total_bytes().await;
            self.update(|active| active.progress.total_bytes = total_bytes);
        }
        let next = self.target.next(cursor).await;
        self.update(|active| active.list_error = next.clone().err());
        match next {
            Ok(Some(item)) => self.check(item, false).await,
            Ok(None) => self.update(|active| active.progress.finish(self.maintenance.now_ms())),
            Err(_) => sleep(LIST_RETRY_DELAY).await,
        }
    }

    async fn check(&mut self, item: ScrubItem, is_retry: bool) {
        let started = Instant::now();
        let (verdict, bytes) = self.target.check(item, is_retry).await;
        self.update(|RunningScrubber { progress, .. }| {
            progress.record(item, verdict, T::RETRY_DELAY_MAX);
            if !is_retry {
                progress.cursor = Some(item);
                progress.scanned_bytes += bytes;
            }
        });
        let limiter = RateLimiter::new(self.schedule.bytes_per_sec(), 1, started);
        sleep_until(started + limiter.reserve(bytes.max(CHECK_BYTES_MIN), started)).await;
    }

    /// Stores changed progress at an interval, and immediately when a pass starts or ends. Returns the time until
    /// another call is needed.
    async fn save_progress_if_due(&mut self, is_running: bool) -> Option<Duration> {
        let wait = match self.saved_at {
            Some((at, was_running)) if was_running == is_running => {
                T::PROGRESS_SAVE_INTERVAL.saturating_sub(at.elapsed())
            }
            _ => Duration::ZERO,
        };
        if !wait.is_zero() {
            return Some(wait);
        }
        let encoded = self.update(|active| serde_json::to_vec(&active.progress).ok())?;
        if encoded == self.stored_progress {
            return None;
        }
        let encoded = Bytes::from(encoded);
        let error = self.target.save_progress(encoded.clone()).await.err();
        self.saved_at = Some((Instant::now(), is_running));
        if error.is_none() {
            self.stored_progress = encoded;
        }
        let retry_in = error.is_some().then_some(T::PROGRESS_SAVE_INTERVAL);
        self.update(|active| active.save_error = error);
        retry_in
    }
}
