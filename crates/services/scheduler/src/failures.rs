//! The last attempt of each schedule, and an index that finds the failing schedules without a scan of all.
//!
//! The timer's state holds the attempt, and is authoritative. An index entry is a second blob in the timer's store, so it can be
//! stale, and readers check it against the timer. An entry is itself a timer of a group that does not exist, so nodes of any
//! version delete it when it is due.

use levada_admin_model::schedules::{Attempt, Outcome, State};
use levada_broker::Broker;
use levada_engine::proto::BlobWrite;
use levada_host::delivery::DeliveryError;
use levada_worker::{Disposition, NextTimer};
use prost::Message as _;

use crate::limits::INDEX_BYTES_MAX;
use crate::model::{GroupKey, Progress, Schedule};
use crate::shapes::ScheduleState;
use crate::timetable::FIXED_RULES;

/// Precedes the key of a failing schedule in its index entry.
pub(crate) const FAILING_PREFIX: &str = "!";
/// Precedes the key of a schedule that deleted itself after a failure.
pub(crate) const DELETED_PREFIX: &str = "#";
/// Sorts after all index entries and before all schedules.
pub(crate) const INDEX_END: &str = "$";

/// Maximum size of a stored error. Errors are held in memory, so longer ones are truncated.
const ERROR_BYTES_MAX: usize = 300;
/// How long a completed schedule counts as failing, and how long an entry outlives the time of the next attempt.
const FAILURE_TTL_MS: u64 = 86_400_000;
/// How long a deleted schedule is reported. Users cannot clear this finding, so it expires as quickly as a route's
/// error.
const DELETED_TTL_MS: u64 = 600_000;

/// The most recent attempt to invoke a schedule's target. Never reuse a field number.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct LastAttempt {
    #[prost(uint64, tag = "1")]
    at_ms: u64,
    #[prost(string, optional, tag = "2")]
    error: Option<String>,
    #[prost(bool, tag = "3")]
    is_dead_lettered: bool,
    #[prost(bool, tag = "4")]
    is_dropped: bool,
    /// Whether the schedule has been updated since, which may have removed the cause.
    #[prost(bool, tag = "5")]
    is_outdated: bool,
}

impl LastAttempt {
    pub(crate) fn delivered(at_ms: u64) -> Self {
        Self {
            at_ms,
            ..Self::default()
        }
    }

    pub(crate) fn failed(
        at_ms: u64,
        error: &DeliveryError,
        disposition: &Disposition,
        has_dead_letter_queue: bool,
    ) -> Self {
        let message = &error.message[..error.message.floor_char_boundary(ERROR_BYTES_MAX)];
        let is_final = matches!(disposition, Disposition::Settled(_));
        Self {
            at_ms,
            error: Some(message.replace(char::is_control, " ")),
            is_dead_lettered: is_final && has_dead_letter_queue,
            is_dropped: is_final && !has_dead_letter_queue,
            is_outdated: false,
        }
    }

    /// The last attempt in a timer's state, as an update of the schedule retains it.
    pub(crate) fn after_update(state: &[u8]) -> Option<Self> {
        Some(Self {
            is_outdated: true,
            ..Progress::decode(state).ok()?.last_attempt?
        })
    }

    pub(crate) fn document(&self) -> Attempt {
        Attempt {
            at_ms: self.at_ms,
            error: self.error.clone(),
            outcome: match self.error {
                None => Outcome::Delivered,
                Some(_) if self.is_dead_lettered => Outcome::DeadLettered,
                Some(_) if self.is_dropped => Outcome::Dropped,
                Some(_) => Outcome::Failed,
            },
        }
    }
}

/// The value of an index entry. Only that of a deleted schedule has a target and an error.
#[derive(prost::Message)]
pub(crate) struct IndexEntry {
    #[prost(string, tag = "1")]
    pub(crate) target: String,
    #[prost(string, tag = "2")]
    pub(crate) error: String,
    /// Always [`FIXED_RULES`]. It has the field number of [`Progress::rules`], so that the scan for outdated timers
    /// skips the entry.
    #[prost(uint32, tag = "8")]
    rules: u32,
}

impl Progress {
    /// Whether the last attempt with the current settings failed. Older versions store only the number of failures.
    pub(crate) fn has_failed(&self) -> bool {
        self.last_attempt
            .as_ref()
            .map_or(self.failures > 0, |last| {
                last.error.is_some() && !last.is_outdated
            })
    }

    pub(crate) fn state(&self, schedule: &Schedule, due_at: u64, now_ms: u64) -> State {
        let is_recent = |last: &LastAttempt| now_ms < last.at_ms + FAILURE_TTL_MS;
        match due_at {
            _ if schedule.settings.state == Some(ScheduleState::Disabled) => State::Disabled,
            0 if !self.last_attempt.as_ref().is_some_and(is_recent) => State::Completed,
            _ if self.has_failed() => State::Failing,
            0 => State::Completed,
            _ => State::Enabled,
        }
    }
}

/// The key of the index entry for a timer's key, or the prefix of the entries for a prefix.
pub(crate) fn index_key(timer_key: &str) -> String {
    format!("{FAILING_PREFIX}{timer_key}")
}

/// Updates the index after an attempt. `had_failed` describes the attempt before it.
pub(crate) async fn update_index(
    broker: &Broker,
    (group, schedule): (GroupKey<'_>, &Schedule),
    had_failed: bool,
    progress: &Progress,
    next: &NextTimer,
) {
    let (key, now_ms) = (group.timer_key(&schedule.settings.name), broker.now_ms());
    let last = progress.last_attempt.as_ref();
    let mut writes = Vec::from_iter(had_failed.then(|| BlobWrite::delete(index_key(&key))));
    writes.extend(last.and_then(|last| last.error.clone()).map(|error| {
        let mut entry = IndexEntry {
            rules: FIXED_RULES,
            ..IndexEntry::default()
        };
        let (key, due_at) = match next {
            NextTimer::At(due_at, _) => (
                index_key(&key),
                now_ms.max(*due_at).saturating_add(FAILURE_TTL_MS),
            ),
            NextTimer::Delete => {
                (entry.target, entry.error) = (schedule.settings.target.arn.clone(), error);
                (format!("{DELETED_PREFIX}{key}"), now_ms + DELETED_TTL_MS)
            }
        };
        BlobWrite {
            due_at,
            ..BlobWrite::put(key, entry.encode_to_vec())
        }
    }));
    if !writes.is_empty()
        && let Some(store) = group.timers(broker).store(&key)
    {
        // Returning an error would repeat the invocation. The next failure writes the entry again, and a stale one expires.
        let limit = (!had_failed).then_some(INDEX_BYTES_MAX);
        let _ = broker
            .blobs()
            .write(&store, Vec::new(), writes, limit)
            .await;
    }
}
