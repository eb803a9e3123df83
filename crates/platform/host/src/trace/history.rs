//! Stores a node's recent steps in memory.
//!
//! Each account appends to its own segments. When memory is full, the account that uses the most loses its oldest segment, so a busy
//! account cannot erase a quiet one's history. A query scans the segments without holding the lock.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::failures::FailedTraces;
use super::query::{Found, Query};
use super::segment::StepLog;
use super::step::Step;
use super::{listing, search};

/// Accounts with a history on one node. A further account replaces the one that has been idle the longest.
const ACCOUNTS_MAX: usize = 4_096;
/// The older steps of failed traces can use one of this many parts of their account's memory.
const FAILED_SHARE: usize = 4;

#[derive(Default)]
struct AccountHistory {
    recent: StepLog,
    failed: FailedTraces,
    evicted_ms: u64,
    reset_ms: u64,
}

impl AccountHistory {
    fn bytes(&self) -> usize {
        self.recent.bytes() + self.failed.bytes()
    }

    fn push(&mut self, step: &Step) {
        self.recent.push(step);
        if step.kind().is_failure() {
            self.failed.insert(step.trace_key());
        }
    }

    /// Repeated calls free all memory.
    fn evict(&mut self) {
        if self.failed.steps.bytes() > self.bytes() / FAILED_SHARE {
            self.failed.steps.pop();
        } else if self.recent.bytes() > 0 {
            let segment = self.recent.pop();
            self.evicted_ms = self.evicted_ms.max(segment.latest_ms);
            self.failed.retain_from(&segment);
        } else {
            self.failed = FailedTraces::default();
        }
    }
}

#[derive(Default)]
struct State {
    accounts: BTreeMap<u64, AccountHistory>,
    bytes: usize,
    /// The time of the latest step of any account that was removed.
    removed_ms: u64,
}

impl State {
    fn account(&mut self, account: u64) -> &mut AccountHistory {
        if self.accounts.len() >= ACCOUNTS_MAX && !self.accounts.contains_key(&account) {
            self.remove_idlest_account();
        }
        self.accounts
            .entry(account)
            .or_insert_with(|| AccountHistory {
                evicted_ms: self.removed_ms,
                ..AccountHistory::default()
            })
    }

    fn remove_idlest_account(&mut self) {
        let idlest = self
            .accounts
            .iter()
            .min_by_key(|(_, history)| history.recent.latest_ms())
            .map(|(account, _)| *account);
        if let Some(history) = idlest.and_then(|account| self.accounts.remove(&account)) {
            self.bytes -= history.bytes();
            self.removed_ms = self
                .removed_ms
                .max(history.recent.latest_ms())
                .max(history.evicted_ms);
        }
    }
}

pub(super) struct History {
    state: Mutex<State>,
    bytes_max: usize,
}

impl History {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            state: Mutex::default(),
            bytes_max,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn bytes(&self) -> usize {
        self.lock().bytes
    }

    pub(super) fn push(&self, account: u64, step: &Step) {
        let state = &mut *self.lock();
        let history = state.account(account);
        let previous_bytes = history.bytes();
        history.push(step);
        let bytes = history.bytes();
        state.bytes = state.bytes + bytes - previous_bytes;
        while state.bytes > self.bytes_max
            && let Some(largest) = state
                .accounts
                .values_mut()
                .max_by_key(|history| history.bytes())
        {
            state.bytes -= largest.bytes();
            largest.evict();
            state.bytes += largest.bytes();
        }
    }

    pub(super) fn record_reset(&self, account: u64, now_ms: u64) {
        self.lock().account(account).reset_ms = now_ms;
    }

    pub(super) fn search(&self, query: &Query) -> Found {
        let (segments, evicted_ms, reset_ms) = {
            let state = self.lock();
            match state.accounts.get(&query.account) {
                Some(history) => {
                    let older = history.failed.steps.snapshot();
                    let segments = older.chain(history.recent.snapshot()).collect();
                    (segments, history.evicted_ms, history.reset_ms)
                }
                None => (Vec::new(), state.removed_ms, 0),
            }
        };
        let mut found = Found::default();
        match (&query.selection, &query.digest) {
            (Some(selection), _) => found.steps = listing::select(&segments, selection),
            (_, Some(digest)) => found.steps = listing::digest(&segments, digest),
            _ if query.wants_failed_traces => found.failed_traces = listing::failed(&segments),
            _ => found = search::run(&segments, query),
        }
        Found {
            evicted_ms,
            reset_ms,
            ..found
        }
    }
}

#[cfg(test)]
mod tests {
    use levada_admin_model::trace::StepKind;
    use levada_types::SpanContext;

    use super::*;
    use crate::trace::{Selection, Span};

    const HISTORY_BYTES_MAX: usize = 40 << 20;

    fn traced(trace: u128, span: u64, kind: StepKind) -> Step {
        let trace = trace.to_be_bytes();
        let span = Span {
            context: SpanContext { trace, span },
            parent: 7,
            at_ms: span,
        };
        Step::new(span, kind)
    }

    fn kinds(history: &History, trace: u128, bytes_max: Option<u32>) -> Vec<StepKind> {
        let query = Query {
            account: 1,
            trace: Some(trace.to_be_bytes().into()),
            bytes_max,
            ..Query::default()
        };
        history
            .search(&query)
            .steps
            .iter()
            .map(Step::kind)
            .collect()
    }

    #[test]
    fn neither_successes_nor_retries_evict_a_failed_trace() {
        let history = History::new(1 << 20);
        let failed = [StepKind::Accepted, StepKind::Failed, StepKind::Dropped];
        history.push(1, &traced(9, 1, StepKind::Accepted));
        for (span, kind) in (2..).zip(failed) {
            history.push(1, &traced(1, span, kind));
        }
        for span in 10..50_000 {
            history.push(1, &traced(2, span, StepKind::Failed));
            history.push(1, &traced(span.into(), span, StepKind::Accepted));
            assert!(history.bytes() <= 1 << 20);
        }
        assert_eq!(kinds(&history, 9, None), []);
        assert_eq!(kinds(&history, 1, None), failed);
        let selection = Selection {
            failed_only: true,
            count: 10,
            ..Selection::default()
        };
        let listed = history.search(&Query {
            account: 1,
            selection: Some(selection),
            ..Query::default()
        });
        assert!(listed.steps.iter().map(|step| step.span).eq([49_999, 4]));
    }

    #[test]
    fn failures_of_many_accounts_stay_within_the_limit() {
        let history = History::new(1 << 16);
        for span in 1..50_000 {
            history.push(span % 100, &traced(span.into(), span, StepKind::Failed));
            assert!(history.bytes() <= 1 << 16);
        }
    }

    #[test]
    fn a_truncated_result_has_every_outcome() {
        let history = History::new(HISTORY_BYTES_MAX);
        for span in 1..=5_000 {
            let is_outcome = span == 2_500;
            let kind = [StepKind::Received, StepKind::Deleted][usize::from(is_outcome)];
            history.push(1, &traced(1, span, kind));
        }
        for (bytes_max, counts) in [(None, 1_000..1_001), (Some(4_000), 50..200)] {
            let kinds = kinds(&history, 1, bytes_max);
            assert!(counts.contains(&kinds.len()) && kinds.contains(&StepKind::Deleted));
        }
        assert_eq!(kinds(&history, 1, Some(1 << 20)).len(), 5_000);
    }

    fn step(number: u64) -> Step {
        let mut step = Step::default();
        (step.span, step.at_ms, step.parent, step.id) = (number, number, 7, number.to_string());
        step
    }

    fn find(history: &History, account: u64, id: u64) -> Found {
        history.search(&Query {
            account,
            id: Some(id.to_string()),
            ..Query::default()
        })
    }

    #[test]
    fn a_busy_account_evicts_only_its_own_oldest_steps() {
        let history = History::new(1 << 20);
        history.push(1, &step(1));
        for number in 2..50_000 {
            history.push(2, &step(number));
            assert!(history.bytes() <= 1 << 20);
        }
        assert_eq!(
            find(&history, 1, 1),
            Found {
                steps: vec![step(1)],
                ..Found::default()
            }
        );
        let evicted = find(&history, 2, 1).evicted_ms;
        for (id, count) in [(1, 0), (2, 0), (evicted, 0), (evicted + 1, 1), (49_999, 1)] {
            assert_eq!(find(&history, 2, id).steps.len(), count, "{id}");
        }
    }

    #[test]
    fn the_idlest_account_is_replaced() {
        let history = History::new(HISTORY_BYTES_MAX);
        for account in 1..=ACCOUNTS_MAX as u64 + 1 {
            history.push(account, &step(account));
        }
        assert_eq!(
            find(&history, 1, 1),
            Found {
                evicted_ms: 1,
                ..Found::default()
            }
        );
        assert_eq!(find(&history, 2, 2).steps, [step(2)]);
    }

    #[test]
    fn a_large_result_has_the_earliest_and_the_latest_steps() {
        let history = History::new(HISTORY_BYTES_MAX);
        (1..=5_000).for_each(|number| history.push(1, &step(number)));
        let found = history.search(&Query {
            account: 1,
            parents: vec![7],
            ..Query::default()
        });
        assert!(found.is_truncated);
        assert!(
            found
                .steps
                .iter()
                .map(|step| step.span)
                .eq((1..=500).chain(4_501..=5_000))
        );
    }
}
