//! Flow control of a replication session. Every request costs a wake-up on both nodes and a sync on the follower,
//! however small it is. Under load, two kinds of requests that no caller waits for are therefore merged (ADR 46):
//!
//! - A commit-only request lingers for the next entries, which carry the commit index too.
//! - A slow follower, which the quorum repeatedly commits without, receives several entries per request.
//!
//! Both only delay messages, which Raft allows, and both stop as soon as a delay has saved no request.

use std::sync::Arc;
use std::time::Duration;

use levada_storage::log::Slowness;
use openraft::EntryPayload;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::Request;

/// A group is busy while its entries arrive within this interval. In an idle group, commits are sent immediately, so
/// that long polls on the followers are not delayed.
const BUSY_INTERVAL: Duration = Duration::from_millis(4);
/// How long a commit-only request lingers in a busy group.
const COMMIT_HOLD: Duration = Duration::from_millis(1);

/// A group is heavily loaded after this many consecutive requests of [`HEAVY_LOAD_BYTES`], each within
/// [`HEAVY_LOAD_INTERVAL`].
const CROWD_REQUESTS: u32 = 8;
/// Smaller requests come from only a few callers. Larger ones amortize their cost, and a delay would limit throughput.
const CROWD_BYTES: std::ops::Range<usize> = 4 * 1024..512 * 1024;
const CROWD_INTERVAL: Duration = Duration::from_millis(20);
/// The longest that a commit-only request lingers in a heavily loaded group.
const CROWD_HOLD_MAX: Duration = Duration::from_millis(10);

/// A follower is batched from this score up. Missing the quorum adds two, and any other response subtracts one.
const OVERTAKEN_SCORE: u32 = 4;
/// Target number of entries per request to a batched follower.
const TRAIL_ENTRIES: u32 = 4;
/// The target for small entries, which together fill at most half of [`HEAVY_LOAD_BYTES`].
const TRAIL_SMALL_ENTRIES: u32 = 8;
/// The longest delay between batches. It bounds the one-time commit latency if the other follower stalls.
const TRAIL_PAUSE_MAX: Duration = Duration::from_millis(20);
/// Batching stops after this time, because the follower may have become the faster one.
const TRAIL_FOR: Duration = Duration::from_secs(1);

/// A group's single slot for a batched follower. With two batched followers, the quorum would wait for their delays.
#[derive(Clone)]
pub(crate) struct Seat {
    permit: Arc<Semaphore>,
    disk: Slowness,
}

impl Seat {
    /// Creates the slot for a group whose leader writes to `disk`.
    pub(crate) fn new(disk: Slowness) -> Self {
        let permit = Arc::new(Semaphore::new(1));
        Self { permit, disk }
    }

    /// Fails on a slow disk, where committing on the fastest two of three syncs gains more than batching saves.
    fn take(&self) -> Option<OwnedSemaphorePermit> {
        if self.disk.is_slow() {
            return None;
        }
        self.permit.clone().try_acquire_owned().ok()
    }
}

impl Default for Seat {
    fn default() -> Self {
        Self::new(Slowness::default())
    }
}

struct Trail {
    until: Instant,
    _seat: OwnedSemaphorePermit,
}

/// Tracks a group's load as seen by one session, and derives the delays.
#[derive(Default)]
pub(super) struct Pace {
    last: Option<Instant>,
    /// Time between the last two requests with entries.
    interval: Option<Duration>,
    /// Moving average of the intervals under heavy load.
    usual: Duration,
    /// Consecutive requests that count towards [`HEAVY_LOAD_REQUESTS`].
    crowded: u32,
    overtaken: u32,
    seat: Seat,
    trail: Option<Trail>,
}

impl Pace {
    pub(super) fn new(seat: Seat) -> Self {
        Self {
            seat,
            ..Self::default()
        }
    }

    /// How long a commit-only request waits for entries, if at all.
    pub(super) fn commit_hold(&self) -> Option<Duration> {
        if self.trail.is_some() {
            None
        } else if self.is_crowded() {
            Some((2 * self.usual).clamp(COMMIT_HOLD, CROWD_HOLD_MAX))
        } else {
            let is_busy = self.interval.is_some_and(|took| took < BUSY_INTERVAL);
            is_busy.then_some(COMMIT_HOLD)
        }
    }

    /// Records a sent request. Returns how long to wait before taking the next one.
    pub(super) fn sent(&mut self, request: &Request, now: Instant) -> Option<Duration> {
        let bytes = request.entries.iter().map(|entry| match &entry.payload {
            EntryPayload::Normal(command) => command.len(),
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        });
        let bytes: usize = bytes.sum();
        let is_of_crowd = CROWD_BYTES.contains(&bytes);
        if let Some(Trail { until, .. }) = self.trail {
            // Batching helped only if it merged entries and the quorum did not wait for this follower.
            let has_saved = match &request.entries[..] {
                [first, _, ..] => Some(first.log_id) <= request.leader_commit,
                _ => false,
            };
            if !(is_of_crowd && has_saved && now < until) {
                *self = Self::new(self.seat.clone());
            }
        } else if request.entries.is_empty() {
            // Lingering saved nothing, and a client may be waiting for this commit before it sends more.
            if self.is_crowded() {
                self.crowded = 0;
            }
        } else {
            self.entries_sent(is_of_crowd, now);
        }
        let entry_bytes = bytes / request.entries.len().max(1);
        let are_small = entry_bytes * TRAIL_SMALL_ENTRIES as usize <= CROWD_BYTES.end / 2;
        let entries = if are_small {
            TRAIL_SMALL_ENTRIES
        } else {
            TRAIL_ENTRIES
        };
        let pause = (entries * self.usual).min(TRAIL_PAUSE_MAX);
        self.trail.is_some().then_some(pause)
    }

    /// Records the response to a request with entries, and whether they were committed before it arrived.
    pub(super) fn record_response(&mut self, is_overtaken: bool) {
        self.overtaken = if is_overtaken {
            (self.overtaken + 2).min(OVERTAKEN_SCORE + 1)
        } else {
            self.overtaken.saturating_sub(1)
        };
    }

    fn entries_sent(&mut self, is_of_crowd: bool, now: Instant) {
        self.interval = self.last.replace(now).map(|last| now - last);
        let close = self.interval.filter(|took| *took < CROWD_INTERVAL);
        let Some(interval) = close.filter(|_| is_of_crowd) else {
            self.crowded = 0;
            return;
        };
        self.usual = match self.crowded {
            0 => interval,
            _ => (3 * self.usual + interval) / 4,
        };
        self.crowded = (self.crowded + 1).min(CROWD_REQUESTS);
        if self.is_crowded()
            && self.overtaken >= OVERTAKEN_SCORE
            && let Some(seat) = self.seat.take()
        {
            tracing::debug!(interval = ?self.usual, "batching replication to a slower follower");
            self.trail = Some(Trail {
                until: now + TRAIL_FOR,
                _seat: seat,
            });
        }
    }

    const fn is_crowded(&self) -> bool {
        self.crowded >= CROWD_REQUESTS
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{request, request_of};
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const CROWD: usize = CROWD_BYTES.start;

    /// Returns the state after entries of `bytes` were sent at each `interval`, and the time of the last one.
    fn after(interval: Duration, bytes: usize) -> (Pace, Instant) {
        let (mut pace, mut now) = (Pace::default(), Instant::now());
        for _ in 0..=CROWD_REQUESTS {
            now += interval;
            assert_eq!(pace.sent(&request_of(0, 1..2, bytes), now), None);
        }
        (pace, now)
    }

    fn trailing() -> (Pace, Instant) {
        let (mut pace, now) = after(3 * MS, CROWD);
        pace.record_response(true);
        pace.record_response(true);
        let pause = pace.sent(&request_of(0, 1..2, CROWD), now + 3 * MS);
        assert_eq!(pause, Some(TRAIL_PAUSE_MAX));
        (pace, now + 15 * MS)
    }

    #[test]
    fn commit_linger_depends_on_load() {
        assert_eq!(Pace::default().commit_hold(), None);
        for (interval, bytes, hold) in [
            (3 * MS, 100, Some(COMMIT_HOLD)),
            (BUSY_INTERVAL, 100, None),
            (3 * MS, CROWD, Some(6 * MS)),
            (9 * MS, CROWD, Some(CROWD_HOLD_MAX)),
            (CROWD_INTERVAL, CROWD, None),
            (9 * MS, CROWD_BYTES.end, None),
        ] {
            let (pace, _) = after(interval, bytes);
            assert_eq!(pace.commit_hold(), hold, "{interval:?}, {bytes}");
        }
    }

    #[test]
    fn long_linger_that_saved_nothing_is_not_repeated() {
        let (mut pace, now) = after(5 * MS, CROWD);
        pace.sent(&request(1, 0), now + 10 * MS);
        pace.sent(&request_of(1, 2..3, CROWD), now + 11 * MS);
        assert_eq!(pace.commit_hold(), None);
    }

    #[test]
    fn follower_is_not_batched_unless_slow_and_heavily_loaded() {
        for (bytes, responses) in [
            (CROWD, &[true, false, false, true, false, false, true][..]),
            (100, &[true; 7]),
            (CROWD_BYTES.end, &[true; 7]),
        ] {
            let (mut pace, mut now) = after(3 * MS, bytes);
            for is_overtaken in responses {
                now += 3 * MS;
                pace.record_response(*is_overtaken);
                assert_eq!(pace.sent(&request_of(0, 1..2, bytes), now), None);
            }
        }
    }

    #[test]
    fn small_entries_get_larger_batches() {
        for (bytes, pause) in [(32 * 1024, 8 * MS), (33 * 1024, 4 * MS)] {
            let (mut pace, now) = after(MS, bytes);
            pace.record_response(true);
            pace.record_response(true);
            for request in [request_of(0, 1..2, bytes), request_of(4, 2..6, bytes)] {
                assert_eq!(pace.sent(&request, now + MS), Some(pause));
            }
        }
    }

    #[test]
    fn only_one_follower_per_group_is_batched() {
        let (mut first, _) = trailing();
        let (mut second, now) = after(3 * MS, CROWD);
        second.seat = first.seat.clone();
        second.record_response(true);
        second.record_response(true);
        let entry = request_of(0, 1..2, CROWD);
        assert_eq!(second.sent(&entry, now + 3 * MS), None);
        assert_eq!(first.sent(&request(1, 0), now + 5 * MS), None);
        assert_eq!(second.sent(&entry, now + 6 * MS), Some(TRAIL_PAUSE_MAX));
    }

    #[test]
    fn no_follower_is_batched_while_disk_is_slow() {
        let (mut pace, now) = after(3 * MS, CROWD);
        let disk = Slowness::default();
        pace.seat = Seat::new(disk.clone());
        pace.record_response(true);
        pace.record_response(true);
        let entry = request_of(0, 1..2, CROWD);
        disk.set(true);
        assert_eq!(pace.sent(&entry, now + 3 * MS), None);
        disk.set(false);
        assert_eq!(pace.sent(&entry, now + 6 * MS), Some(TRAIL_PAUSE_MAX));
    }

    #[test]
    fn batching_continues_only_while_quorum_commits_without_the_follower() {
        let merged = request_of(4, 2..6, CROWD);
        let (mut pace, now) = trailing();
        assert_eq!(pace.sent(&merged, now), Some(TRAIL_PAUSE_MAX));
        for (why, request, later) in [
            ("needed", request_of(1, 2..6, CROWD), Duration::ZERO),
            ("one entry", request_of(2, 2..3, CROWD), Duration::ZERO),
            ("no entry", request(1, 0), Duration::ZERO),
            ("far behind", request_of(200, 2..200, CROWD), Duration::ZERO),
            ("expired", request_of(4, 2..6, CROWD), TRAIL_FOR),
        ] {
            let (mut pace, now) = trailing();
            assert_eq!(pace.sent(&request, now + later), None, "{why}");
            assert_eq!(pace.sent(&merged, now + later + MS), None, "{why}");
        }
    }
}
