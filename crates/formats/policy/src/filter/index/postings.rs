//! Posting lists: the policies that are indexed under one value.

use std::collections::BTreeSet;

use crate::work::Budget;

/// The work of one lookup in a map, or of collecting one posting.
pub(super) const LOOKUP_COST: usize = 32;
/// Above this many candidates, a lookup collects each posting list only once.
const REPEATED_CANDIDATES_MAX: usize = 4_096;

/// The result of a lookup. Its size is bounded by that of the index, however many values of a message reach the same list.
pub(super) struct Candidates<'a> {
    pub(super) budget: &'a Budget,
    /// May contain duplicates.
    pub(super) postings: Vec<Posting>,
    /// The addresses of the lists collected since [`REPEATED_CANDIDATES_MAX`] was reached.
    collected: BTreeSet<usize>,
}

impl<'a> Candidates<'a> {
    pub(super) const fn new(budget: &'a Budget) -> Self {
        Self {
            budget,
            postings: Vec::new(),
            collected: BTreeSet::new(),
        }
    }
}

/// The number of a policy's slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Posting(pub(super) u32);

/// A posting list, optimized for the common case of a single posting.
#[derive(Debug, Default)]
pub(super) enum Postings {
    #[default]
    None,
    One(Posting),
    #[expect(
        clippy::box_collection,
        reason = "boxing halves the size of the common single-posting case"
    )]
    Many(Box<BTreeSet<Posting>>),
}

impl Postings {
    pub(super) fn insert(&mut self, posting: Posting) {
        match self {
            Self::None => *self = Self::One(posting),
            Self::One(known) if *known == posting => {}
            Self::One(known) => *self = Self::Many(Box::new(BTreeSet::from([*known, posting]))),
            Self::Many(all) => {
                all.insert(posting);
            }
        }
    }

    pub(super) fn remove(&mut self, posting: Posting) {
        match self {
            Self::One(known) if *known == posting => *self = Self::None,
            Self::Many(all) => {
                all.remove(&posting);
                if all.is_empty() {
                    *self = Self::None;
                }
            }
            _ => {}
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::None)
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::None => 0,
            Self::One(_) => 1,
            Self::Many(all) => all.len(),
        }
    }

    pub(super) fn collect(&self, found: &mut Candidates) {
        let address = std::ptr::from_ref(self).addr();
        if found.postings.len() >= REPEATED_CANDIDATES_MAX && !found.collected.insert(address) {
            return;
        }
        if !found.budget.spend(self.len() * LOOKUP_COST) {
            return;
        }
        match self {
            Self::None => {}
            Self::One(posting) => found.postings.push(*posting),
            Self::Many(all) => found.postings.extend(all.iter()),
        }
    }
}

/// `add_posting!` and `remove_posting!` keep a map free of keys without postings. They are macros because functions for
/// both kinds of map would be longer.
macro_rules! add_posting {
    ($map:expr, $key:expr, $posting:expr) => {
        $map.entry($key).or_default().insert($posting)
    };
}

macro_rules! remove_posting {
    ($map:expr, $key:expr, $posting:expr) => {
        if let Some(postings) = $map.get_mut($key) {
            postings.remove($posting);
            if postings.is_empty() {
                $map.remove($key);
            }
        }
    };
}

pub(super) use {add_posting, remove_posting};
