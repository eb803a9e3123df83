//! Collapses the repetitions of a step into one step with a count.
//!
//! Siblings are grouped by their content, not by their position, so a cycle of several steps collapses even if consumers interleave
//! or clocks differ. The children of a group become siblings, and are collapsed in turn.

use std::collections::BTreeMap;
use std::mem::take;

use levada_admin_model::trace::{StepKind, TraceStep};

use super::tree::{Entry, Tree};

/// Siblings stay in their order unless one of them occurs this often.
const REPETITIONS_MIN: usize = 3;
/// A word of this length that contains a digit is an ID or a time.
const VARIABLE_WORD_CHARS_MIN: usize = 8;

/// Equal for the repetitions of a step.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Signature<'a> {
    kind: u32,
    names: [&'a str; 4],
    detail: String,
}

pub(super) fn collapse(tree: &mut Tree) {
    let roots = take(&mut tree.roots);
    tree.roots = merge_siblings(tree, roots, false);
    let mut pending = tree.roots.clone();
    while let Some(parent) = pending.pop() {
        let children = take(&mut tree.entries[parent].children);
        let is_repeated = tree.entries[parent].step.count > 1;
        let children = merge_siblings(tree, children, is_repeated);
        pending.extend(&children);
        tree.entries[parent].children = children;
    }
}

/// A group takes the position of its first step. An outcome therefore follows the attempts that led to it.
fn merge_siblings(tree: &mut Tree, siblings: Vec<usize>, is_repeated: bool) -> Vec<usize> {
    if siblings.len() < 2 {
        return siblings;
    }
    let (mut groups, mut known) = (Vec::<Vec<usize>>::new(), BTreeMap::new());
    for &index in &siblings {
        let group = signature(&tree.entries[index]).map_or(groups.len(), |signature| {
            *known.entry(signature).or_insert(groups.len())
        });
        match groups.get_mut(group) {
            Some(group) => group.push(index),
            None => groups.push(vec![index]),
        }
    }
    if !is_repeated && groups.iter().all(|group| group.len() < REPETITIONS_MIN) {
        return siblings;
    }
    groups
        .iter()
        .filter_map(|group| merge(tree, group))
        .collect()
}

/// Makes the last step of a group stand for all of them, and returns its index.
fn merge(tree: &mut Tree, group: &[usize]) -> Option<usize> {
    let (first, last) = (*group.first()?, *group.last()?);
    if first == last {
        return Some(last);
    }
    let mut children = Vec::new();
    for index in group {
        children.append(&mut tree.entries[*index].children);
    }
    let first_ms = tree.entries[first].step.at_ms;
    let Entry { step, .. } = &mut tree.entries[last];
    step.count = group.len() as u64;
    step.last_at_ms = Some(step.at_ms.max(first_ms));
    step.at_ms = step.at_ms.min(first_ms);
    tree.entries[last].children = children;
    Some(last)
}

/// `None` for a step whose equal siblings concern other copies or subscriptions.
fn signature(entry: &Entry) -> Option<Signature<'_>> {
    let step = &entry.step;
    let is_of_subscription =
        matches!(step.kind, StepKind::Matched | StepKind::FilteredOut) && !step.target.is_empty();
    if entry.location.is_some() || is_of_subscription {
        return None;
    }
    // Each invocation has another request ID.
    let is_invocation = step.kind == StepKind::Invoked || !step.log_group.is_empty();
    let id = if is_invocation { "" } else { &step.id };
    Some(Signature {
        kind: step.kind as u32,
        names: [&step.resource, &step.target, &step.field, id],
        detail: invariant_detail(step),
    })
}

/// The detail without the counts, durations, times and IDs that differ between attempts. An HTTP error status remains.
fn invariant_detail(step: &TraceStep) -> String {
    let is_failure = step.kind.is_failure();
    match step.kind {
        // The size of the batch varies.
        StepKind::Invoked => return String::new(),
        StepKind::Received | StepKind::VisibilityChanged | StepKind::Returned => {}
        _ if is_failure => {}
        _ => return step.detail.clone(),
    }
    let is_variable = |word: &str| {
        let word = word.trim_matches(|c: char| !c.is_alphanumeric());
        match word.parse::<f64>() {
            _ if !word.contains(|c: char| c.is_ascii_digit()) => false,
            Ok(number) => !(is_failure && word.len() == 3 && (300.0..600.0).contains(&number)),
            Err(_) => is_failure && word.len() >= VARIABLE_WORD_CHARS_MIN,
        }
    };
    let words = step.detail.split_whitespace();
    Vec::from_iter(words.filter(|word| !is_variable(word))).join(" ")
}
