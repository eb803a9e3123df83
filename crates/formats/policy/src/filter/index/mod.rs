//! The policies of many subscriptions, evaluated together.
//!
//! Each policy is indexed under its most selective term, as estimated on insertion, or under one term of each `$or`
//! branch. It gets an entry for each condition of that term, in the map for the condition's operator. A message's
//! values are looked up in those maps, and only the resulting candidates are evaluated. The cost of a message therefore
//! depends on its values and candidates, not on the number of subscriptions.
//!
//! Results are sorted by ID. The index takes about as much memory as the policies themselves.

mod intervals;
mod keyed;
mod lengths;
mod postings;
mod scope;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::message::Message;
use super::tree::{Key, Node};
use super::{FilterAttribute, FilterPolicy, FilterScope, evaluate};
use crate::work::Budget;
use postings::Posting;
use scope::ScopeIndex;

/// The filter policies of subscriptions, by their ids.
#[derive(Debug)]
pub struct FilterIndex<Id> {
    numbers: BTreeMap<Id, u32>,
    slots: Vec<Option<Slot<Id>>>,
    /// Indexes of free `slots`.
    free: Vec<u32>,
    /// The subscriptions whose policy matches every message.
    unfiltered: BTreeSet<Id>,
    attributes: ScopeIndex,
    body: ScopeIndex,
}

#[derive(Debug)]
struct Slot<Id> {
    id: Id,
    policy: FilterPolicy,
    /// The terms under which it is indexed.
    indexed_by: Box<[Key]>,
}

impl<Id> Default for FilterIndex<Id> {
    fn default() -> Self {
        Self {
            numbers: BTreeMap::new(),
            slots: Vec::new(),
            free: Vec::new(),
            unfiltered: BTreeSet::new(),
            attributes: ScopeIndex::default(),
            body: ScopeIndex::default(),
        }
    }
}

impl<Id: Ord + Clone> FilterIndex<Id> {
    /// An index without subscriptions.
    pub fn new() -> Self {
        Self::default()
    }

    /// The number of subscriptions.
    pub fn len(&self) -> usize {
        self.numbers.len() + self.unfiltered.len()
    }

    /// Whether the index has no subscriptions.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether every subscription receives every message.
    pub fn is_unfiltered(&self) -> bool {
        self.numbers.is_empty()
    }

    /// Inserts a subscription, or replaces its policy.
    pub fn insert(&mut self, id: Id, policy: FilterPolicy) {
        self.remove(&id);
        if policy.is_unfiltered() {
            self.unfiltered.insert(id);
            return;
        }
        let number = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            u32::try_from(self.slots.len() - 1).unwrap_or(u32::MAX)
        });
        let scope = self.scope_mut(policy.scope);
        let indexed_by = scope.insert(Posting(number), &policy.nodes);
        self.numbers.insert(id.clone(), number);
        if let Some(slot) = self.slots.get_mut(number as usize) {
            *slot = Some(Slot {
                id,
                policy,
                indexed_by,
            });
        }
    }

    /// Removes a subscription. Returns whether it was there.
    pub fn remove(&mut self, id: &Id) -> bool {
        if self.unfiltered.remove(id) {
            return true;
        }
        let Some(number) = self.numbers.remove(id) else {
            return false;
        };
        if let Some(slot) = self.slots.get_mut(number as usize).and_then(Option::take) {
            self.scope_mut(slot.policy.scope).remove(
                Posting(number),
                &slot.policy.nodes,
                &slot.indexed_by,
            );
            self.free.push(number);
        }
        true
    }

    fn scope_mut(&mut self, scope: FilterScope) -> &mut ScopeIndex {
        match scope {
            FilterScope::MessageAttributes => &mut self.attributes,
            FilterScope::MessageBody => &mut self.body,
        }
    }

    /// The subscriptions that every message goes to, in order.
    pub fn unfiltered(&self) -> impl Iterator<Item = &Id> {
        self.unfiltered.iter()
    }

    /// The subscriptions whose attribute policy matches these attributes, in order.
    pub fn matching_attributes(
        &self,
        attributes: &[FilterAttribute<'_>],
        budget: &Budget,
    ) -> Vec<&Id> {
        if self.attributes.is_empty() {
            return Vec::new();
        }
        let message =
            Message::from_attributes(attributes, &|path| self.attributes.known(path), budget);
        self.matching(&self.attributes, &message)
    }

    /// The subscriptions whose body policy matches this body, in order.
    pub fn matching_body(&self, body: &str, budget: &Budget) -> Vec<&Id> {
        if self.body.is_empty() {
            return Vec::new();
        }
        match Message::from_body(body, &|path| self.body.known(path), budget) {
            Some(message) => self.matching(&self.body, &message),
            None => Vec::new(),
        }
    }

    /// Inserts an event pattern.
    pub(crate) fn insert_pattern(&mut self, id: Id, nodes: Arc<[Node]>) {
        let scope = FilterScope::MessageBody;
        self.insert(id, FilterPolicy { scope, nodes });
    }

    /// The patterns that the JSON text of an event matches, in order.
    pub(crate) fn matching_event(&self, event: &str, budget: &Budget) -> Vec<&Id> {
        let message = Message::from_event_text(event, &|path| self.body.known(path), budget);
        message.map_or_else(Vec::new, |message| self.matching(&self.body, &message))
    }

    /// All subscriptions that get this message, in order.
    pub fn matching_message(
        &self,
        attributes: &[FilterAttribute<'_>],
        body: &str,
        budget: &Budget,
    ) -> Vec<&Id> {
        let mut ids = self.matching_attributes(attributes, budget);
        ids.extend(self.matching_body(body, budget));
        ids.extend(&self.unfiltered);
        ids.sort_unstable();
        ids
    }

    fn matching(&self, scope: &ScopeIndex, message: &Message<'_>) -> Vec<&Id> {
        let mut found = scope.found(message);
        found.sort_unstable();
        found.dedup();
        let slots = found
            .into_iter()
            .filter_map(|Posting(number)| self.slots.get(number as usize)?.as_ref());
        let matching = slots
            .take_while(|_| !message.budget.is_exhausted())
            .filter(|slot| evaluate::matches(&slot.policy.nodes, message));
        let mut ids: Vec<&Id> = matching.map(|slot| &slot.id).collect();
        ids.sort_unstable();
        ids
    }
}
