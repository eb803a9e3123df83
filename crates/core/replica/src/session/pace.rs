//! Decides when a session sends. A request costs both nodes wake-ups and the follower a sync, however little it
//! carries, so under load those that no caller waits for are saved (ADR 46):
//!
//! - A request with only the commit index waits for the next entries, which carry the index too.
//! - A follower that the majority keeps overtaking trails: it gets several entries at a time.
//!
//! Both only delay a message, which Raft allows, and both stop as soon as a delay has saved nothing.

use std::sync::Arc;
use std::time::Duration;

use levada_storage::log::Slowness;
use openraft::EntryPayload;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::Request;

/// A group is busy while its entries follow each other within this. In a quiet one the followers learn of a
/// commit at once, and so does a long poll that waits at one of them.
const BUSY_INTERVAL: Duration = Duration::from_millis(4);
/// How long a bare commit waits in a busy group.
const COMMIT_HOLD: Duration = Duration::from_millis(1);

/// A group is crowded after so many requests in a row of [`CROWD_BYTES`], each within [`CROWD_INTERVAL`].
const CROWD_REQUESTS: u32 = 8;
/// Less is the work of a few callers. More pays for its request, and a pause after it would limit the throughput.
const CROWD_BYTES: std::ops::Range<usize> = 4 * 1024..512 * 1024;
const CROWD_INTERVAL: Duration = Duration::from_millis(20);
/// How long a bare commit waits in a crowded group at most.
const CROWD_HOLD_MAX: Duration = Duration::from_millis(10);

/// A follower trails from this score on. To be overtaken adds two, anything else takes one off.
const OVERTAKEN_SCORE: u32 = 4;
/// A trailing follower gets a request after so many entries.
const TRAIL_ENTRIES: u32 = 4;
/// Or after so many, if they fill no more than half of [`CROWD_BYTES`].
const TRAIL_SMALL_ENTRIES: u32 = 8;
/// The longest pause: what a commit loses once, when the other follower stalls.
const TRAIL_PAUSE_MAX: Duration = Duration::from_millis(20);
/// Then it races again, as it may have become the quicker one.
const TRAIL_FOR: Duration = Duration::from_secs(1);

/// A group's one place for a follower that trails. Two would make the majority wait for their pauses.
#[derive(Clone)]
pub(crate) struct Seat {
    place: Arc<Semaphore>,
    disk: Slowness,
}

impl Seat {
    /// That of a group whose leader writes to this disk.
    pub(crate) fn new(disk: Slowness) -> Self {
        let place = Arc::new(Semaphore::new(1));
        Self { place, disk }
    }

    /// Nobody trails on slow disks: there a commit gains more from the quickest two of three syncs than from saved work.
    fn take(&self) -> Option<OwnedSemaphorePermit> {
        if self.disk.is_slow() {
            return None;
        }
        self.place.clone().try_acquire_owned().ok()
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

/// What one session has seen of its group's load.
#[derive(Default)]
pub(super) struct Pace {
    last: Option<Instant>,
    /// Between the last two requests with entries.
    interval: Option<Duration>,
    /// Moving average of the intervals while the group is crowded.
    usual: Duration,
    /// Requests in a row that count towards [`CROWD_REQUESTS`].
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

    /// How long a bare commit waits for entries, if at all.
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

    /// Notes a request that is sent. Returns how long to pause before the next one is taken.
    pub(super) fn sent(&mut self, request: &Request, now: Instant) -> Option<Duration> {
        let bytes = request.entries.iter().map(|entry| match &entry.payload {
            EntryPayload::Normal(command) => command.len(),
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        });
        let bytes: usize = bytes.sum();
        let is_of_crowd = CROWD_BYTES.contains(&bytes);
        if let Some(Trail { until, .. }) = self.trail {
            // Else nothing was merged, or the majority has waited for this follower.
            let has_saved = match &request.entries[..] {
                [first, _, ..] => Some(first.log_id) <= request.leader_commit,
                _ => false,
            };
            if !(is_of_crowd && has_saved && now < until) {
                *self = Self::new(self.seat.clone());
            }
        } else if request.entries.is_empty() {
            // It was held in vain: somebody may be waiting for this commit before it goes on.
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

    /// Notes the answer to a request with entries, and whether these were committed before it came.
    pub(super) fn answered(&mut self, is_overtaken: bool) {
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

    /// A pace that has sent an entry of so many bytes at each interval, and the time of the last.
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
        pace.answered(true);
        pace.answered(true);
        let pause = pace.sent(&request_of(0, 1..2, CROWD), now + 3 * MS);
        assert_eq!(pause, Some(TRAIL_PAUSE_MAX));
        (pace, now + 15 * MS)
    }

    #[test]
    fn a_bare_commit_waits_by_the_load() {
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
    fn a_long_hold_in_vain_is_not_repeated() {
        let (mut pace, now) = after(5 * MS, CROWD);
        pace.sent(&request(1, 0), now + 10 * MS);
        pace.sent(&request_of(1, 2..3, CROWD), now + 11 * MS);
        assert_eq!(pace.commit_hold(), None);
    }

    #[test]
    fn only_an_overtaken_follower_of_a_crowded_group_trails() {
        for (bytes, answers) in [
            (CROWD, &[true, false, false, true, false, false, true][..]),
            (100, &[true; 7]),
            (CROWD_BYTES.end, &[true; 7]),
        ] {
            let (mut pace, mut now) = after(3 * MS, bytes);
            for is_overtaken in answers {
                now += 3 * MS;
                pace.answered(*is_overtaken);
                assert_eq!(pace.sent(&request_of(0, 1..2, bytes), now), None);
            }
        }
    }

    #[test]
    fn a_follower_trails_further_behind_small_entries() {
        for (bytes, pause) in [(32 * 1024, 8 * MS), (33 * 1024, 4 * MS)] {
            let (mut pace, now) = after(MS, bytes);
            pace.answered(true);
            pace.answered(true);
            for request in [request_of(0, 1..2, bytes), request_of(4, 2..6, bytes)] {
                assert_eq!(pace.sent(&request, now + MS), Some(pause));
            }
        }
    }

    #[test]
    fn one_follower_of_a_group_trails_at_a_time() {
        let (mut first, _) = trailing();
        let (mut second, now) = after(3 * MS, CROWD);
        second.seat = first.seat.clone();
        second.answered(true);
        second.answered(true);
        let entry = request_of(0, 1..2, CROWD);
        assert_eq!(second.sent(&entry, now + 3 * MS), None);
        assert_eq!(first.sent(&request(1, 0), now + 5 * MS), None);
        assert_eq!(second.sent(&entry, now + 6 * MS), Some(TRAIL_PAUSE_MAX));
    }

    #[test]
    fn no_follower_trails_while_the_disk_is_slow() {
        let (mut pace, now) = after(3 * MS, CROWD);
        let disk = Slowness::default();
        pace.seat = Seat::new(disk.clone());
        pace.answered(true);
        pace.answered(true);
        let entry = request_of(0, 1..2, CROWD);
        disk.set(true);
        assert_eq!(pace.sent(&entry, now + 3 * MS), None);
        disk.set(false);
        assert_eq!(pace.sent(&entry, now + 6 * MS), Some(TRAIL_PAUSE_MAX));
    }

    #[test]
    fn it_trails_while_the_majority_does_without_it() {
        let merged = request_of(4, 2..6, CROWD);
        let (mut pace, now) = trailing();
        assert_eq!(pace.sent(&merged, now), Some(TRAIL_PAUSE_MAX));
        for (why, request, later) in [
            ("needed", request_of(1, 2..6, CROWD), Duration::ZERO),
            ("one entry", request_of(2, 2..3, CROWD), Duration::ZERO),
            ("no entry", request(1, 0), Duration::ZERO),
            ("far behind", request_of(200, 2..200, CROWD), Duration::ZERO),
            ("races again", request_of(4, 2..6, CROWD), TRAIL_FOR),
        ] {
            let (mut pace, now) = trailing();
            assert_eq!(pace.sent(&request, now + later), None, "{why}");
            assert_eq!(pace.sent(&merged, now + later + MS), None, "{why}");
        }
    }
}
