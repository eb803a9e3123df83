//! Cluster time: the time of day on which the wall clocks of a majority of the members agree (ADR 11).
//!
//! It advances with the monotonic clock. [`ClusterClock::adjust`] moves it only as far as a majority's wall clocks
//! require, so a minority's clocks cannot move it at all. The `cluster` crate collects the samples.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use levada_types::{Timestamp, boxed};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// Threshold for detecting a wall clock jump: the difference from the time that the monotonic clock predicts.
const CLOCK_JUMP_MS_MIN: u64 = 100;
/// Maximum spread of a majority's clocks at which this node uses its own wall clock as cluster time, provided that its
/// clock lies within their range.
const TRUSTED_SPREAD_MS_MAX: u64 = 100;
/// Maximum spread of a majority's clocks at which a starting cluster can establish cluster time.
const START_SPREAD_MS_MAX: u64 = 10_000;
/// Maximum offset from cluster time before a wall clock counts as skewed. For hysteresis, the clock then remains skewed
/// until the offset is at most half of this limit.
const SKEW_MS_MAX: u64 = 2_000;

/// One reading of another member's clocks.
#[derive(Clone, Copy, Debug)]
pub struct ClockSample {
    /// The member's wall clock.
    pub wall: Timestamp,
    /// The member's cluster time; `None` if it is unknown, or unverified after a jump of the member's wall clock.
    pub cluster_time: Option<Timestamp>,
    /// When the request was sent.
    pub sent: Instant,
    /// When the response arrived.
    pub received: Instant,
}

/// Cluster time, wall clock and monotonic clock, as read at the latest adjustment.
#[derive(Clone, Copy, Debug)]
struct LastAdjustment {
    cluster: Timestamp,
    wall: Timestamp,
    monotonic: Instant,
}

#[derive(Clone, Copy, Debug, Default)]
struct State {
    /// None until this node has learned the cluster time.
    last_adjustment: Option<LastAdjustment>,
    /// A single node is its own majority, and follows its wall clock immediately.
    is_single_node: bool,
    is_skewed: bool,
}

enum ClockReading {
    Unknown,
    /// The wall clock has jumped. Either the wall clock is wrong, or the machine was suspended and the contained
    /// cluster time is stale.
    Unverified(Timestamp),
    Verified(Timestamp),
}

/// A node's view of cluster time.
pub struct ClusterClock {
    wall: Arc<dyn Fn() -> Timestamp + Send + Sync>,
    state: Mutex<State>,
    is_known: watch::Sender<bool>,
    jumped: Notify,
}

impl ClusterClock {
    /// Creates the clock for a cluster of `members` nodes. With several nodes, cluster time is unknown until
    /// [`Self::adjust`] sets it.
    pub fn new(wall: Arc<dyn Fn() -> Timestamp + Send + Sync>, members: usize) -> Self {
        let is_single_node = members <= 1;
        Self {
            wall,
            state: Mutex::new(State {
                is_single_node,
                ..State::default()
            }),
            is_known: watch::Sender::new(is_single_node),
            jumped: Notify::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read(&self) -> ClockReading {
        let state = *self.lock();
        let wall = self.wall();
        if state.is_single_node {
            return ClockReading::Verified(wall);
        }
        let Some(last_adjustment) = state.last_adjustment else {
            return ClockReading::Unknown;
        };
        let elapsed = last_adjustment.monotonic.elapsed();
        if distance_ms(wall, last_adjustment.wall + elapsed) > CLOCK_JUMP_MS_MIN {
            self.jumped.notify_one();
            return ClockReading::Unverified(last_adjustment.cluster + elapsed);
        }
        ClockReading::Verified(last_adjustment.cluster + (wall - last_adjustment.wall))
    }

    /// The machine's wall clock. It may be wrong, and it may jump.
    pub fn wall(&self) -> Timestamp {
        (self.wall)()
    }

    /// Cluster time; None until this node has learned it.
    pub fn now(&self) -> Option<Timestamp> {
        match self.read() {
            ClockReading::Unknown => None,
            ClockReading::Unverified(now) | ClockReading::Verified(now) => Some(now),
        }
    }

    /// Cluster time, or the wall clock until this node has learned it.
    pub fn now_or_wall(&self) -> Timestamp {
        self.now().unwrap_or_else(|| self.wall())
    }

    /// Cluster time for timestamping an entry. After a jump of the wall clock, returns `None` until a majority has been
    /// sampled.
    pub fn verified_now(&self) -> Option<Timestamp> {
        match self.read() {
            ClockReading::Unknown | ClockReading::Unverified(_) => None,
            ClockReading::Verified(now) => Some(now),
        }
    }

    /// Whether this node has learned the cluster time since it started.
    pub fn is_known(&self) -> bool {
        *self.is_known.borrow()
    }

    /// Waits until [`Self::is_known`].
    #[boxed]
    pub async fn wait_until_known(&self) {
        // Cannot fail: `self` holds the sender.
        let _ = self.is_known.subscribe().wait_for(|known| *known).await;
    }

    /// Waits until a reader has detected a jump of the wall clock. Supports only one waiter.
    #[boxed]
    pub async fn wait_for_jump(&self) {
        self.jumped.notified().await;
    }

    /// Whether the wall clock disagreed with cluster time at the latest adjustment.
    pub fn is_skewed(&self) -> bool {
        self.lock().is_skewed
    }

    /// How far the wall clock is ahead of cluster time, in milliseconds; negative if it is behind.
    pub fn offset_ms(&self) -> i64 {
        let signed = |time: Timestamp| time.as_millis().cast_signed();
        let offset = |now| signed(self.wall()).saturating_sub(signed(now));
        self.now().map_or(0, offset)
    }

    /// Adjusts cluster time to samples of distinct other members. `members` includes this node and those that did not
    /// respond.
    pub fn adjust(&self, members: usize, samples: &[ClockSample]) {
        let mut state = self.lock();
        let (wall, mut monotonic) = (self.wall(), Instant::now());
        if let Some(last_adjustment) = state.last_adjustment {
            // Timestamps are whole milliseconds. Carry the fraction over, so that rounding errors do not accumulate.
            let remainder = (monotonic - last_adjustment.monotonic).subsec_nanos() % 1_000_000;
            monotonic -= Duration::from_nanos(remainder.into());
        }
        let peer_time =
            |sample: &ClockSample| Some(sample.cluster_time? + sample.received.elapsed());
        let current = match state.last_adjustment {
            Some(last_adjustment) => {
                Some(last_adjustment.cluster + (monotonic - last_adjustment.monotonic))
            }
            None if state.is_single_node => Some(wall),
            None => samples.iter().filter_map(peer_time).min(),
        };
        let cluster = match (majority_range(members, wall, samples), current) {
            (Some((from, to)), _)
                if to.millis_since(from) <= TRUSTED_SPREAD_MS_MAX
                    && (from..=to).contains(&wall) =>
            {
                wall
            }
            (Some((from, to)), Some(current)) => current.min(to).max(from),
            (Some((from, to)), None) if to.millis_since(from) <= START_SPREAD_MS_MAX => from,
            (None, Some(current)) if state.last_adjustment.is_none() => current,
            _ => return,
        };
        let tolerance_ms = SKEW_MS_MAX / if state.is_skewed { 2 } else { 1 };
        *state = State {
            last_adjustment: Some(LastAdjustment {
                cluster,
                wall,
                monotonic,
            }),
            is_single_node: members <= 1,
            is_skewed: distance_ms(wall, cluster) > tolerance_ms,
        };
        self.is_known.send_replace(true);
    }
}

/// The range in which the majority's time lies: from the latest time that a majority's clocks have certainly reached,
/// to the earliest that they have certainly not passed. `None` without samples from a majority.
fn majority_range(
    members: usize,
    own: Timestamp,
    samples: &[ClockSample],
) -> Option<(Timestamp, Timestamp)> {
    /// Allows for the rounding of two timestamps down to milliseconds.
    const ROUNDING_MARGIN: Duration = Duration::from_millis(2);
    let sorted = |bound: fn(&ClockSample) -> Timestamp| {
        let mut times: Vec<_> = samples.iter().map(bound).chain([own]).collect();
        times.sort_unstable();
        times.into_iter()
    };
    let from = sorted(|s| s.wall + s.received.elapsed()).nth_back(members / 2)?;
    let to = sorted(|s| s.wall + s.sent.elapsed() + ROUNDING_MARGIN).nth(members / 2)?;
    Some((from, to))
}

fn distance_ms(a: Timestamp, b: Timestamp) -> u64 {
    a.as_millis().abs_diff(b.as_millis())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    use super::*;

    const WEEK_MS: u64 = 7 * 86_400_000;
    const TRUE_TIME_MS: u64 = 3_000 * WEEK_MS;

    fn clock(wall_ms: u64, members: usize) -> (ClusterClock, Arc<AtomicU64>) {
        let wall = Arc::new(AtomicU64::new(wall_ms));
        let shared = wall.clone();
        let read = move || Timestamp::from_millis(shared.load(Relaxed));
        (ClusterClock::new(Arc::new(read), members), wall)
    }

    fn sample(wall_ms: u64) -> ClockSample {
        ClockSample {
            wall: Timestamp::from_millis(wall_ms),
            cluster_time: None,
            sent: Instant::now(),
            received: Instant::now(),
        }
    }

    #[track_caller]
    fn assert_time(clock: &ClusterClock, expected_ms: u64) {
        let timestamp = clock.verified_now().unwrap().as_millis();
        assert!(
            timestamp.abs_diff(expected_ms) <= 2,
            "{timestamp} != {expected_ms}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn local_clock_jump_suspends_timestamps_until_majority_is_sampled() {
        for wrong in [TRUE_TIME_MS + WEEK_MS, TRUE_TIME_MS - WEEK_MS] {
            let (clock, wall) = clock(TRUE_TIME_MS, 3);
            clock.adjust(3, &[sample(TRUE_TIME_MS)]);
            wall.store(wrong, Relaxed);
            clock.adjust(3, &[]);
            assert_eq!(clock.verified_now(), None);
            assert_eq!(clock.now(), Some(Timestamp::from_millis(TRUE_TIME_MS)));
            clock.adjust(3, &[sample(TRUE_TIME_MS)]);
            assert_time(&clock, TRUE_TIME_MS);
            assert!(clock.is_skewed());
            wall.store(TRUE_TIME_MS, Relaxed);
            clock.adjust(3, &[sample(TRUE_TIME_MS)]);
            assert!(!clock.is_skewed());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn minority_cannot_move_cluster_time() {
        let (clock, _) = clock(TRUE_TIME_MS, 5);
        clock.adjust(5, &[sample(TRUE_TIME_MS); 2]);
        for wrong in [0, TRUE_TIME_MS + WEEK_MS, u64::MAX] {
            clock.adjust(5, &[sample(wrong); 2]);
            assert_time(&clock, TRUE_TIME_MS);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn majority_moves_cluster_time_in_both_directions() {
        let (clock, _) = clock(TRUE_TIME_MS, 3);
        for time in [TRUE_TIME_MS, TRUE_TIME_MS + WEEK_MS, TRUE_TIME_MS - WEEK_MS] {
            clock.adjust(3, &[sample(time); 2]);
            assert_time(&clock, time);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn starting_node_learns_cluster_time_only_from_agreeing_majority_or_running_peer() {
        let (clock, _) = clock(TRUE_TIME_MS + WEEK_MS, 3);
        clock.adjust(3, &[sample(TRUE_TIME_MS)]);
        assert!(!clock.is_known() && clock.now().is_none());
        let running = ClockSample {
            cluster_time: Some(Timestamp::from_millis(TRUE_TIME_MS)),
            ..sample(TRUE_TIME_MS)
        };
        clock.adjust(3, &[running]);
        assert_time(&clock, TRUE_TIME_MS);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_clock_sample_responses_do_not_move_cluster_time() {
        let (clock, wall) = clock(TRUE_TIME_MS, 3);
        let mut slow = sample(TRUE_TIME_MS);
        clock.adjust(3, &[slow]);
        tokio::time::advance(Duration::from_secs(5)).await;
        wall.store(TRUE_TIME_MS + 5_000, Relaxed);
        slow.received = Instant::now();
        clock.adjust(3, &[slow; 2]);
        assert_time(&clock, TRUE_TIME_MS + 5_000);
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_adjustments_do_not_accumulate_rounding_error() {
        let (clock, wall) = clock(TRUE_TIME_MS, 3);
        clock.adjust(3, &[sample(TRUE_TIME_MS)]);
        wall.store(TRUE_TIME_MS + WEEK_MS, Relaxed);
        for _ in 0..1_000 {
            tokio::time::advance(Duration::from_micros(1_500)).await;
            clock.adjust(3, &[sample(0)]);
        }
        assert_time(&clock, TRUE_TIME_MS + 1_500);
    }

    #[tokio::test(start_paused = true)]
    async fn single_node_follows_its_wall_clock() {
        let (clock, wall) = clock(TRUE_TIME_MS, 1);
        clock.adjust(1, &[]);
        wall.store(TRUE_TIME_MS + WEEK_MS, Relaxed);
        assert_time(&clock, TRUE_TIME_MS + WEEK_MS);
    }
}
