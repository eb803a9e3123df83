//! Compares two histories of a data directory, to detect that it has lost synced writes (ADR 83).
//!
//! A timeline lists the recent *runs* of the node's process. A run lasts from one start of the process to its exit.

use crate::limits::TIMELINE_RUNS_MAX;
use crate::proto::{Run, Timeline, Verdict};

impl Timeline {
    /// The random ID that the node's process chose at its latest start; 0 if the timeline is empty.
    pub(crate) fn run(&self) -> u64 {
        self.runs.last().map_or(0, |run| run.id)
    }

    /// The count of synced writes when the process with this ID exited, or the current count if it is still running.
    fn final_write_count(&self, id: u64) -> Option<u64> {
        let position = self.runs.iter().position(|run| run.id == id)?;
        let next = self.runs.get(position + 1);
        Some(next.map_or(self.writes, |run| run.first_write))
    }

    /// Whether this timeline contains every write of `known`, which its node reported earlier.
    pub(crate) fn compare(&self, known: &Self) -> Verdict {
        let mut known_runs = known.runs.iter().rev();
        let Some(common) = known_runs.find(|run| self.final_write_count(run.id).is_some()) else {
            return self.compare_without_common_run(known);
        };
        let (end, known_end) = (
            self.final_write_count(common.id),
            known.final_write_count(common.id),
        );
        if common.id == known.run() && end >= known_end {
            return Verdict::Accepted;
        }
        if known.run() == self.run() {
            // The write count decreased without a restart, so a virtual machine was restored together with its memory.
            return Verdict::Reverted;
        }
        let mut later = self.runs.iter().rev().take_while(|run| run.id != common.id);
        // If `known` records restarts after the start of this timeline's current process, it may be the history of a
        // clone of the data directory.
        if end > known_end || common.id == self.run() || later.any(|run| run.has_replicated) {
            Verdict::Diverged
        } else {
            Verdict::Reverted
        }
    }

    /// Compares timelines that have no process start in common. Either the data directory is a very old copy, or the
    /// node has restarted so often that the common records were dropped.
    fn compare_without_common_run(&self, known: &Self) -> Verdict {
        match &self.runs[..] {
            [first, ..]
                if self.runs.len() >= TIMELINE_RUNS_MAX && first.first_write >= known.writes =>
            {
                Verdict::Accepted
            }
            [.., last] if last.has_replicated => Verdict::Diverged,
            _ => Verdict::Reverted,
        }
    }
}

/// Records that the process started at the write count `writes`, and drops the oldest records beyond the limit.
pub(crate) fn record_process_start(runs: &mut Vec<Run>, id: u64, writes: u64) {
    runs.push(Run {
        id,
        first_write: writes,
        has_replicated: false,
    });
    runs.drain(..runs.len().saturating_sub(TIMELINE_RUNS_MAX));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a process that starts, appends a leader's entries, and exits at the write count `writes`.
    fn run(mut timeline: Timeline, id: u64, writes: u64) -> Timeline {
        record_process_start(&mut timeline.runs, id, timeline.writes);
        timeline.runs.last_mut().unwrap().has_replicated = true;
        Timeline { writes, ..timeline }
    }

    /// Simulates a process that writes nothing except the record of its own start.
    fn start(mut timeline: Timeline, id: u64) -> Timeline {
        record_process_start(&mut timeline.runs, id, timeline.writes);
        timeline.writes += 1;
        timeline
    }

    fn first(writes: u64) -> Timeline {
        run(Timeline::default(), 1, writes)
    }

    #[test]
    fn timeline_without_lost_writes_is_accepted() {
        let known = first(100);
        let restarted_often = (2..50).fold(first(100), start);
        for now in [
            first(100),
            first(101),
            start(first(100), 2),
            start(run(first(150), 2, 300), 3),
            restarted_often,
        ] {
            assert_eq!(now.compare(&known), Verdict::Accepted, "{now:?}");
        }
    }

    #[test]
    fn one_lost_write_is_detected_after_any_number_of_restarts() {
        let mut now = first(99);
        for id in 2..=TIMELINE_RUNS_MAX as u64 {
            now = start(now, id);
            assert_eq!(now.compare(&first(100)), Verdict::Reverted, "{now:?}");
        }
    }

    #[test]
    fn data_directory_restored_from_old_snapshot_is_detected_as_reverted() {
        let known = (2..50).fold(first(100), |known, id| run(known, id, id * 100));
        let recent = Timeline {
            runs: known.runs[..TIMELINE_RUNS_MAX - 1].to_vec(),
            writes: known.runs[TIMELINE_RUNS_MAX - 1].first_write,
        };
        for snapshot in [recent, first(50), Timeline::default()] {
            assert_eq!(start(snapshot, 99).compare(&known), Verdict::Reverted);
        }
    }

    #[test]
    fn restored_data_directory_with_new_writes_is_detected_as_diverged() {
        let known = first(100);
        let served = run(first(50), 2, 500);
        assert_eq!(served.compare(&known), Verdict::Diverged);
        assert_eq!(start(served.clone(), 3).compare(&known), Verdict::Diverged);
        // A node that has seen the clone's timeline also reports the original directory as diverged.
        assert_eq!(start(first(100), 4).compare(&served), Verdict::Diverged);
        assert_eq!(first(50).compare(&served), Verdict::Diverged);
    }

    #[test]
    fn process_restored_from_vm_snapshot_is_detected_as_reverted() {
        assert_eq!(first(60).compare(&first(100)), Verdict::Reverted);
    }
}
