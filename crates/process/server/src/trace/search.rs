//! Collects the steps of a message from all members. Each pass follows one level of parents and children.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use levada_host::trace::{Query, Step, StepKind, header};
use prost::Message as _;

use super::members::Members;

/// Enough for a recursive loop, which ends after 16 invocations.
const PASSES_MAX: usize = 160;
/// The encoded size of the steps in one pass, from all members. That is about 20,000 steps.
const PASS_BYTES_MAX: usize = 4 << 20;
/// The size of the responses in a pass, once a search has collected [`PASS_BYTES_MAX`]. It still reaches the outcome.
const LATE_PASS_BYTES_MAX: usize = 256 << 10;
/// The size at which a search ends.
const BYTES_MAX: usize = 2 * PASS_BYTES_MAX;

pub(super) struct FoundStep {
    pub(super) step: Step,
    node: String,
    /// Its position in the last response that had it. That response has all its siblings, in the order of their
    /// recording.
    order: usize,
}

pub(super) struct Search<'a, 'b> {
    members: &'a mut Members<'b>,
    passes: usize,
    bytes: usize,
    next_order: usize,
    /// The index of each span.
    seen: BTreeMap<u64, usize>,
    pub(super) steps: Vec<FoundStep>,
    /// The number of leading steps that have the requested ID.
    pub(super) matches: usize,
    pub(super) is_truncated: bool,
    /// Whether the omitted steps may include an outcome.
    pub(super) lacks_outcomes: bool,
}

impl<'a, 'b> Search<'a, 'b> {
    pub(super) async fn run(members: &'a mut Members<'b>, id: &str) -> Self {
        let mut search = Self {
            members,
            passes: 0,
            bytes: 0,
            next_order: 0,
            seen: BTreeMap::new(),
            steps: Vec::new(),
            matches: 0,
            is_truncated: false,
            lacks_outcomes: false,
        };
        let matches = search
            .run_pass(Query {
                id: Some(id.to_ascii_lowercase()),
                trace: header::trace_id(id).map(Vec::from),
                ..Query::default()
            })
            .await;
        search.matches = matches.end;
        let ancestors = search.ascend(matches.clone()).await;
        // The message's own branch has priority if the tree is too large.
        search.descend(matches).await;
        search.descend(ancestors).await;
        search
    }

    /// Each step with the name of its node.
    pub(super) fn into_steps(mut self) -> Vec<(Step, String)> {
        self.steps.sort_by_key(|found| found.order);
        let steps = self.steps.into_iter();
        steps.map(|found| (found.step, found.node)).collect()
    }

    fn spans(&self, steps: Range<usize>, spans_of: impl Fn(&Step) -> [u64; 2]) -> Vec<u64> {
        let spans: BTreeSet<_> = self.steps[steps]
            .iter()
            .flat_map(|found| spans_of(&found.step))
            .filter(|span| *span != 0)
            .collect();
        spans.into_iter().collect()
    }

    /// Returns the indexes of the ancestors.
    async fn ascend(&mut self, mut level: Range<usize>) -> Range<usize> {
        let first = self.steps.len();
        loop {
            let spans = self.spans(level, |step| [step.parent, 0]);
            if spans.is_empty() {
                return first..self.steps.len();
            }
            level = self
                .run_pass(Query {
                    spans,
                    ..Query::default()
                })
                .await;
        }
    }

    async fn descend(&mut self, mut level: Range<usize>) {
        while !level.is_empty() {
            // The siblings of a receive are found even if their parent is lost.
            let parents = self.spans(level, |step| {
                [
                    step.span,
                    step.link()
                        .map(|link| link.span)
                        .or((step.kind() == StepKind::Received).then_some(step.parent))
                        .unwrap_or(0),
                ]
            });
            level = self
                .run_pass(Query {
                    parents,
                    ..Query::default()
                })
                .await;
        }
    }

    /// Returns the indexes of the new steps.
    async fn run_pass(&mut self, mut query: Query) -> Range<usize> {
        let first = self.steps.len();
        self.passes += 1;
        if self.passes > PASSES_MAX || self.bytes >= BYTES_MAX {
            (self.is_truncated, self.lacks_outcomes) = (true, true);
            return first..first;
        }
        let bytes_max = (PASS_BYTES_MAX.saturating_sub(self.bytes)).max(LATE_PASS_BYTES_MAX);
        query.bytes_max = Some((bytes_max / self.members.all.len()) as u32);
        for (found, node) in self.members.query(query).await {
            self.is_truncated |= found.is_truncated;
            self.lacks_outcomes |= found.is_truncated && !found.has_all_outcomes;
            for step in found.steps {
                self.add(step, &node);
            }
        }
        first..self.steps.len()
    }

    fn add(&mut self, step: Step, node: &str) {
        self.next_order += 1;
        let order = self.next_order;
        match self.seen.entry(step.span) {
            Entry::Occupied(index) => self.steps[*index.get()].order = order,
            Entry::Vacant(index) => {
                index.insert(self.steps.len());
                self.bytes += step.encoded_len();
                let node = node.to_owned();
                self.steps.push(FoundStep { step, node, order });
            }
        }
    }
}
