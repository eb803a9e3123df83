//! The index of one key: postings by the conditions on the key.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::super::condition::{CONVERSION_COST, Condition, Excluded, folded};
use super::super::message::Found;
use super::super::scalar::{Scalar, Value};
use super::super::wildcard::Wildcard;
use super::intervals::Intervals;
use super::lengths::ByLength;
use super::postings::{Candidates, LOOKUP_COST, Posting, Postings, add_posting, remove_posting};
use crate::cidr::Cidr;

/// These costs estimate how many messages satisfy a condition, to choose the term under which a policy is indexed. The
/// number of policies that are already indexed under the condition is added.
const COST_PARTIAL_MATCH: usize = 16;
const COST_RANGE: usize = 256;
const COST_ANY: usize = 1 << 20;

/// The policies that are indexed under a key, by the values with which they may match.
#[derive(Debug, Default)]
pub(super) struct Keyed {
    texts: HashMap<Arc<str>, Postings>,
    numbers: HashMap<i64, Postings>,
    out_of_range: HashMap<Arc<str>, Postings>,
    literals: [Postings; 3],
    /// Postings for unselective conditions. The full evaluation of the policy decides whether they match.
    exists: Postings,
    absent: Postings,
    prefixes: ByLength<Postings>,
    suffixes: ByLength<Postings>,
    ignoring_case: HashMap<Arc<str>, Postings>,
    /// Keyed by the literal prefix before the first wildcard.
    wildcards: ByLength<BTreeMap<Arc<Wildcard>, Postings>>,
    cidrs: HashMap<Cidr, Postings>,
    /// The number of entries in `cidrs` for each prefix length.
    cidr_bits: BTreeMap<u8, usize>,
    ranges: Box<Intervals>,
    /// Each is evaluated by itself, since most values meet it.
    excluded: HashMap<Arc<Excluded>, Postings>,
}

fn literal_index(scalar: &Scalar) -> usize {
    match scalar {
        Scalar::True => 0,
        Scalar::False => 1,
        _ => 2,
    }
}

impl Keyed {
    pub(super) fn insert(&mut self, condition: &Condition, posting: Posting) {
        match condition {
            Condition::Equals(Scalar::Text(text)) => {
                add_posting!(self.texts, Arc::clone(text), posting);
            }
            Condition::Equals(Scalar::Number(number)) => {
                add_posting!(self.numbers, *number, posting)
            }
            Condition::Equals(Scalar::OutOfRange(text)) => {
                add_posting!(self.out_of_range, Arc::clone(text), posting);
            }
            Condition::Equals(scalar) => self.literals[literal_index(scalar)].insert(posting),
            Condition::Exists
            | Condition::PrefixIgnoringCase(_)
            | Condition::SuffixIgnoringCase(_) => self.exists.insert(posting),
            Condition::Absent => self.absent.insert(posting),
            Condition::Prefix(prefix) => self.prefixes.entry(prefix).insert(posting),
            Condition::Suffix(suffix) => self.suffixes.entry(suffix).insert(posting),
            Condition::IgnoreCase(text) => {
                add_posting!(self.ignoring_case, Arc::clone(text), posting)
            }
            Condition::Wildcard(wildcard) => {
                let wildcards = self.wildcards.entry(&wildcard.literal_prefix().into());
                add_posting!(wildcards, Arc::clone(wildcard), posting);
            }
            Condition::Cidr(range) => {
                if !self.cidrs.contains_key(range) {
                    *self.cidr_bits.entry(range.prefix_len()).or_default() += 1;
                }
                add_posting!(self.cidrs, **range, posting);
            }
            Condition::Range(low, high) => self.ranges.insert(*low, *high, posting),
            Condition::AnythingBut(excluded) => {
                add_posting!(self.excluded, Arc::clone(excluded), posting);
            }
        }
    }

    pub(super) fn remove(&mut self, condition: &Condition, posting: Posting) {
        match condition {
            Condition::Equals(Scalar::Text(text)) => remove_posting!(self.texts, text, posting),
            Condition::Equals(Scalar::Number(number)) => {
                remove_posting!(self.numbers, number, posting)
            }
            Condition::Equals(Scalar::OutOfRange(text)) => {
                remove_posting!(self.out_of_range, text, posting)
            }
            Condition::Equals(scalar) => self.literals[literal_index(scalar)].remove(posting),
            Condition::Exists
            | Condition::PrefixIgnoringCase(_)
            | Condition::SuffixIgnoringCase(_) => self.exists.remove(posting),
            Condition::Absent => self.absent.remove(posting),
            Condition::Prefix(prefix) => {
                self.prefixes
                    .change(prefix, |postings| emptied(postings, posting));
            }
            Condition::Suffix(suffix) => {
                self.suffixes
                    .change(suffix, |postings| emptied(postings, posting));
            }
            Condition::IgnoreCase(text) => remove_posting!(self.ignoring_case, text, posting),
            Condition::Wildcard(wildcard) => {
                self.wildcards
                    .change(wildcard.literal_prefix(), |wildcards| {
                        remove_posting!(wildcards, wildcard, posting);
                        wildcards.is_empty()
                    });
            }
            Condition::Cidr(range) => self.remove_cidr(range, posting),
            Condition::Range(low, high) => self.ranges.remove(*low, *high, posting),
            Condition::AnythingBut(excluded) => remove_posting!(self.excluded, excluded, posting),
        }
    }

    fn remove_cidr(&mut self, range: &Cidr, posting: Posting) {
        // A policy can list a range twice.
        if !self.cidrs.contains_key(range) {
            return;
        }
        remove_posting!(self.cidrs, range, posting);
        let key = range.prefix_len();
        if !self.cidrs.contains_key(range)
            && let Some(count) = self.cidr_bits.get_mut(&key)
        {
            *count -= 1;
            if *count == 0 {
                self.cidr_bits.remove(&key);
            }
        }
    }

    /// The cost of indexing one more policy under a condition.
    pub(super) fn cost(&self, condition: &Condition) -> usize {
        let count = |postings: Option<&Postings>| postings.map_or(0, Postings::len);
        match condition {
            Condition::Equals(Scalar::Text(text)) => count(self.texts.get(text)),
            Condition::Equals(Scalar::Number(number)) => count(self.numbers.get(number)),
            Condition::Equals(Scalar::OutOfRange(text)) => count(self.out_of_range.get(text)),
            Condition::Equals(scalar) => {
                COST_PARTIAL_MATCH + self.literals[literal_index(scalar)].len()
            }
            Condition::IgnoreCase(text) => 1 + count(self.ignoring_case.get(text)),
            Condition::Prefix(prefix) => COST_PARTIAL_MATCH + count(self.prefixes.get(prefix)),
            Condition::Suffix(suffix) => COST_PARTIAL_MATCH + count(self.suffixes.get(suffix)),
            Condition::Wildcard(wildcard) => {
                let same = self.wildcards.get(wildcard.literal_prefix());
                COST_PARTIAL_MATCH + same.map_or(0, BTreeMap::len)
            }
            Condition::Cidr(range) => COST_PARTIAL_MATCH + count(self.cidrs.get(range)),
            Condition::Range(low, high) => COST_RANGE + self.ranges.len(*low, *high),
            Condition::Exists
            | Condition::PrefixIgnoringCase(_)
            | Condition::SuffixIgnoringCase(_) => COST_ANY + self.exists.len(),
            Condition::Absent => COST_ANY + self.absent.len(),
            Condition::AnythingBut(excluded) => COST_ANY + count(self.excluded.get(excluded)),
        }
    }

    /// Collects the candidates for a message that lacks the key.
    pub(super) fn collect_absent(&self, found: &mut Candidates) {
        self.absent.collect(found);
    }

    /// Whether any policy can match a message that lacks the key.
    pub(super) fn has_absent(&self) -> bool {
        !self.absent.is_empty()
    }

    /// Collects the candidates for a message with these values of the key.
    pub(super) fn collect(&self, values: &[Found<'_>], found: &mut Candidates) {
        let budget = found.budget;
        self.exists.collect(found);
        for (excluded, postings) in &self.excluded {
            if !budget.spend(LOOKUP_COST) {
                return;
            }
            let mut affordable = values
                .iter()
                .take_while(|one| budget.spend(excluded.cost(&one.value)));
            if affordable.any(|one| !excluded.excludes(&one.value)) {
                postings.collect(found);
            }
        }
        for one in values.iter().take_while(|_| budget.spend(LOOKUP_COST)) {
            match &one.value {
                Value::Text(text) => self.collect_text(text, found),
                Value::Number(number) => {
                    collect_from(self.numbers.get(number), found);
                    self.ranges.collect(*number, found);
                }
                Value::OutOfRange(text) => collect_from(self.out_of_range.get(&**text), found),
                Value::True => self.literals[0].collect(found),
                Value::False => self.literals[1].collect(found),
                Value::Null => self.literals[2].collect(found),
            }
        }
    }

    fn collect_text(&self, text: &str, found: &mut Candidates) {
        let budget = found.budget;
        collect_from(self.texts.get(text), found);
        for postings in self.prefixes.matching_prefixes(text, budget) {
            postings.collect(found);
        }
        for postings in self.suffixes.matching_suffixes(text, budget) {
            postings.collect(found);
        }
        if !self.ignoring_case.is_empty() && budget.spend(text.len() * CONVERSION_COST) {
            collect_from(self.ignoring_case.get(&*folded(text)), found);
        }
        for wildcards in self.wildcards.matching_prefixes(text, budget) {
            for (wildcard, postings) in wildcards {
                if !budget.spend(wildcard.cost(text)) {
                    return;
                }
                if wildcard.matches(text) {
                    postings.collect(found);
                }
            }
        }
        if !self.cidrs.is_empty()
            && let Ok(ip) = text.parse()
            && budget.spend(self.cidr_bits.len() * 2 * LOOKUP_COST)
        {
            for range in self
                .cidr_bits
                .keys()
                .filter_map(|bits| Cidr::new(ip, *bits))
            {
                collect_from(self.cidrs.get(&range), found);
            }
        }
    }
}

fn collect_from(postings: Option<&Postings>, found: &mut Candidates) {
    if let Some(postings) = postings {
        postings.collect(found);
    }
}

fn emptied(postings: &mut Postings, posting: Posting) -> bool {
    postings.remove(posting);
    postings.is_empty()
}
