//! Stores a node's recent steps in memory.
//!
//! Each account appends to its own segments. When memory is full, the account that uses the most loses its oldest segment, so a busy
//! account cannot erase a quiet one's history. A search scans the segments' indexes without holding the lock.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use prost::Message as _;

use super::step::Step;

/// The memory of a node's history.
pub(super) const HISTORY_BYTES_MAX: usize = 40 << 20;
const SEGMENT_BYTES: usize = 64 << 10;
/// Accounts with a history on one node. A further account replaces the one that has been idle the longest.
const ACCOUNTS_MAX: usize = 4_096;
/// The steps in the result of a search. Beyond that, it has the earliest and the latest ones.
pub const STEPS_MAX: usize = 1_000;

/// Selects the steps of an account that meet any of the conditions.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Query {
    /// The account's number.
    #[prost(uint64, tag = "1")]
    pub account: u64,
    /// The steps with this ID.
    #[prost(string, optional, tag = "2")]
    pub id: Option<String>,
    /// The steps of this trace.
    #[prost(bytes = "vec", optional, tag = "3")]
    pub trace: Option<Vec<u8>>,
    /// The children of these spans, which must be sorted.
    #[prost(fixed64, repeated, tag = "4")]
    pub parents: Vec<u64>,
    /// The steps that have or link to these spans, which must be sorted.
    #[prost(fixed64, repeated, tag = "5")]
    pub spans: Vec<u64>,
}

/// The result of a search on one node.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Found {
    /// The matching steps.
    #[prost(message, repeated, tag = "1")]
    pub steps: Vec<Step>,
    /// Whether more than [`STEPS_MAX`] steps match.
    #[prost(bool, tag = "2")]
    pub is_truncated: bool,
    /// When the node began to record.
    #[prost(uint64, tag = "3")]
    pub started_ms: u64,
    /// The time of the account's latest evicted step, or 0.
    #[prost(uint64, tag = "4")]
    pub evicted_ms: u64,
}

#[derive(Clone, Copy)]
struct IndexEntry {
    span: u64,
    parent: u64,
    link: u64,
    id_hash: u32,
    trace_hash: u32,
    start: u32,
    end: u32,
}

#[derive(Clone, Default)]
struct Segment {
    index: Vec<IndexEntry>,
    steps: Vec<u8>,
    latest_ms: u64,
}

impl Segment {
    const fn bytes(&self) -> usize {
        self.steps.capacity() + self.index.capacity() * size_of::<IndexEntry>()
    }
}

#[derive(Default)]
struct AccountHistory {
    sealed: VecDeque<Arc<Segment>>,
    open: Segment,
    sealed_bytes: usize,
    evicted_ms: u64,
}

impl AccountHistory {
    const fn bytes(&self) -> usize {
        self.sealed_bytes + self.open.bytes()
    }

    fn push(&mut self, step: &Step) {
        let length = step.encoded_len();
        if self.open.steps.len() + length > SEGMENT_BYTES {
            // The copy has no spare capacity, and the open segment reuses its buffers.
            let sealed = Arc::new(self.open.clone());
            self.sealed_bytes += sealed.bytes();
            self.sealed.push_back(sealed);
            self.open.steps.clear();
            self.open.index.clear();
        }
        let open = &mut self.open;
        let start = open.steps.len() as u32;
        // A vector always has enough capacity.
        let _ = step.encode(&mut open.steps);
        open.index.push(IndexEntry {
            span: step.span,
            parent: step.parent,
            link: step.link().map_or(0, |link| link.span),
            id_hash: hash(&step.id),
            trace_hash: step.trace_low as u32,
            start,
            end: start + length as u32,
        });
        open.latest_ms = open.latest_ms.max(step.at_ms);
    }

    fn evict(&mut self) {
        self.evicted_ms = match self.sealed.pop_front() {
            Some(segment) => {
                self.sealed_bytes -= segment.bytes();
                segment.latest_ms
            }
            None => std::mem::take(&mut self.open).latest_ms,
        };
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
    fn remove_idlest_account(&mut self) {
        let idlest = self
            .accounts
            .iter()
            .min_by_key(|(_, history)| history.open.latest_ms)
            .map(|(account, _)| *account);
        if let Some(history) = idlest.and_then(|account| self.accounts.remove(&account)) {
            self.bytes -= history.bytes();
            self.removed_ms = self
                .removed_ms
                .max(history.open.latest_ms)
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
        if state.accounts.len() >= ACCOUNTS_MAX && !state.accounts.contains_key(&account) {
            state.remove_idlest_account();
        }
        let history = state
            .accounts
            .entry(account)
            .or_insert_with(|| AccountHistory {
                evicted_ms: state.removed_ms,
                ..AccountHistory::default()
            });
        state.bytes -= history.bytes();
        history.push(step);
        state.bytes += history.bytes();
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

    pub(super) fn search(&self, query: &Query) -> Found {
        let (segments, evicted_ms) = {
            let state = self.lock();
            state
                .accounts
                .get(&query.account)
                .map_or((Vec::new(), state.removed_ms), |history| {
                    (
                        history
                            .sealed
                            .iter()
                            .cloned()
                            .chain([Arc::new(history.open.clone())])
                            .collect(),
                        history.evicted_ms,
                    )
                })
        };
        let id_hash = query.id.as_deref().map(hash);
        let trace_hash = query
            .trace
            .as_ref()
            .and_then(|trace| Some(u32::from_be_bytes(*trace.last_chunk()?)));
        let is_related = |entry: &IndexEntry| {
            query.parents.binary_search(&entry.parent).is_ok()
                || [entry.span, entry.link]
                    .iter()
                    .any(|span| query.spans.binary_search(span).is_ok())
        };
        let candidates = segments
            .iter()
            .flat_map(|segment| segment.index.iter().map(move |entry| (segment, entry)));
        let mut matches = candidates
            .filter(|(_, entry)| {
                Some(entry.id_hash) == id_hash
                    || Some(entry.trace_hash) == trace_hash
                    || is_related(entry)
            })
            .filter_map(|(segment, entry)| {
                let step =
                    Step::decode(&segment.steps[entry.start as usize..entry.end as usize]).ok()?;
                (is_related(entry)
                    || query.id.as_ref() == Some(&step.id)
                    || query.trace.as_deref() == Some(&step.trace()))
                .then_some(step)
            });
        let mut steps: Vec<_> = matches.by_ref().take(STEPS_MAX / 2).collect();
        let latest: Vec<_> = matches.by_ref().rev().take(STEPS_MAX / 2).collect();
        steps.extend(latest.into_iter().rev());
        Found {
            steps,
            is_truncated: matches.next().is_some(),
            started_ms: 0,
            evicted_ms,
        }
    }
}

pub(super) fn hash(text: &str) -> u32 {
    let mut hasher = DefaultHasher::new();
    hasher.write(text.as_bytes());
    hasher.finish() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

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
