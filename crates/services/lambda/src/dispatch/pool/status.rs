//! A pool's statistics, and the last results of its mappings.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use super::{OK, Pool, Stats, Status};

/// Counts one of a mapping's workers as running until it is dropped.
pub(crate) struct RunningMapping<'a>(&'a Pool, String);

impl Drop for RunningMapping<'_> {
    fn drop(&mut self) {
        let mappings = &mut self.0.lock().mappings;
        match mappings.get_mut(&self.1) {
            Some(workers @ 2..) => *workers -= 1,
            _ => drop(mappings.remove(&self.1)),
        }
    }
}

impl Pool {
    pub(crate) fn stats(&self) -> Stats {
        let state = self.lock();
        Stats {
            idle: state.groups.waiting(),
            busy: state.busy,
            processes: Some(state.groups.supervised_count() as u64 + state.hosted.total()),
            invocations: state.invocations,
            errors: state.errors,
            duration_ms: state.duration_ms,
        }
    }

    pub(crate) fn set_hosted_processes(&self, connection: u64, count: u32) {
        self.lock().hosted.set(connection, count);
    }

    /// The peak number of jobs in flight since the last call.
    pub(crate) fn take_peak_concurrency(&self) -> u64 {
        let running = self.running.load(Ordering::Relaxed);
        self.running_peak.swap(running, Ordering::Relaxed)
    }

    /// Marks a mapping as running until [`Self::end_mapping`].
    pub(crate) fn track_mapping(&self, mapping: String) -> RunningMapping<'_> {
        *self.lock().mappings.entry(mapping.clone()).or_default() += 1;
        RunningMapping(self, mapping)
    }

    /// Records the error of a mapping's last batch, or its success.
    pub(crate) fn record_result(&self, mapping: &str, error: Option<String>) {
        let mut state = self.lock();
        match state.results.get_mut(mapping) {
            Some(current) => *current = error,
            None => drop(state.results.insert(mapping.to_owned(), error)),
        }
    }

    /// The last result, by mapping id.
    pub(crate) fn results(&self) -> BTreeMap<String, String> {
        let state = self.lock();
        let describe = |error: &Option<String>| error.clone().unwrap_or_else(|| OK.to_owned());
        state
            .results
            .iter()
            .map(|(mapping, error)| (mapping.clone(), describe(error)))
            .collect()
    }

    pub(crate) fn status(&self) -> Status {
        let (stats, results) = (self.stats(), self.results());
        let state = self.lock();
        Status {
            stats,
            results,
            log: state.log.iter().cloned().collect(),
            mappings: state.mappings.keys().cloned().collect(),
        }
    }
}
