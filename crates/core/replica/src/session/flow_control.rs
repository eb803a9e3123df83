//! Flow control of a replication session. Every request costs a wake-up on both nodes and a sync on the follower,
//! however small it is. Under load, two kinds of requests that no caller waits for are therefore merged:
//!
//! - A commit-only request lingers for the next entries, which carry the commit index too.
//! - A slow follower, which the quorum repeatedly commits without, receives several entries per request.
//!
//! Both only delay messages, which Raft allows, and both stop as soon as a delay has saved no request. Batching also
//! stops if it delays a commit, or if the leader's disk is slow. Long polls and reads on a batched follower can lag by
//! `BATCH_DELAY_MAX`.

use std::sync::Arc;
use std::time::Duration;

use levada_storage::log::SlowDiskFlag;
use openraft::EntryPayload;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::Request;

/// A group is busy while its entries arrive within this interval. In an idle group, commits are sent immediately, so
/// that long polls on the followers are not delayed.
const BUSY_INTERVAL: Duration = Duration::from_millis(4);
/// How long a commit-only request lingers in a busy group.
const COMMIT_LINGER: Duration = Duration::from_millis(1);

/// A group is heavily loaded after this many consecutive requests whose size is in [`HEAVY_LOAD_BYTES`], each within
/// [`HEAVY_LOAD_INTERVAL`] of the previous one.
const HEAVY_LOAD_REQUESTS: u32 = 8;
/// The request sizes that count as heavy load. Smaller requests come from only a few callers. Larger ones already
/// amortize their cost, and delaying them would limit throughput.
const HEAVY_LOAD_BYTES: std::ops::Range<usize> = 4 * 1024..512 * 1024;
const HEAVY_LOAD_INTERVAL: Duration = Duration::from_millis(20);
/// The longest that a commit-only request lingers in a heavily loaded group.
const COMMIT_LINGER_MAX: Duration = Duration::from_millis(10);

/// The slowness score at which requests to a follower are batched. A response that arrives after its entries were
/// committed adds two, and any other response subtracts one.
const SLOW_SCORE_MIN: u32 = 4;
/// Target number of entries per request to a batched follower.
const ENTRIES_PER_BATCH: u32 = 4;
/// Target number of entries per request to a batched follower, if that many fit in half the upper bound of
/// [`HEAVY_LOAD_BYTES`].
const SMALL_ENTRIES_PER_BATCH: u32 = 8;
/// Maximum delay between batches. If the faster follower stalls, one commit waits up to this long for the batched one.
const BATCH_DELAY_MAX: Duration = Duration::from_millis(20);
/// Batching stops after this time, because the follower may have become the faster one.
const BATCHING_DURATION: Duration = Duration::from_secs(1);

/// Allows at most one follower per group to receive batched requests. With two, every commit would wait for a batching
/// delay.
#[derive(Clone)]
pub(crate) struct BatchingSlot {
    permit: Arc<Semaphore>,
    disk: SlowDiskFlag,
}

impl BatchingSlot {
    /// Creates the slot for a group whose leader writes to `disk`.
    pub(crate) fn new(disk: SlowDiskFlag) -> Self {
        let permit = Arc::new(Semaphore::new(1));
        Self { permit, disk }
    }

    /// Acquires the slot if it is free. Returns `None` if the leader's disk is slow: batching would then cost more than
    /// it saves, because commits could no longer complete on the two fastest of the three disks.
    fn try_acquire(&self) -> Option<OwnedSemaphorePermit> {
        if self.disk.is_slow() {
            return None;
        }
        self.permit.clone().try_acquire_owned().ok()
    }
}

impl Default for BatchingSlot {
    fn default() -> Self {
        Self::new(SlowDiskFlag::default())
    }
}

struct Batching {
    until: Instant,
    _slot: OwnedSemaphorePermit,
}

/// Tracks a group's load as seen by one session, and derives the delays.
#[derive(Default)]
pub(super) struct FlowControl {
    last: Option<Instant>,
    /// Time between the last two requests with entries.
    interval: Option<Duration>,
    /// Moving average of the intervals under heavy load.
    mean_interval: Duration,
    /// Consecutive requests that count towards [`HEAVY_LOAD_REQUESTS`].
    heavy_requests: u32,
    slow_score: u32,
    batching_slot: BatchingSlot,
    batching: Option<Batching>,
}

impl FlowControl {
    pub(super) fn new(batching_slot: BatchingSlot) -> Self {
        Self {
            batching_slot,
            ..Self::default()
        }
    }

    /// How long a commit-only request waits for entries, if at all.
    pub(super) fn commit_linger(&self) -> Option<Duration> {
        if self.batching.is_some() {
            None
        } else if self.is_heavily_loaded() {
            Some((2 * self.mean_interval).clamp(COMMIT_LINGER, COMMIT_LINGER_MAX))
        } else {
            let is_busy = self.interval.is_some_and(|took| took < BUSY_INTERVAL);
            is_busy.then_some(COMMIT_LINGER)
        }
    }

    /// Records a sent request. Returns how long to wait before taking the next one.
    pub(super) fn record_sent(&mut self, request: &Request, now: Instant) -> Option<Duration> {
        let bytes = request.entries.iter().map(|entry| match &entry.payload {
            EntryPayload::Normal(command) => command.len(),
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        });
        let bytes: usize = bytes.sum();
        let is_heavy = HEAVY_LOAD_BYTES.contains(&bytes);
        if let Some(Batching { until, .. }) = self.batching {
            // Batching helped only if it merged entries and the quorum did not wait for this follower.
            let has_saved = match &request.entries[..] {
                [first, _, ..] => Some(first.log_id) <= request.leader_commit,
                _ => false,
            };
            if !(is_heavy && has_saved && now < until) {
                *self = Self::new(self.batching_slot.clone());
            }
        } else if request.entries.is_empty() {
            // No entries arrived while this commit-only request lingered. A client may be waiting for the commit before
            // it sends more, so stop using the long linger time.
            if self.is_heavily_loaded() {
                self.heavy_requests = 0;
            }
        } else {
            self.record_entries_sent(is_heavy, now);
        }
        let entry_bytes = bytes / request.entries.len().max(1);
        let are_small = entry_bytes * SMALL_ENTRIES_PER_BATCH as usize <= HEAVY_LOAD_BYTES.end / 2;
        let entries = if are_small {
            SMALL_ENTRIES_PER_BATCH
        } else {
            ENTRIES_PER_BATCH
        };
        let pause = (entries * self.mean_interval).min(BATCH_DELAY_MAX);
        self.batching.is_some().then_some(pause)
    }

    /// Records the response to a request with entries, and whether they were committed before it arrived.
    pub(super) fn record_response(&mut self, missed_quorum: bool) {
        self.slow_score = if missed_quorum {
            (self.slow_score + 2).min(SLOW_SCORE_MIN + 1)
        } else {
            self.slow_score.saturating_sub(1)
        };
    }

    fn record_entries_sent(&mut self, is_heavy: bool, now: Instant) {
        self.interval = self.last.replace(now).map(|last| now - last);
        let close = self.interval.filter(|took| *took < HEAVY_LOAD_INTERVAL);
        let Some(interval) = close.filter(|_| is_heavy) else {
            self.heavy_requests = 0;
            return;
        };
        self.mean_interval = match self.heavy_requests {
            0 => interval,
            _ => (3 * self.mean_interval + interval) / 4,
        };
        self.heavy_requests = (self.heavy_requests + 1).min(HEAVY_LOAD_REQUESTS);
        if self.is_heavily_loaded()
            && self.slow_score >= SLOW_SCORE_MIN
            && let Some(batching_slot) = self.batching_slot.try_acquire()
        {
            tracing::debug!(interval = ?self.mean_interval, "batching replication to a slower follower");
            self.batching = Some(Batching {
                until: now + BATCHING_DURATION,
                _slot: batching_slot,
            });
        }
    }

    const fn is_heavily_loaded(&self) -> bool {
        self.heavy_requests >= HEAVY_LOAD_REQUESTS
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{request, request_with};
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const HEAVY_REQUEST_BYTES: usize = HEAVY_LOAD_BYTES.start;

    /// Returns the state after entries of `bytes` were sent at each `interval`, and the time of the last one.
    fn flow_after_requests(interval: Duration, bytes: usize) -> (FlowControl, Instant) {
        let (mut flow, mut now) = (FlowControl::default(), Instant::now());
        for _ in 0..=HEAVY_LOAD_REQUESTS {
            now += interval;
            assert_eq!(flow.record_sent(&request_with(0, 1..2, bytes), now), None);
        }
        (flow, now)
    }

    fn batching() -> (FlowControl, Instant) {
        let (mut flow, now) = flow_after_requests(3 * MS, HEAVY_REQUEST_BYTES);
        flow.record_response(true);
        flow.record_response(true);
        let pause = flow.record_sent(&request_with(0, 1..2, HEAVY_REQUEST_BYTES), now + 3 * MS);
        assert_eq!(pause, Some(BATCH_DELAY_MAX));
        (flow, now + 15 * MS)
    }

    #[test]
    fn commit_linger_depends_on_load() {
        assert_eq!(FlowControl::default().commit_linger(), None);
        for (interval, bytes, linger) in [
            (3 * MS, 100, Some(COMMIT_LINGER)),
            (BUSY_INTERVAL, 100, None),
            (3 * MS, HEAVY_REQUEST_BYTES, Some(6 * MS)),
            (9 * MS, HEAVY_REQUEST_BYTES, Some(COMMIT_LINGER_MAX)),
            (HEAVY_LOAD_INTERVAL, HEAVY_REQUEST_BYTES, None),
            (9 * MS, HEAVY_LOAD_BYTES.end, None),
        ] {
            let (flow, _) = flow_after_requests(interval, bytes);
            assert_eq!(flow.commit_linger(), linger, "{interval:?}, {bytes}");
        }
    }

    #[test]
    fn long_commit_linger_stops_after_no_entries_arrive_during_it() {
        let (mut flow, now) = flow_after_requests(5 * MS, HEAVY_REQUEST_BYTES);
        flow.record_sent(&request(1, 0), now + 10 * MS);
        flow.record_sent(&request_with(1, 2..3, HEAVY_REQUEST_BYTES), now + 11 * MS);
        assert_eq!(flow.commit_linger(), None);
    }

    #[test]
    fn follower_is_not_batched_unless_slow_and_heavily_loaded() {
        for (bytes, responses) in [
            (
                HEAVY_REQUEST_BYTES,
                &[true, false, false, true, false, false, true][..],
            ),
            (100, &[true; 7]),
            (HEAVY_LOAD_BYTES.end, &[true; 7]),
        ] {
            let (mut flow, mut now) = flow_after_requests(3 * MS, bytes);
            for missed_quorum in responses {
                now += 3 * MS;
                flow.record_response(*missed_quorum);
                assert_eq!(flow.record_sent(&request_with(0, 1..2, bytes), now), None);
            }
        }
    }

    #[test]
    fn small_entries_get_larger_batches() {
        for (bytes, pause) in [(32 * 1024, 8 * MS), (33 * 1024, 4 * MS)] {
            let (mut flow, now) = flow_after_requests(MS, bytes);
            flow.record_response(true);
            flow.record_response(true);
            for request in [request_with(0, 1..2, bytes), request_with(4, 2..6, bytes)] {
                assert_eq!(flow.record_sent(&request, now + MS), Some(pause));
            }
        }
    }

    #[test]
    fn only_one_follower_per_group_is_batched() {
        let (mut first, _) = batching();
        let (mut second, now) = flow_after_requests(3 * MS, HEAVY_REQUEST_BYTES);
        second.batching_slot = first.batching_slot.clone();
        second.record_response(true);
        second.record_response(true);
        let entry = request_with(0, 1..2, HEAVY_REQUEST_BYTES);
        assert_eq!(second.record_sent(&entry, now + 3 * MS), None);
        assert_eq!(first.record_sent(&request(1, 0), now + 5 * MS), None);
        assert_eq!(
            second.record_sent(&entry, now + 6 * MS),
            Some(BATCH_DELAY_MAX)
        );
    }

    #[test]
    fn no_follower_is_batched_while_disk_is_slow() {
        let (mut flow, now) = flow_after_requests(3 * MS, HEAVY_REQUEST_BYTES);
        let disk = SlowDiskFlag::default();
        flow.batching_slot = BatchingSlot::new(disk.clone());
        flow.record_response(true);
        flow.record_response(true);
        let entry = request_with(0, 1..2, HEAVY_REQUEST_BYTES);
        disk.set(true);
        assert_eq!(flow.record_sent(&entry, now + 3 * MS), None);
        disk.set(false);
        assert_eq!(
            flow.record_sent(&entry, now + 6 * MS),
            Some(BATCH_DELAY_MAX)
        );
    }

    #[test]
    fn batching_continues_only_while_quorum_commits_without_the_follower() {
        let merged = request_with(4, 2..6, HEAVY_REQUEST_BYTES);
        let (mut flow, now) = batching();
        assert_eq!(flow.record_sent(&merged, now), Some(BATCH_DELAY_MAX));
        for (reason, request, later) in [
            (
                "needed",
                request_with(1, 2..6, HEAVY_REQUEST_BYTES),
                Duration::ZERO,
            ),
            (
                "one entry",
                request_with(2, 2..3, HEAVY_REQUEST_BYTES),
                Duration::ZERO,
            ),
            ("no entry", request(1, 0), Duration::ZERO),
            (
                "far behind",
                request_with(200, 2..200, HEAVY_REQUEST_BYTES),
                Duration::ZERO,
            ),
            (
                "expired",
                request_with(4, 2..6, HEAVY_REQUEST_BYTES),
                BATCHING_DURATION,
            ),
        ] {
            let (mut flow, now) = batching();
            assert_eq!(flow.record_sent(&request, now + later), None, "{reason}");
            assert_eq!(
                flow.record_sent(&merged, now + later + MS),
                None,
                "{reason}"
            );
        }
    }
}
