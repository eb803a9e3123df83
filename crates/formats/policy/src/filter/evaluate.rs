//! Whether a policy or pattern matches a message.

use std::collections::BTreeMap;

use levada_types::limits::{FILTER_TERMS_MAX, PATTERN_KEYS_MAX};

use super::condition::Condition;
use super::message::{ArrayTree, Found, Message, ROOT};
use super::tree::{Key, Node, expand_alternatives, is_satisfied};
use crate::work::Budget;

/// A set of satisfied terms, with one bit per term.
type Mask = u64;

const _: () = assert!(FILTER_TERMS_MAX <= Mask::BITS as usize);
const _: () = assert!(PATTERN_KEYS_MAX <= Mask::BITS as usize);

/// The maximum number of term sets per node, which bounds the evaluation time of an event.
///
/// A filter policy has too few terms to exceed this (4 of 8 can be chosen in 70 ways). An event pattern may have more,
/// but the extra sets do not affect the result: if one array element satisfies all terms within the array, its set
/// includes all the others. The only exception is a field name with a dot, which can satisfy some of those terms
/// outside the array.
const MASKS_MAX: usize = 70;

/// The work of looking up a key or a node.
const LOOKUP_COST: usize = 64;

pub(crate) fn matches(nodes: &[Node], message: &Message<'_>) -> bool {
    if !is_satisfied(nodes, &|key| holds(key, message)) {
        return false;
    }
    if message.is_flat() {
        return true;
    }
    // The parser has limited their number.
    let alternatives = expand_alternatives(nodes, usize::MAX).unwrap_or_default();
    let keys: usize = alternatives.iter().map(Vec::len).sum();
    message.budget.spend(keys * LOOKUP_COST)
        && alternatives
            .iter()
            .any(|keys| matches_together(keys, message))
}

/// Whether every term holds for a value, and these values can be used together: no two of them are in different
/// elements of one array.
fn matches_together(terms: &[&Key], message: &Message<'_>) -> bool {
    let budget = message.budget;
    let mut holding: BTreeMap<u32, Masks> = BTreeMap::new();
    let mut full: Mask = 0;
    for (number, term) in terms.iter().enumerate() {
        let bit = 1 << number;
        full |= bit;
        let Some(found) = message.get(&term.path) else {
            if !accepts_absence(term, budget) {
                return false;
            }
            holding
                .entry(ROOT)
                .or_insert_with(Masks::none)
                .put_in_all(bit);
            continue;
        };
        let mut any = false;
        for one in accepted(term, found, budget) {
            budget.spend(LOOKUP_COST);
            any = true;
            holding
                .entry(one.node)
                .or_insert_with(Masks::none)
                .put_in_all(bit);
        }
        if !any {
            return false;
        }
    }
    combine_masks(holding, full, message.tree(), budget)
}

pub(super) fn holds(term: &Key, message: &Message<'_>) -> bool {
    let budget = message.budget;
    budget.spend(LOOKUP_COST + term.path.len())
        && match message.get(&term.path) {
            Some(found) => accepted(term, found, budget).next().is_some(),
            None => accepts_absence(term, budget),
        }
}

/// The values that meet a condition of the term.
fn accepted<'a>(
    term: &'a Key,
    found: &'a [Found<'a>],
    budget: &'a Budget,
) -> impl Iterator<Item = &'a Found<'a>> {
    found
        .iter()
        .take_while(|_| !budget.is_exhausted())
        .filter(|Found { value, .. }| {
            term.conditions
                .iter()
                .any(|condition| budget.spend(condition.cost(value)) && condition.holds(value))
        })
}

fn accepts_absence(term: &Key, budget: &Budget) -> bool {
    budget.spend(term.conditions.len()) && term.conditions.contains(&Condition::Absent)
}

/// Combines the masks from the innermost nodes outward. All terms satisfied in an object combine, but only one element
/// of each array can be used.
fn combine_masks(
    mut holding: BTreeMap<u32, Masks>,
    full: Mask,
    tree: &ArrayTree,
    budget: &Budget,
) -> bool {
    while let Some((node, masks)) = holding.pop_last() {
        if node == ROOT {
            return masks.0.contains(&full);
        }
        let (parent, array) = tree.parent(node);
        let pairs = masks.0.len() * holding.get(&parent).map_or(1, |masks| masks.0.len());
        if !budget.spend(LOOKUP_COST + pairs * MASKS_MAX) {
            return false;
        }
        if array {
            holding
                .entry(parent)
                .or_insert_with(Masks::none)
                .join_each(&masks);
        } else {
            holding
                .entry(parent)
                .or_insert(Masks(Vec::new()))
                .add(&masks);
        }
    }
    full == 0
}

/// The sets of terms that can hold together within a node. None of them is a subset of another.
#[derive(Debug)]
struct Masks(Vec<Mask>);

impl Masks {
    /// No term holds.
    fn none() -> Self {
        Self(vec![0])
    }

    /// Adds a term that holds whichever set is used.
    fn put_in_all(&mut self, bit: Mask) {
        for mask in &mut self.0 {
            *mask |= bit;
        }
    }

    fn insert(&mut self, mask: Mask) {
        if self.0.iter().any(|known| known & mask == mask) {
            return;
        }
        self.0.retain(|known| known & mask != *known);
        self.0.push(mask);
        if self.0.len() > MASKS_MAX {
            // Retain the largest sets.
            self.0
                .sort_unstable_by_key(|mask| std::cmp::Reverse(mask.count_ones()));
            self.0.truncate(MASKS_MAX);
        }
    }

    /// Adds the sets of another node that can be used instead.
    fn add(&mut self, other: &Self) {
        for mask in &other.0 {
            self.insert(*mask);
        }
    }

    /// Combines each set with each of another node that can be used at the same time.
    fn join_each(&mut self, other: &Self) {
        let before = std::mem::take(&mut self.0);
        for mask in &before {
            for beside in &other.0 {
                self.insert(mask | beside);
            }
        }
    }
}
