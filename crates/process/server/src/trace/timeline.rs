//! Turns a tree into the list of steps that a caller sees.

use std::collections::{BTreeMap, BTreeSet};

use levada_admin_model::trace::TraceStep;

use super::tree::Tree;

/// The steps in a response, besides the ancestors of the last one that fits.
const STEPS_MAX: usize = 1_000;

pub(super) struct Timeline {
    /// In depth-first order.
    pub(super) steps: Vec<TraceStep>,
    pub(super) is_truncated: bool,
}

struct Line {
    step: TraceStep,
    /// The line of its closest visible ancestor.
    parent: Option<usize>,
    /// Whether it or an ancestor has the requested ID.
    is_requested: bool,
}

/// Omits the steps of resources that are not `readable`.
pub(super) fn flatten(mut tree: Tree, readable: &BTreeSet<String>, id: &str) -> Timeline {
    let mut pending = Vec::from_iter(tree.roots.iter().rev().map(|root| (*root, None)));
    let mut lines = Vec::<Line>::new();
    while let Some((index, mut parent)) = pending.pop() {
        let entry = &mut tree.entries[index];
        if readable.contains(&entry.step.resource) {
            let above = parent.map(|parent: usize| &lines[parent]);
            let line = Line {
                parent,
                is_requested: above.is_some_and(|line| line.is_requested)
                    || entry.step.id.eq_ignore_ascii_case(id),
                step: TraceStep {
                    depth: above.map_or(0, |line| line.step.depth + 1),
                    ..std::mem::take(&mut entry.step)
                },
            };
            parent = Some(lines.len());
            lines.push(line);
        }
        pending.extend(entry.children.iter().rev().map(|child| (*child, parent)));
    }
    let shown = select(&lines);
    let is_truncated = shown.len() < lines.len();
    let lines = lines.into_iter().enumerate();
    let steps = lines.filter_map(|(index, line)| shown.contains(&index).then_some(line.step));
    Timeline {
        steps: steps.collect(),
        is_truncated,
    }
}

/// Prefers the requested branch. Within that, the first and last steps of each kind and depth come before the others, so that no
/// number of steps of one kind can displace the outcome.
fn select(lines: &[Line]) -> BTreeSet<usize> {
    let mut classes = BTreeMap::<_, Vec<usize>>::new();
    for (index, line) in lines.iter().enumerate() {
        let class = (line.is_requested, line.step.kind as u32, line.step.depth);
        classes.entry(class).or_default().push(index);
    }
    let mut ranked = Vec::new();
    for ((is_requested, ..), indexes) in classes {
        for (position, index) in indexes.iter().enumerate() {
            ranked.push((
                !is_requested,
                position.min(indexes.len() - 1 - position),
                *index,
            ));
        }
    }
    ranked.sort_unstable();
    let mut shown = BTreeSet::new();
    for (.., index) in ranked {
        if shown.len() >= STEPS_MAX {
            break;
        }
        let mut next = Some(index);
        while let Some(index) = next.filter(|index| shown.insert(*index)) {
            next = lines[index].parent;
        }
    }
    shown
}
