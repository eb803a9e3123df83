//! `trace/recent`: the recent or failed traces of an account or a resource.
//!
//! Each pass selects candidates on all members, and then collects their digests. A further pass replaces the candidates
//! that the caller may not read, or whose failure is in another branch.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use levada_admin_model::trace::{LISTED_MAX, TraceList, TraceSummary, unquoted};
use levada_host::admin::{AdminCall, ViewError};
use levada_host::trace::{Digest, Query, ResourceFilter, Selection, Step};
use levada_types::AccountId;

use super::members::Members;
use super::notes::{self, note};
use super::tree::Tree;
use super::{Request, summary};

const PASSES_MAX: usize = 8;
const COUNT_DEFAULT: usize = 20;
/// The candidates in a pass, if the request's count is lower.
const CANDIDATES_MIN: usize = 64;
/// Longer than any ARN in a step.
const RESOURCE_BYTES_MAX: usize = 1_024;

struct Listing<'a> {
    call: AdminCall<'a>,
    members: Members<'a>,
    selection: Selection,
    /// Whether the caller may read each resource.
    is_readable: BTreeMap<String, bool>,
    traces: Vec<TraceSummary>,
}

pub(super) async fn run(
    call: AdminCall<'_>,
    account: AccountId,
    request: &Request,
) -> Result<TraceList, ViewError> {
    let resource = unquoted(request.resource.as_deref().unwrap_or_default());
    let count = request.count.unwrap_or(COUNT_DEFAULT);
    if resource.len() > RESOURCE_BYTES_MAX || !(1..=LISTED_MAX).contains(&count) {
        return Err(ViewError::Malformed(format!(
            "specify a name or ARN of at most {RESOURCE_BYTES_MAX} bytes, and a count from 1 to {LISTED_MAX}"
        )));
    }
    let mut listing = Listing {
        call,
        members: Members::new(call.host.broker(), account),
        selection: Selection {
            resource: resource.to_owned(),
            failed_only: request.failed_only,
            count: CANDIDATES_MIN.max(count + 1) as u32,
            ..Selection::default()
        },
        is_readable: BTreeMap::new(),
        traces: Vec::new(),
    };
    if request.failed_only && !resource.is_empty() {
        listing.find_failed_traces().await;
    }
    let is_complete = listing.collect(count).await;
    let mut traces = listing.traces;
    let mut notes = notes::of_list(call.host, &listing.members, traces.is_empty());
    if !is_complete {
        notes.push(note(
            "truncated",
            "Older traces were not searched, because too many newer ones had to be skipped.",
        ));
    }
    let has_more = traces.len() > count;
    traces.truncate(count);
    Ok(TraceList {
        account: account.to_string(),
        at_ms: call.host.now_ms(),
        resource: resource.to_owned(),
        failed_only: request.failed_only,
        traces,
        has_more,
        notes,
    })
}

impl Listing<'_> {
    /// A message can fail on another node than the one that recorded its step in the resource.
    async fn find_failed_traces(&mut self) {
        let query = Query {
            wants_failed_traces: true,
            ..Query::default()
        };
        let responses = self.members.query(query).await.into_iter();
        let keys = BTreeSet::from_iter(responses.flat_map(|(found, _)| found.failed_traces));
        self.selection.failed_traces = Vec::from_iter(keys);
    }

    /// Collects more than `count` traces, or all. Returns false if it reached the limit of passes.
    async fn collect(&mut self, count: usize) -> bool {
        for pass in 1..=PASSES_MAX {
            let (candidates, is_exhausted) = self.select().await;
            let has_hidden = !self.authorize(&candidates).await;
            // Hidden steps may have displaced a node's newer candidates. Later passes accept that, to ensure progress.
            if has_hidden && !is_exhausted && pass <= PASSES_MAX / 2 {
                continue;
            }
            let has_remaining = self.summarize(candidates).await;
            if self.traces.len() > count || (is_exhausted && !has_hidden && !has_remaining) {
                return true;
            }
        }
        false
    }

    /// Returns the candidates, newest first, and whether no member has more.
    async fn select(&mut self) -> (Vec<(Step, String)>, bool) {
        let query = Query {
            selection: Some(self.selection.clone()),
            ..Query::default()
        };
        let (mut candidates, mut is_exhausted) = (Vec::new(), true);
        for (found, node) in self.members.query(query).await {
            is_exhausted &= found.steps.len() < self.selection.count as usize;
            candidates.extend(found.steps.into_iter().map(|step| (step, node.clone())));
        }
        candidates.sort_by_key(|(step, _)| Reverse(step.at_ms));
        (candidates, is_exhausted)
    }

    /// Excludes unreadable resources from later passes. Returns whether the caller may read all steps.
    async fn authorize(&mut self, steps: &[(Step, String)]) -> bool {
        for (step, _) in steps {
            if !self.is_readable.contains_key(&step.resource) {
                let is_readable = self.call.may_trace(&step.resource).await;
                self.is_readable.insert(step.resource.clone(), is_readable);
            }
        }
        let hidden = self
            .is_readable
            .iter()
            .filter(|(_, is_readable)| !**is_readable);
        self.selection.hidden_resources = hidden.map(|(arn, _)| arn.clone()).collect();
        steps.iter().all(|(step, _)| self.may_read(&step.resource))
    }

    fn may_read(&self, arn: &str) -> bool {
        self.is_readable.get(arn) == Some(&true)
    }

    /// Adds the newest candidates to the list. Returns whether others remain.
    async fn summarize(&mut self, mut candidates: Vec<(Step, String)>) -> bool {
        candidates.retain(|(step, _)| self.may_read(&step.resource));
        let (mut keys, mut ranks, mut has_remaining) = (BTreeSet::new(), BTreeMap::new(), false);
        for (rank, (step, _)) in candidates.iter().enumerate() {
            if ranks.len() < self.selection.count as usize {
                keys.insert(step.trace_key());
                ranks.entry(step.trace()).or_insert(rank);
            } else {
                has_remaining |= !ranks.contains_key(&step.trace());
            }
        }
        if keys.is_empty() {
            return false;
        }
        self.selection.skipped_traces.extend(&keys);
        self.selection.skipped_traces.sort_unstable();
        let mut steps = self.digests(keys).await;
        // A digest has a limited size, so it can lack the candidate.
        steps.extend(candidates);
        let mut seen = BTreeSet::new();
        steps.retain(|(step, _)| ranks.contains_key(&step.trace()) && seen.insert(step.span));
        self.authorize(&steps).await;
        let mut traces = BTreeMap::<_, Vec<_>>::new();
        for step in steps {
            traces
                .entry(ranks.get(&step.0.trace()))
                .or_default()
                .push(step);
        }
        for steps in traces.into_values() {
            let filter = ResourceFilter::new(&self.selection.resource);
            let summary = summary::summarize(&Tree::new(steps), filter, &|arn| self.may_read(arn));
            let is_selected =
                |trace: &TraceSummary| !self.selection.failed_only || trace.failure.is_some();
            self.traces.extend(summary.filter(is_selected));
        }
        self.traces.sort_by_key(|trace| Reverse(trace.last.at_ms));
        // Each attempt of a schedule, and each write of a large deletion, starts a trace with the same ID.
        let mut seen = BTreeSet::new();
        self.traces.retain(|trace| {
            let TraceSummary { id, first, .. } = trace;
            seen.insert((id.clone(), first.resource.clone(), first.kind as u32))
        });
        has_remaining
    }

    async fn digests(&mut self, keys: BTreeSet<u32>) -> Vec<(Step, String)> {
        let digest = Digest {
            traces: Vec::from_iter(keys),
            resource: self.selection.resource.clone(),
        };
        let query = Query {
            digest: Some(digest),
            ..Query::default()
        };
        let mut steps = Vec::new();
        for (found, node) in self.members.query(query).await {
            steps.extend(found.steps.into_iter().map(|step| (step, node.clone())));
        }
        steps
    }
}
