//! Tracks which shards may start an upload, and which ones are failing.

use std::collections::{BTreeMap, BTreeSet};

use levada_types::ResourceId;
use tokio::time::Instant;

use super::plan::OBJECT_TARGET_BYTES;
use super::timing::{POLL_INTERVAL, RETRY_DELAY};

#[derive(Default)]
pub(super) struct UploadSchedule {
    /// Shards whose upload is queued or in flight.
    active: BTreeSet<ResourceId>,
    paused_until: BTreeMap<ResourceId, Instant>,
    /// Shards whose last upload failed.
    errors: BTreeMap<ResourceId, String>,
}

impl UploadSchedule {
    pub(super) fn is_ready(&self, log: ResourceId, now: Instant) -> bool {
        !self.active.contains(&log) && self.paused_until.get(&log).is_none_or(|at| *at <= now)
    }

    pub(super) fn start(&mut self, log: ResourceId) {
        self.active.insert(log);
    }

    /// Records an upload's size or error. The shard's next upload is delayed unless this one was at least half the
    /// target size, which avoids tiny objects.
    pub(super) fn finish(&mut self, log: ResourceId, result: Result<u64, String>, now: Instant) {
        self.active.remove(&log);
        self.errors.remove(&log);
        let delay = match result {
            Ok(bytes) if bytes >= OBJECT_TARGET_BYTES / 2 => return,
            Ok(_) => POLL_INTERVAL,
            Err(error) => {
                self.errors.insert(log, error);
                RETRY_DELAY
            }
        };
        self.paused_until.insert(log, now + delay);
    }

    /// Removes the entries of shards that have neither an active upload nor a running delay, such as deleted shards.
    pub(super) fn remove_idle(&mut self, now: Instant) {
        self.paused_until.retain(|_, at| *at > now);
        self.errors
            .retain(|log, _| self.active.contains(log) || self.paused_until.contains_key(log));
    }

    pub(super) fn error(&self) -> Option<String> {
        self.errors.values().next().cloned()
    }
}

#[cfg(test)]
mod tests {
    use levada_types::ResourceId;

    use super::*;

    #[test]
    fn next_upload_is_delayed_after_a_small_or_failed_upload() {
        let (mut schedule, now) = (UploadSchedule::default(), Instant::now());
        let logs = [0, 1, 2, 3].map(ResourceId);
        for log in logs {
            schedule.start(log);
        }
        schedule.finish(logs[0], Ok(OBJECT_TARGET_BYTES), now);
        schedule.finish(logs[1], Ok(1), now);
        schedule.finish(logs[2], Err("denied".to_owned()), now);
        let ready = |at: Instant| logs.map(|log| schedule.is_ready(log, at));
        assert_eq!(ready(now), [true, false, false, false]);
        assert_eq!(ready(now + POLL_INTERVAL), [true, true, false, false]);
        assert_eq!(ready(now + RETRY_DELAY), [true, true, true, false]);
    }

    #[test]
    fn upload_error_is_reported_while_its_shard_is_retried() {
        let (mut schedule, now) = (UploadSchedule::default(), Instant::now());
        let (failing, later) = (ResourceId(1), now + RETRY_DELAY);
        schedule.finish(failing, Err("denied".to_owned()), now);
        schedule.finish(ResourceId(2), Ok(1), now);
        schedule.remove_idle(now);
        schedule.start(failing);
        schedule.remove_idle(later);
        assert_eq!(schedule.error().as_deref(), Some("denied"));
        schedule.finish(failing, Err("denied".to_owned()), later);
        schedule.remove_idle(later + RETRY_DELAY);
        assert_eq!(schedule.error(), None);
    }
}
