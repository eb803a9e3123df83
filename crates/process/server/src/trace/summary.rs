//! Reduces the steps of a trace to a row of a list.

use std::collections::BTreeSet;

use levada_admin_model::trace::{StepKind, TraceSummary};
use levada_host::trace::ResourceFilter;

use super::tree::{Entry, Tree};

/// Parents form a cycle only if a client has chosen their spans.
const DEPTH_MAX: usize = 256;

/// Considers the readable steps of the filter's resource, and those that follow from them. `None` if there are none.
pub(super) fn summarize(
    tree: &Tree,
    filter: ResourceFilter<'_>,
    may_read: &dyn Fn(&str) -> bool,
) -> Option<TraceSummary> {
    let is_readable = |entry: &&Entry| may_read(&entry.step.resource);
    let mut anchors = BTreeSet::new();
    for entry in tree.entries.iter().filter(is_readable) {
        if filter.includes(&entry.step.resource, &entry.step.target) {
            anchors.insert(entry.span);
            // The siblings of a receive concern the same copy, even if their parent is lost.
            anchors.extend((entry.step.kind == StepKind::Received).then_some(entry.parent_span));
        }
    }
    let is_related = |entry: &&Entry| {
        lineage(tree, entry)
            .any(|entry| anchors.contains(&entry.span) || anchors.contains(&entry.parent_span))
    };
    // Entries are in the order of time.
    let related = Vec::from_iter(tree.entries.iter().filter(is_readable).filter(is_related));
    let latest = |is_selected: &dyn Fn(&Entry) -> bool| {
        related
            .iter()
            .rev()
            .copied()
            .find(|entry| is_selected(entry))
    };
    let last = latest(&|entry| entry.children.is_empty()).or_else(|| latest(&|_| true))?;
    // The error of an attempt explains more than the outcome that follows it.
    let failure = latest(&|entry| entry.step.kind.is_failure() && !entry.step.kind.is_outcome())
        .or_else(|| latest(&|entry| entry.step.kind.is_failure()));
    let first = &lineage(tree, failure.unwrap_or(last))
        .filter(is_readable)
        .last()?
        .step;
    let id = if first.id.is_empty() {
        &first.trace_id
    } else {
        &first.id
    };
    Some(TraceSummary {
        id: id.clone(),
        trace_id: first.trace_id.clone(),
        first: first.clone(),
        last: last.step.clone(),
        failure: failure.map(|entry| entry.step.clone()),
    })
}

/// An entry and its ancestors.
fn lineage<'a>(tree: &'a Tree, entry: &'a Entry) -> impl Iterator<Item = &'a Entry> {
    std::iter::successors(Some(entry), |entry| tree.entries.get(entry.parent?)).take(DEPTH_MAX)
}
