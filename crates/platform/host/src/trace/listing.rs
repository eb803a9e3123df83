//! Finds recent traces, and the steps that summarize them.
//!
//! Resources are not indexed, because that would slow recording. A scan skips the segments and steps that lack the resource's name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use memchr::memmem::Finder;
use prost::Message as _;

use super::query::{Digest, Selection};
use super::resource_filter::ResourceFilter;
use super::segment::{self, Segment, StoredStep};
use super::step::Step;

/// The failed traces that a node reports.
const FAILED_MAX: usize = 16_384;
/// The steps that a digest has from each end of a trace, and from each class of its steps.
const DIGEST_STEPS: usize = 8;
/// The ancestors that it has of each of those.
const ANCESTORS_MAX: usize = 8;
/// The size of all digests in a response.
const DIGESTS_BYTES_MAX: usize = 2 << 20;

/// The fields of a [`Step`] that name resources.
#[derive(prost::Message)]
struct Names {
    #[prost(string, tag = "8")]
    resource: String,
    #[prost(string, tag = "9")]
    target: String,
}

struct Matcher<'a> {
    filter: ResourceFilter<'a>,
    finder: Finder<'a>,
    /// Its buffers are reused for each step.
    names: Names,
}

impl<'a> Matcher<'a> {
    fn new(resource: &'a str) -> Self {
        let filter = ResourceFilter::new(resource);
        Self {
            filter,
            finder: Finder::new(filter.substring()),
            names: Names::default(),
        }
    }

    fn may_match(&self, encoded: &[u8]) -> bool {
        self.finder.find(encoded).is_some()
    }

    /// Returns the resource of a matching step.
    fn matching(&mut self, step: StoredStep<'_>) -> Option<&String> {
        if !self.may_match(step.bytes()) {
            return None;
        }
        self.names.clear();
        self.names.merge(step.bytes()).ok()?;
        let Names { resource, target } = &self.names;
        self.filter.includes(resource, target).then_some(resource)
    }
}

/// The keys of the traces with a failure, newest first.
pub(super) fn failed(segments: &[Arc<Segment>]) -> Vec<u32> {
    let mut seen = BTreeSet::new();
    let steps = segment::steps(segments).rev();
    steps
        .filter(|step| step.entry.kind.is_failure())
        .map(|step| step.entry.trace_key)
        .filter(|key| seen.insert(*key))
        .take(FAILED_MAX)
        .collect()
}

/// The latest matching step of each trace, newest first.
pub(super) fn select(segments: &[Arc<Segment>], selection: &Selection) -> Vec<Step> {
    let mut matcher = Matcher::new(&selection.resource);
    let mut seen = BTreeSet::from_iter(selection.skipped_traces.iter().copied());
    let mut steps = Vec::new();
    for segment in segments.iter().rev() {
        if !matcher.may_match(&segment.encoded) {
            continue;
        }
        for step in segment.steps().rev() {
            let key = step.entry.trace_key;
            let is_candidate = !selection.failed_only
                || step.entry.kind.is_failure()
                || selection.failed_traces.binary_search(&key).is_ok();
            let is_visible = |arn: &String| selection.hidden_resources.binary_search(arn).is_err();
            if is_candidate
                && !seen.contains(&key)
                && matcher.matching(step).is_some_and(is_visible)
            {
                seen.insert(key);
                steps.extend(step.decode());
                if steps.len() >= selection.count as usize {
                    return steps;
                }
            }
        }
    }
    steps
}

pub(super) fn digest(segments: &[Arc<Segment>], digest: &Digest) -> Vec<Step> {
    let mut traces = vec![Vec::new(); digest.traces.len()];
    for step in segment::steps(segments) {
        if let Ok(index) = digest.traces.binary_search(&step.entry.trace_key) {
            traces[index].push(step);
        }
    }
    let mut matcher = Matcher::new(&digest.resource);
    let mut steps = Vec::new();
    for trace in &traces {
        let mut remaining = DIGESTS_BYTES_MAX / traces.len();
        let mut chosen = BTreeSet::new();
        for index in by_importance(trace, &mut matcher) {
            if !chosen.contains(&index)
                && let Some(rest) = remaining.checked_sub(trace[index].bytes().len())
            {
                remaining = rest;
                chosen.insert(index);
            }
        }
        steps.extend(chosen.into_iter().filter_map(|index| trace[index].decode()));
    }
    steps
}

/// The indexes of the steps that summarize a trace, each followed by those of its ancestors.
fn by_importance(trace: &[StoredStep<'_>], matcher: &mut Matcher<'_>) -> Vec<usize> {
    let latest = |is_selected: &mut dyn FnMut(StoredStep<'_>) -> bool| -> Vec<usize> {
        let indexes = (0..trace.len()).rev();
        let matching = indexes.filter(|index| is_selected(trace[*index]));
        matching.take(DIGEST_STEPS).collect()
    };
    let classes = [
        (0..trace.len().min(DIGEST_STEPS)).collect(),
        latest(&mut |_| true),
        latest(&mut |step| step.entry.kind.is_failure()),
        latest(&mut |step| step.entry.kind.is_outcome()),
        latest(&mut |step| matcher.matching(step).is_some()),
    ];
    let spans: BTreeMap<_, _> = trace.iter().map(|step| step.entry.span).zip(0..).collect();
    let parent = |index: &usize| spans.get(&trace[*index].entry.parent).copied();
    (0..DIGEST_STEPS)
        .flat_map(|rank| classes.iter().filter_map(move |class| class.get(rank)))
        .flat_map(|index| std::iter::successors(Some(*index), parent).take(1 + ANCESTORS_MAX))
        .collect()
}
