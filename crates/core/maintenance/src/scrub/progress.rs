//! The stored state of a scrubber: the position of its pass, and a bounded list of findings, which are the items that
//! are still damaged, lost or unverified.

use std::collections::BTreeMap;
use std::time::Duration;

use levada_admin_model::scrub::Condition;
use levada_storage::blocks::BlockId;
use levada_types::PartitionId;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// Maximum number of findings in the list. With [`DETAIL_BYTES_MAX`], the state fits in a catalog value.
const FINDINGS_MAX: usize = 200;
const DETAIL_BYTES_MAX: usize = 600;
/// A scrub pass pauses when this many items could not be verified, because they probably share one cause.
const UNVERIFIED_ITEMS_MAX: usize = 50;
/// The first delay of a retry, which then doubles.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
/// Multiplies the maximum retry delay for lost data, which only an operator can restore.
const LOST_RETRY_FACTOR: u32 = 20;
/// A stored start time that is more than this far in the future is assumed to come from a wrong clock.
const CLOCK_ERROR_MS_MAX: u64 = 3_600_000;

/// The result of scrubbing one item, from best to worst.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// The item is intact, or has been deleted.
    Intact,
    /// The item was damaged, and has been replaced with a good copy.
    Repaired,
    /// An error prevented the item's verification.
    Unverified(String),
    /// The item is damaged, and a later repair may succeed.
    Damaged(String),
    /// The item is damaged, and no good copy exists.
    Lost(String),
}

/// One thing that a scrubber verifies: the checkpoints, a block or a tiered object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "the fields are those of a `BlockId`")]
pub enum ScrubItem {
    /// The node's checkpoints.
    Checkpoints,
    /// A block on the node's disk.
    Block {
        partition: u32,
        log: u64,
        first: u64,
    },
    /// A tiered object.
    Object {
        partition: u32,
        log: u64,
        first: u64,
    },
}

impl From<BlockId> for ScrubItem {
    fn from(id: BlockId) -> Self {
        Self::Block {
            partition: id.partition.0,
            log: id.log,
            first: id.first,
        }
    }
}

impl ScrubItem {
    pub(crate) fn block(self) -> Option<BlockId> {
        let Self::Block {
            partition,
            log,
            first,
        } = self
        else {
            return None;
        };
        let partition = PartitionId(partition);
        Some(BlockId {
            partition,
            log,
            first,
        })
    }

    /// The queue, shard, archive or table that the item belongs to.
    pub(crate) fn log(self) -> Option<u64> {
        match self {
            Self::Checkpoints => None,
            Self::Block { log, .. } | Self::Object { log, .. } => Some(log),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub(crate) item: ScrubItem,
    pub(crate) condition: Condition,
    pub(crate) detail: String,
    /// The delay and time of the next attempt; `None` retries immediately.
    #[serde(skip)]
    retry: Option<(Duration, Instant)>,
}

/// The progress of a scrubber. `started_ms` and `ended_ms` are cluster time; before the first pass, both are the time
/// at which the scrubber first ran.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    pub(crate) started_ms: u64,
    pub(crate) ended_ms: u64,
    pub(crate) passes: u64,
    pub(crate) is_running: bool,
    /// The last item that the running pass has checked.
    pub(crate) cursor: Option<ScrubItem>,
    pub(crate) scanned_bytes: u64,
    pub(crate) total_bytes: u64,
    pub(crate) repaired: u64,
    pub(crate) repaired_total: u64,
    pub(crate) findings: Vec<Finding>,
    /// The number of findings of the latest pass that did not fit in the list.
    unlisted: u64,
    /// The number of findings of the previous pass that did not fit in the list. It is 0 unless a pass is running.
    previously_unlisted: u64,
}

impl Progress {
    /// Decodes stored progress. If it is unreadable, a new pass starts and finds any damage again.
    pub(crate) fn load(stored: Option<&[u8]>, now_ms: u64) -> Self {
        let mut new = Self {
            started_ms: now_ms,
            ended_ms: now_ms,
            ..Self::default()
        };
        match stored.map(serde_json::from_slice) {
            Some(Ok(stored)) => return stored,
            Some(Err(error)) => {
                tracing::warn!(%error, "failed to decode the scrubber's progress; starting a new pass");
                new.start(now_ms);
            }
            None => {}
        }
        new
    }

    /// Starts a pass unless one is running, and makes all retries due.
    pub(crate) fn start(&mut self, now_ms: u64) {
        for finding in &mut self.findings {
            finding.retry = None;
        }
        if !std::mem::replace(&mut self.is_running, true) {
            self.started_ms = now_ms;
            (self.scanned_bytes, self.total_bytes, self.repaired) = (0, 0, 0);
            self.previously_unlisted = std::mem::take(&mut self.unlisted);
        }
    }

    pub(crate) fn finish(&mut self, now_ms: u64) {
        (self.is_running, self.cursor, self.previously_unlisted) = (false, None, 0);
        self.ended_ms = now_ms;
        self.passes += 1;
    }

    pub(crate) fn unlisted(&self) -> u64 {
        self.unlisted.max(self.previously_unlisted)
    }

    /// The time until the next pass is due, if one is scheduled.
    pub(crate) fn next_pass_in(&self, interval: Duration, now_ms: u64) -> Option<Duration> {
        if self.is_running {
            return None;
        }
        // Findings that did not fit in the list are not retried, so start a pass to find them again once the list has
        // space.
        if self.unlisted > 0 && self.findings.len() <= FINDINGS_MAX / 2 {
            return Some(Duration::ZERO);
        }
        let elapsed = match self.started_ms > now_ms.saturating_add(CLOCK_ERROR_MS_MAX) {
            true => interval,
            false => Duration::from_millis(now_ms.saturating_sub(self.started_ms)),
        };
        (!interval.is_zero()).then(|| interval.saturating_sub(elapsed))
    }

    /// Whether so many items are unverified that the pass must wait until retries succeed.
    pub(crate) fn is_blocked(&self) -> bool {
        let is_unverified = |finding: &&Finding| finding.condition == Condition::Unverified;
        self.findings.iter().filter(is_unverified).count() >= UNVERIFIED_ITEMS_MAX
    }

    /// The item that is due for a retry next, and the time until then.
    pub(crate) fn next_retry(&self, now: Instant) -> Option<(ScrubItem, Duration)> {
        let due = |finding: &&Finding| finding.retry.map(|(_, at)| at);
        let first = self.findings.iter().min_by_key(due)?;
        let wait = due(&first).map_or(Duration::ZERO, |at| at.saturating_duration_since(now));
        Some((first.item, wait))
    }

    /// Records the result of a check. A finding stays at its worst condition until it is resolved, so a peer's outage or an
    /// I/O error does not hide known damage.
    pub(crate) fn record(&mut self, item: ScrubItem, verdict: Verdict, retry_max: Duration) {
        let (condition, mut detail) = match verdict {
            Verdict::Intact | Verdict::Repaired => {
                let repaired = u64::from(verdict == Verdict::Repaired);
                self.repaired += repaired;
                self.repaired_total += repaired;
                return self.findings.retain(|finding| finding.item != item);
            }
            Verdict::Unverified(detail) => (Condition::Unverified, detail),
            Verdict::Damaged(detail) => (Condition::Damaged, detail),
            Verdict::Lost(detail) => (Condition::Lost, detail),
        };
        detail.truncate(detail.floor_char_boundary(DETAIL_BYTES_MAX));
        let listed = self.findings.iter().position(|known| known.item == item);
        if listed.is_none_or(|at| self.findings[at].condition < condition) {
            log_finding(item, condition, &detail);
        }
        let Some(at) = listed.or_else(|| self.add_finding(item)) else {
            return;
        };
        let finding = &mut self.findings[at];
        if condition >= finding.condition {
            (finding.condition, finding.detail) = (condition, detail);
        }
        let retry_max = match finding.condition {
            Condition::Lost => retry_max * LOST_RETRY_FACTOR,
            _ => retry_max,
        };
        let delay = finding.retry.map_or(RETRY_DELAY_MIN, |(last, _)| 2 * last);
        let delay = delay.min(retry_max);
        finding.retry = Some((delay, Instant::now() + delay));
    }

    /// Adds a finding and returns its index. If the list is full and has no finding for the item's log, one from the
    /// log with the most findings is evicted, so that every affected resource is reported.
    fn add_finding(&mut self, item: ScrubItem) -> Option<usize> {
        if self.findings.len() >= FINDINGS_MAX {
            self.unlisted += 1;
            let mut by_log: BTreeMap<_, Vec<usize>> = BTreeMap::new();
            for (at, finding) in self.findings.iter().enumerate() {
                by_log.entry(finding.item.log()).or_default().push(at);
            }
            let largest = by_log.values().max_by_key(|indexes| indexes.len())?;
            if largest.len() == 1 || by_log.contains_key(&item.log()) {
                return None;
            }
            let least_severe = largest
                .iter()
                .min_by_key(|at| self.findings[**at].condition);
            self.findings.remove(*least_severe?);
        }
        self.findings.push(Finding {
            item,
            condition: Condition::Unverified,
            detail: String::new(),
            retry: None,
        });
        Some(self.findings.len() - 1)
    }
}

fn log_finding(item: ScrubItem, condition: Condition, detail: &str) {
    match condition {
        Condition::Unverified => {
            tracing::warn!(?item, detail, "failed to verify stored data; will retry");
        }
        Condition::Damaged => {
            tracing::warn!(?item, detail, "failed to repair damaged data; will retry");
        }
        Condition::Lost => tracing::error!(
            ?item,
            detail,
            "stored data is damaged and no good copy exists; run `levada scrub status`"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RETRY_DELAY_MAX: Duration = Duration::from_secs(4);
    const HOUR: Duration = Duration::from_secs(3_600);

    fn block(log: u64, first: u64) -> ScrubItem {
        let partition = 1;
        ScrubItem::Block {
            partition,
            log,
            first,
        }
    }

    fn lost() -> Verdict {
        Verdict::Lost("é".repeat(DETAIL_BYTES_MAX))
    }

    #[test]
    fn findings_beyond_list_capacity_are_counted_until_next_pass_finds_them_again() {
        let mut progress = Progress::load(None, 0);
        progress.start(0);
        for first in 0..300 {
            progress.record(block(1, first), lost(), RETRY_DELAY_MAX);
        }
        progress.record(block(2, 0), lost(), RETRY_DELAY_MAX);
        progress.finish(0);
        let stored = serde_json::to_vec(&progress).unwrap();
        assert!(stored.len() < 256 << 10);
        let mut progress = Progress::load(Some(&stored), 0);
        assert_eq!((progress.findings.len(), progress.unlisted()), (200, 101));
        assert_eq!(progress.findings.last().unwrap().item, block(2, 0));
        assert_eq!(progress.next_pass_in(Duration::ZERO, 0), None);
        for first in 0..200 {
            progress.record(block(1, first), Verdict::Intact, RETRY_DELAY_MAX);
        }
        let due = progress.next_pass_in(Duration::ZERO, 0);
        assert_eq!(due, Some(Duration::ZERO));
        progress.start(0);
        assert_eq!(progress.unlisted(), 101);
        progress.finish(0);
        assert_eq!(progress.unlisted(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn damaged_item_stays_damaged_while_failed_retries_back_off() {
        let mut progress = Progress::default();
        progress.record(block(1, 0), Verdict::Damaged("bad".into()), RETRY_DELAY_MAX);
        let delays = [(); 3].map(|()| {
            progress.record(
                block(1, 0),
                Verdict::Unverified("busy".into()),
                RETRY_DELAY_MAX,
            );
            progress.next_retry(Instant::now()).unwrap().1.as_secs()
        });
        assert_eq!(delays, [2, 4, 4]);
        assert_eq!(progress.findings[0].condition, Condition::Damaged);
        assert_eq!(progress.findings[0].detail, "bad");
    }

    #[test]
    fn pass_pauses_while_many_items_are_unverified() {
        let mut progress = Progress::default();
        for first in 0..UNVERIFIED_ITEMS_MAX as u64 {
            assert!(!progress.is_blocked());
            progress.record(
                block(1, first),
                Verdict::Unverified("".into()),
                RETRY_DELAY_MAX,
            );
        }
        assert!(progress.is_blocked());
    }

    #[test]
    fn pass_is_due_after_interval_or_when_start_time_is_in_the_future() {
        let progress = Progress::load(None, 10_000_000);
        let due = |now_ms| progress.next_pass_in(HOUR, now_ms).unwrap().as_secs();
        assert_eq!([10_001_000, 13_600_000, 0].map(due), [3_599, 0, 0]);
        assert!(Progress::load(Some(b"{"), 0).is_running);
    }
}
