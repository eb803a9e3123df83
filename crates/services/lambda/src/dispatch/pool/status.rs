//! A pool's statistics, and the last results of its mappings.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use super::{OK, PROBLEM, Pool, Stats, Status};

impl Pool {
    pub(crate) fn stats(&self) -> Stats {
        let state = self.lock();
        Stats {
            idle: state.groups.waiting(),
            busy: state.busy,
            processes: Some(state.groups.supervised() as u64 + state.hosted.total()),
            invocations: state.invocations,
            errors: state.errors,
            duration_ms: state.duration_ms,
        }
    }

    pub(crate) fn set_hosted_processes(&self, connection: u64, count: u32) {
        self.lock().hosted.set(connection, count);
    }

    /// The most jobs in flight at once since the last call.
    pub(crate) fn take_peak_concurrency(&self) -> u64 {
        let running = self.running.load(Ordering::Relaxed);
        self.running_peak.swap(running, Ordering::Relaxed)
    }

    /// Marks a mapping as running until [`Self::end_mapping`].
    pub(crate) fn begin_mapping(&self, mapping: &str) {
        *self.lock().mappings.entry(mapping.to_owned()).or_default() += 1;
    }

    pub(crate) fn end_mapping(&self, mapping: &str) {
        let mut state = self.lock();
        if let Some(tasks) = state.mappings.get_mut(mapping) {
            *tasks -= 1;
        }
        state.mappings.retain(|_, tasks| *tasks > 0);
    }

    /// Records the error of a mapping's last batch, or its success.
    pub(crate) fn record_result(&self, mapping: &str, error: Option<String>) {
        let mut state = self.lock();
        match state.results.get_mut(mapping) {
            Some(current) => *current = error,
            None => drop(state.results.insert(mapping.to_owned(), error)),
        }
    }

    /// Records why a mapping may not read its source, or that it may.
    pub(crate) fn record_denial(&self, mapping: &str, error: Option<&String>) {
        let denials = &mut self.lock().denials;
        match error {
            Some(error) => denials.insert(mapping.to_owned(), format!("{PROBLEM}{error}")),
            None => denials.remove(mapping),
        };
    }

    /// The last result, by mapping id.
    pub(crate) fn results(&self) -> BTreeMap<String, String> {
        let state = self.lock();
        let describe = |error: &Option<String>| error.clone().unwrap_or_else(|| OK.to_owned());
        state
            .results
            .iter()
            .map(|(mapping, error)| (mapping.clone(), describe(error)))
            .chain(state.denials.clone())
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
