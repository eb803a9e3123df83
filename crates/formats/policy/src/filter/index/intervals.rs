//! An interval tree: finds the ranges that a number is in.
//!
//! Numbers are the leaves of a binary tree. Each range is stored at the node whose midpoint it spans, sorted both by
//! its low end and by its high end. A lookup visits the ancestors of the number. At each, it scans the ranges in one
//! order until one does not contain the number. A lookup therefore costs the tree's height plus the number of results,
//! and a range takes two entries.

use std::collections::{BTreeSet, HashMap};

use super::super::scalar::NumberFormat;
use super::postings::{Candidates, LOOKUP_COST, Posting, Postings, add_posting, remove_posting};

/// The levels of the tree. Numbers have 48 bits when offset from the minimum.
const LEVELS: usize = 49;
/// The greatest number of a policy.
const UNITS_MAX: i64 = NumberFormat::FILTER_POLICY.units_max();
const _: () = assert!((2 * UNITS_MAX as u64) < 1 << (LEVELS - 1));

/// Ranges of numbers, each with its postings.
#[derive(Debug)]
pub(super) struct Intervals {
    postings: HashMap<(u64, u64), Postings>,
    nodes: HashMap<(u8, u64), Node>,
    /// How many nodes there are at each level.
    levels: [u32; LEVELS],
}

#[derive(Debug, Default)]
struct Node {
    by_low: BTreeSet<(u64, u64)>,
    by_high: BTreeSet<(u64, u64)>,
}

impl Default for Intervals {
    fn default() -> Self {
        Self {
            postings: HashMap::new(),
            nodes: HashMap::new(),
            levels: [0; LEVELS],
        }
    }
}

impl Intervals {
    /// Adds a posting under a range. An empty range is ignored.
    pub(super) fn insert(&mut self, low: i64, high: i64, posting: Posting) {
        let Some((low, high)) = leaves(low, high) else {
            return;
        };
        add_posting!(self.postings, (low, high), posting);
        let (level, index) = node(low, high);
        let levels = &mut self.levels;
        let node = self.nodes.entry((level, index)).or_insert_with(|| {
            levels[usize::from(level)] += 1;
            Node::default()
        });
        node.by_low.insert((low, high));
        node.by_high.insert((high, low));
    }

    pub(super) fn remove(&mut self, low: i64, high: i64, posting: Posting) {
        let Some((low, high)) = leaves(low, high) else {
            return;
        };
        remove_posting!(self.postings, &(low, high), posting);
        if self.postings.contains_key(&(low, high)) {
            return;
        }
        let key = node(low, high);
        let Some(node) = self.nodes.get_mut(&key) else {
            return;
        };
        node.by_low.remove(&(low, high));
        node.by_high.remove(&(high, low));
        if node.by_low.is_empty() {
            self.nodes.remove(&key);
            self.levels[usize::from(key.0)] -= 1;
        }
    }

    /// How many postings a range has.
    pub(super) fn len(&self, low: i64, high: i64) -> usize {
        leaves(low, high)
            .and_then(|range| self.postings.get(&range))
            .map_or(0, Postings::len)
    }

    /// Collects the postings of the ranges that contain the number.
    pub(super) fn collect(&self, number: i64, found: &mut Candidates) {
        let Some((leaf, _)) = leaves(number, number) else {
            return;
        };
        let budget = found.budget;
        let mut take = |low: u64, high: u64| {
            if budget.spend(4 * LOOKUP_COST)
                && let Some(postings) = self.postings.get(&(low, high))
            {
                postings.collect(found);
            }
        };
        for (level, count) in (0_u8..).zip(&self.levels) {
            if *count == 0 || !budget.spend(LOOKUP_COST) {
                continue;
            }
            let Some(node) = self.nodes.get(&(level, leaf >> level)) else {
                continue;
            };
            if leaf < middle(level, leaf >> level) {
                for (low, high) in node.by_low.range(..=(leaf, u64::MAX)) {
                    take(*low, *high);
                }
            } else {
                for (high, low) in node.by_high.range((leaf, 0)..) {
                    take(*low, *high);
                }
            }
        }
    }
}

/// Converts a range to leaf indexes, which are offsets from the minimum number.
fn leaves(low: i64, high: i64) -> Option<(u64, u64)> {
    let leaf = |number: i64| u64::try_from(number.clamp(-UNITS_MAX, UNITS_MAX) + UNITS_MAX).ok();
    (low <= high).then_some((leaf(low)?, leaf(high)?))
}

/// The node whose middle a range spans: its level, and its index there.
fn node(low: u64, high: u64) -> (u8, u64) {
    let level = (u64::BITS - (low ^ high).leading_zeros()) as u8;
    (level, low >> level)
}

/// The first leaf of a node's second half. For a leaf, the leaf itself.
fn middle(level: u8, index: u64) -> u64 {
    let first = index << level;
    if level == 0 {
        first
    } else {
        first | (1 << (level - 1))
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "tests run without a node")]

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(200))]

        /// Compares with checking each range.
        #[test]
        fn lookup_returns_exactly_the_ranges_containing_a_number(
            ranges in prop::collection::vec((-40_i64..40, -40_i64..40, any::<bool>()), 0..40),
            far in prop::collection::vec((any::<i64>(), any::<i64>()), 0..4),
        ) {
            let mut intervals = Intervals::default();
            let mut stored = Vec::new();
            let far = far.into_iter().map(|(low, high)| (low % UNITS_MAX, high % UNITS_MAX, true));
            for (number, (low, high, stays)) in ranges.into_iter().chain(far).enumerate() {
                let posting = Posting(number as u32);
                intervals.insert(low, high, posting);
                if stays {
                    stored.push((low, high, posting));
                } else {
                    intervals.remove(low, high, posting);
                }
            }
            for number in (-42..42).chain([-UNITS_MAX, UNITS_MAX]) {
                let budget = crate::work::Budget::unlimited();
                let mut found = Candidates::new(&budget);
                intervals.collect(number, &mut found);
                let mut found = found.postings;
                found.sort_unstable();
                let expected: Vec<Posting> = stored
                    .iter()
                    .filter(|(low, high, _)| *low <= number && number <= *high)
                    .map(|(_, _, posting)| *posting)
                    .collect();
                prop_assert_eq!(found, expected);
            }
            for (low, high, posting) in stored {
                intervals.remove(low, high, posting);
            }
            prop_assert!(intervals.nodes.is_empty() && intervals.postings.is_empty());
            prop_assert_eq!(intervals.levels, [0; LEVELS]);
        }
    }
}
