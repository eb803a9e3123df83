//! The policies of one scope, by key.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use super::super::message::Message;
use super::super::tree::{self, Node, each_key};
use super::keyed::Keyed;
use super::postings::{Candidates, LOOKUP_COST, Posting};

/// The keys that policies have conditions on.
#[derive(Debug, Default)]
pub(super) struct ScopeIndex {
    keys: HashMap<Arc<str>, Key>,
    /// The keys with policies indexed under their absence. A message does not contain these keys, so every lookup
    /// checks all of them.
    absent: BTreeSet<Arc<str>>,
    /// The length of the longest key. Longer message paths need no lookup.
    key_len_max: usize,
}

#[derive(Debug, Default)]
struct Key {
    /// How many terms are on the key, whether or not they are indexed under it.
    terms: usize,
    /// The key's index. Many keys have none.
    index: Option<Box<Keyed>>,
}

impl ScopeIndex {
    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns the interned key, if any policy has a condition on it.
    pub(super) fn known(&self, path: &str) -> Option<Arc<str>> {
        if path.len() > self.key_len_max {
            return None;
        }
        self.keys
            .get_key_value(path)
            .map(|(path, _)| Arc::clone(path))
    }

    /// Indexes a policy. Returns the terms under which it is indexed.
    pub(super) fn insert(&mut self, posting: Posting, nodes: &[Node]) -> Box<[tree::Key]> {
        each_key(nodes, &mut |term| self.hold(term));
        let (_, indexed_by) = self.choose(nodes);
        for term in &indexed_by {
            let Some(key) = self.keys.get_mut(&term.path) else {
                continue;
            };
            let keyed = key.index.get_or_insert_default();
            for condition in &*term.conditions {
                keyed.insert(condition, posting);
            }
            if keyed.has_absent() {
                self.absent.insert(Arc::clone(&term.path));
            }
        }
        indexed_by.into_iter().cloned().collect()
    }

    pub(super) fn remove(&mut self, posting: Posting, nodes: &[Node], indexed_by: &[tree::Key]) {
        for term in indexed_by {
            let Some(keyed) = self
                .keys
                .get_mut(&term.path)
                .and_then(|key| key.index.as_mut())
            else {
                continue;
            };
            for condition in &*term.conditions {
                keyed.remove(condition, posting);
            }
            if !keyed.has_absent() {
                self.absent.remove(&term.path);
            }
        }
        each_key(nodes, &mut |term| self.release(term));
    }

    fn hold(&mut self, term: &tree::Key) {
        self.key_len_max = self.key_len_max.max(term.path.len());
        self.keys.entry(Arc::clone(&term.path)).or_default().terms += 1;
    }

    fn release(&mut self, term: &tree::Key) {
        if let Some(key) = self.keys.get_mut(&term.path) {
            key.terms -= 1;
            if key.terms == 0 {
                self.keys.remove(&term.path);
            }
        }
    }

    /// Chooses selective terms such that every matching message satisfies at least one. Returns their cost and the
    /// terms.
    fn choose<'n>(&self, nodes: &'n [Node]) -> (usize, Vec<&'n tree::Key>) {
        let options = nodes.iter().map(|node| match node {
            Node::Key(term) => {
                let keyed = match self.keyed(&term.path) {
                    Some(keyed) => keyed,
                    None => &Keyed::default(),
                };
                (
                    term.conditions
                        .iter()
                        .map(|condition| keyed.cost(condition))
                        .sum(),
                    vec![term],
                )
            }
            Node::Or(branches) => {
                let (costs, terms): (Vec<_>, Vec<_>) =
                    branches.iter().map(|branch| self.choose(branch)).unzip();
                (costs.iter().sum(), terms.concat())
            }
        });
        options.min_by_key(|(cost, _)| *cost).unwrap_or_default()
    }

    /// The candidate policies for a message. The result may contain duplicates.
    pub(super) fn found(&self, message: &Message<'_>) -> Vec<Posting> {
        let mut found = Candidates::new(message.budget);
        for (path, values) in message.entries() {
            if let Some(keyed) = self.keyed(path) {
                keyed.collect(values, &mut found);
            }
        }
        for path in &self.absent {
            if !message.budget.spend(LOOKUP_COST + path.len()) {
                break;
            }
            if message.get(path).is_none()
                && let Some(keyed) = self.keyed(path)
            {
                keyed.collect_absent(&mut found);
            }
        }
        found.postings
    }

    fn keyed(&self, path: &str) -> Option<&Keyed> {
        self.keys.get(path)?.index.as_deref()
    }
}
