//! Decides how long the next proposal waits for more commands, like Kafka's `linger.ms` but adaptive. A log entry costs
//! every replica a sync and several thread wake-ups, however few commands it has.
//!
//! Most callers send their next command as soon as they get a response. Without a wait, they split into two alternating
//! groups, and each waits for the other's commit before its own. So a proposal waits for the next commands of the
//! previous proposal's callers. If none come, the other callers lose half a commit's latency. A single caller never
//! waits.
//!
//! Callers are *in lockstep* if they all shared one proposal, and no other command arrived while it was in flight. On a
//! busy machine their next commands arrive late and in bursts, and those that miss the next proposal would wait for its
//! whole commit. So the first of these commands waits for the others for the duration of one commit.

use std::time::Duration;

use tokio::time::Instant;

/// The shortest wait: Tokio's timers have millisecond resolution.
pub(crate) const LINGER_MIN: Duration = Duration::from_millis(1);
/// The longest wait, regardless of the last commit's latency, which may have included an election.
const LINGER_MAX: Duration = Duration::from_millis(10);
/// Minimum number of callers in one proposal for them to count as sending in lockstep. Fewer callers may share a
/// proposal by coincidence.
const LOCKSTEP_CALLERS_MIN: usize = 4;
/// Maximum number of proposals in flight on a single-node cluster: while one is written, the callers of the other get
/// their responses and send again. With replication, a second entry costs more than waiting for the first.
pub(crate) const OVERLAPPING_PROPOSALS_MAX: usize = 2;
/// If even the fastest commit takes this long, proposals do not overlap, because the second sync would cost more than
/// it gains.
const SLOW_COMMIT_LATENCY: Duration = Duration::from_millis(2);
/// Only proposals up to this size are used to estimate sync latency. The latency of a larger one reflects its size.
const SMALL_PROPOSAL_BYTES_MAX: usize = 128 * 1024;
/// The estimates of the number of callers and of the fastest commit decay in steps of 1/16, one step per proposal.
const DECAY_DIVISOR: u8 = 16;
/// A proposal queue that expects fewer commands than this is lightly loaded: a wait that times out costs more than an
/// additional entry.
const LIGHT_LOAD_COMMANDS: usize = 8;
/// Maximum number of proposals that are sent without lingering after a wait has timed out.
const SKIPPED_LINGERS_MAX: u32 = 255;

/// A proposal is sent when it has `commands` commands, or at the deadline `until`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchWait {
    pub(crate) commands: usize,
    pub(crate) until: Instant,
}

impl BatchWait {
    pub(crate) const fn is_light_load(self) -> bool {
        self.commands < LIGHT_LOAD_COMMANDS
    }
}

/// Exponential backoff for lingering: under light load, each wait that times out makes the proposal queue skip more of
/// the following waits.
#[derive(Default)]
pub(crate) struct Backoff {
    length: u32,
    remaining: u32,
}

impl Backoff {
    /// Whether a queue that has `queued` commands should wait for more.
    pub(crate) fn should_wait(&mut self, wait: BatchWait, queued: usize) -> bool {
        if queued >= wait.commands || Instant::now() >= wait.until {
            return false;
        }
        let skips = wait.is_light_load() && self.remaining > 0;
        self.remaining -= u32::from(skips);
        !skips
    }

    /// Records that a wait ended with `queued` commands.
    pub(crate) fn record(&mut self, wait: BatchWait, queued: usize) {
        if queued >= wait.commands {
            self.length -= self.length.div_ceil(4);
        } else if wait.is_light_load() {
            self.remaining = self.length;
            self.length = (2 * self.length + 3).min(SKIPPED_LINGERS_MAX);
        }
    }
}

/// The callers of the last proposal, which are expected to send again.
#[derive(Clone, Copy)]
struct ExpectedCallers {
    /// The expected number of commands: one per caller, plus those that were already queued when the proposal
    /// completed.
    commands: usize,
    responded_at: Instant,
    latency: Duration,
    is_lockstep: bool,
}

impl ExpectedCallers {
    /// Returns how long, and for how many commands, a proposal lingers if its first command arrives at `now`.
    fn wait(self, now: Instant) -> BatchWait {
        let mut until = self.responded_at + (self.latency / 2).clamp(LINGER_MIN, LINGER_MAX);
        // A command that arrives after this deadline is assumed to come from a new caller, so it does not wait for the
        // previous ones.
        let return_deadline =
            self.responded_at + (2 * self.latency).clamp(2 * LINGER_MIN, LINGER_MAX);
        if self.is_lockstep && now < return_deadline {
            until = until.max(now + self.latency.min(LINGER_MAX));
        }
        let commands = self.commands;
        BatchWait { commands, until }
    }
}

#[derive(Default)]
pub(crate) struct Linger {
    /// The number of commands in the last proposal.
    last_count: usize,
    /// The estimated number of concurrent callers: the peak of batched plus in-flight commands.
    callers: usize,
    /// The estimated minimum commit latency.
    fastest_commit: Duration,
    expected: Option<ExpectedCallers>,
}

impl Linger {
    /// Whether a single node benefits from overlapping proposals.
    pub(crate) fn should_overlap(&self) -> bool {
        self.fastest_commit < SLOW_COMMIT_LATENCY
    }

    /// Records the commit latency of a proposal of `bytes` bytes.
    pub(crate) fn record_commit(&mut self, bytes: usize, latency: Duration) {
        self.fastest_commit = if bytes > SMALL_PROPOSAL_BYTES_MAX {
            Duration::ZERO
        } else {
            latency.min(self.fastest_commit + SLOW_COMMIT_LATENCY / u32::from(DECAY_DIVISOR))
        };
    }

    /// Records that `completed` commands have just completed, while `waiting` are queued and none is in flight.
    pub(crate) fn record_responses(&mut self, completed: usize, waiting: usize, latency: Duration) {
        self.expected = Some(ExpectedCallers {
            commands: completed + waiting,
            responded_at: Instant::now(),
            latency,
            is_lockstep: waiting == 0 && completed >= LOCKSTEP_CALLERS_MIN,
        });
    }

    /// Returns how long, and for how many commands, the next proposal lingers. Called when its first command arrives.
    pub(crate) fn wait(&self, overlap: bool) -> BatchWait {
        let now = Instant::now();
        let commands = match self.expected {
            _ if overlap => self.callers.div_ceil(OVERLAPPING_PROPOSALS_MAX),
            Some(expected) => return expected.wait(now),
            None => self.last_count,
        };
        let until = now + LINGER_MIN;
        BatchWait { commands, until }
    }

    /// Records that `count` commands were batched while `in_flight` commands were in flight.
    pub(crate) fn record_batch(&mut self, count: usize, in_flight: usize) {
        self.expected = None;
        self.last_count = count;
        let fewer = self.callers - self.callers.div_ceil(usize::from(DECAY_DIVISOR));
        self.callers = fewer.max(count + in_flight);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMIT_LATENCY: Duration = Duration::from_millis(8);

    fn waits(linger: &Linger) -> (usize, Duration) {
        let wait = linger.wait(false);
        (wait.commands, wait.until - Instant::now())
    }

    #[tokio::test(start_paused = true)]
    async fn proposal_waits_for_queued_commands_plus_one_per_previous_caller() {
        let mut linger = Linger::default();
        linger.record_responses(12, 9, COMMIT_LATENCY);
        assert_eq!(waits(&linger), (21, COMMIT_LATENCY / 2));
        linger.record_batch(21, 0);
        linger.record_responses(21, 0, Duration::from_secs(1));
        assert_eq!(waits(&linger), (21, LINGER_MAX));
        linger.record_responses(1, 0, COMMIT_LATENCY);
        assert_eq!(waits(&linger).0, 1, "a single caller never waits");
    }

    #[tokio::test(start_paused = true)]
    async fn proposal_does_not_linger_after_an_idle_period() {
        let mut linger = Linger::default();
        linger.record_responses(10, 0, COMMIT_LATENCY);
        tokio::time::advance(LINGER_MAX).await;
        assert_eq!(waits(&linger).1, Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn first_command_of_lockstep_callers_lingers_for_one_commit() {
        for (completed, waiting, wait) in [
            (LOCKSTEP_CALLERS_MIN, 0, COMMIT_LATENCY),
            (LOCKSTEP_CALLERS_MIN - 1, 0, Duration::ZERO),
            (20, 1, Duration::ZERO),
        ] {
            let mut linger = Linger::default();
            linger.record_responses(completed, waiting, COMMIT_LATENCY);
            tokio::time::advance(COMMIT_LATENCY).await;
            assert_eq!(waits(&linger), (completed + waiting, wait));
        }
    }

    #[test]
    fn proposals_overlap_unless_all_small_commits_are_slow() {
        let mut linger = Linger::default();
        for (bytes, latency) in [
            (1, LINGER_MIN),
            (SMALL_PROPOSAL_BYTES_MAX + 1, COMMIT_LATENCY),
        ] {
            linger.record_commit(1, COMMIT_LATENCY);
            assert!(linger.should_overlap());
            (0..DECAY_DIVISOR).for_each(|_| linger.record_commit(1, COMMIT_LATENCY));
            assert!(!linger.should_overlap());
            linger.record_commit(bytes, latency);
            assert!(linger.should_overlap());
        }
    }

    #[test]
    fn overlapping_proposal_waits_for_half_of_estimated_callers() {
        let awaited = |linger: &Linger| linger.wait(true).commands;
        let mut linger = Linger::default();
        assert_eq!(awaited(&linger), 0);
        linger.record_batch(1, 0);
        assert_eq!(awaited(&linger), 1, "a single caller never waits");
        linger.record_batch(63, 1);
        assert_eq!(awaited(&linger), 32);
        let mut iterations = 0;
        while awaited(&linger) > 1 {
            linger.record_batch(1, 0);
            assert!(awaited(&linger) < 32);
            iterations += 1;
        }
        assert!(iterations < 60, "{iterations}");
        assert_eq!(linger.wait(false).commands, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn lingering_backs_off_only_after_timeouts_under_light_load() {
        let until = Instant::now() + LINGER_MIN;
        for (commands, arrived, expected) in [(2, 1, 6), (2, 2, 100), (LIGHT_LOAD_COMMANDS, 1, 100)]
        {
            let (mut backoff, wait) = (Backoff::default(), BatchWait { commands, until });
            let mut waits = 0;
            for _ in 0..100 {
                if backoff.should_wait(wait, 1) {
                    backoff.record(wait, arrived);
                    waits += 1;
                }
            }
            assert_eq!(waits, expected, "{arrived} of {commands}");
        }
    }
}
