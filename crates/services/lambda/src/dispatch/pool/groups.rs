//! Groups a pool's workers by the version or alias that they are dedicated to.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

use crate::limits::{EMPTY_GROUP_TTL, HOST_TAKEOVER_DELAY};

/// The group that serves every version without dedicated workers.
const SHARED_GROUP: &str = "";
/// The worker group of function hosts, which gets the jobs while the shared group is empty. No alias can have this
/// name.
pub(crate) const HOSTED_GROUP: &str = "#hosted";

#[derive(Debug, Default)]
struct Group {
    /// Worker ids, longest idle first.
    idle: VecDeque<String>,
    workers: usize,
    emptied_at: Option<Instant>,
}

impl Group {
    /// Whether the group receives jobs. An empty group does so for a while, so that its jobs wait for a restarting
    /// supervisor.
    fn exists(&self) -> bool {
        self.had_workers_within(EMPTY_GROUP_TTL)
    }

    fn had_workers_within(&self, period: Duration) -> bool {
        self.workers > 0
            || self
                .emptied_at
                .is_some_and(|emptied_at| emptied_at.elapsed() < period)
    }
}

#[derive(Debug, Default)]
pub(super) struct Groups(BTreeMap<String, Group>);

impl Groups {
    pub(super) fn join(&mut self, group: &str) {
        self.0
            .retain(|name, current| name == group || current.exists());
        self.0.entry(group.to_owned()).or_default().workers += 1;
    }

    pub(super) fn leave(&mut self, group: &str, worker: &str) {
        let Some(group) = self.0.get_mut(group) else {
            return;
        };
        group.idle.retain(|waiting| waiting != worker);
        group.workers = group.workers.saturating_sub(1);
        group.emptied_at = (group.workers == 0).then(Instant::now);
    }

    pub(super) fn push_idle(&mut self, group: &str, worker: &str, is_first: bool) {
        let Some(group) = self.0.get_mut(group) else {
            return;
        };
        if is_first {
            group.idle.push_front(worker.to_owned());
        } else {
            group.idle.push_back(worker.to_owned());
        }
    }

    /// Takes an idle worker from the first of `groups` that exists, or else from the shared or hosted group.
    pub(super) fn pop_idle(&mut self, groups: &[String]) -> Option<String> {
        let dedicated = groups
            .iter()
            .find(|name| self.0.get(*name).is_some_and(Group::exists));
        let fallback = if self.is_supervised() {
            SHARED_GROUP
        } else {
            HOSTED_GROUP
        };
        let group = self.0.get_mut(dedicated.map_or(fallback, String::as_str))?;
        group.idle.pop_front()
    }

    fn is_supervised(&self) -> bool {
        self.0
            .get(SHARED_GROUP)
            .is_some_and(|group| group.had_workers_within(HOST_TAKEOVER_DELAY))
    }

    /// Whether a host is connected, but a supervisor takes precedence.
    pub(super) fn has_standby_host(&self) -> bool {
        self.0.contains_key(HOSTED_GROUP) && self.is_supervised()
    }

    /// The number of idle workers that can be given a job.
    pub(super) fn waiting(&self) -> usize {
        let eligible = self
            .0
            .iter()
            .filter(|(name, _)| *name != HOSTED_GROUP || !self.is_supervised());
        eligible.map(|(_, group)| group.idle.len()).sum()
    }

    /// The number of workers that belong to supervisors rather than function hosts. Each is one process.
    pub(super) fn supervised_count(&self) -> usize {
        self.0
            .iter()
            .filter(|(name, _)| *name != HOSTED_GROUP)
            .map(|(_, group)| group.workers)
            .sum()
    }

    /// Whether all jobs use the same group.
    pub(super) fn is_shared(&self) -> bool {
        self.0
            .keys()
            .all(|name| name == SHARED_GROUP || name == HOSTED_GROUP)
    }

    /// Whether a host is connected, or a supervisor was recently.
    pub(super) fn can_run_jobs(&self) -> bool {
        self.0
            .iter()
            .any(|(name, group)| group.workers > 0 || (name != HOSTED_GROUP && group.exists()))
    }
}
