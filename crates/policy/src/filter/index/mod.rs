//! The policies of many subscriptions, evaluated together.
//!
//! Each alternative of a policy is indexed under one of its terms: the one that the fewest messages should meet, as
//! estimated when the policy is inserted. It is entered under each condition of that term, in the map for its operator.
//! The values of a message are looked up in those maps, and only the alternatives that are found there are evaluated.
//! So the cost of a message depends on its values and on what is found, and not on the number of subscriptions.
//!
//! Results are in the order of the ids. Memory: that of the policies, and about as much again for the index.

mod intervals;
mod keyed;
mod lengths;
mod postings;
mod scope;

use std::collections::{BTreeMap, BTreeSet};

use super::message::Message;
use super::{Alternative, FilterAttribute, FilterPolicy, FilterScope, evaluate};
use postings::Posting;
use scope::ScopeIndex;

/// The filter policies of subscriptions, by their ids.
#[derive(Debug)]
pub struct FilterIndex<Id> {
    numbers: BTreeMap<Id, u32>,
    slots: Vec<Option<Slot<Id>>>,
    /// Indexes of free `slots`.
    free: Vec<u32>,
    /// Those whose policy lets everything pass.
    unfiltered: BTreeSet<Id>,
    attributes: ScopeIndex,
    body: ScopeIndex,
}

#[derive(Debug)]
struct Slot<Id> {
    id: Id,
    policy: FilterPolicy,
    /// For each alternative, the number of the term under which it is indexed.
    indexed_by: Box<[u8]>,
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

    /// How many subscriptions it has.
    pub fn len(&self) -> usize {
        self.numbers.len() + self.unfiltered.len()
    }

    /// Whether it has none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether it lets everything pass to every subscription.
    pub fn is_unfiltered(&self) -> bool {
        self.numbers.is_empty()
    }

    /// Inserts a subscription, or replaces its policy.
    pub fn insert(&mut self, id: Id, mut policy: FilterPolicy) {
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
        let indexed_by = scope.insert(number, &mut policy);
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
            self.scope_mut(slot.policy.scope)
                .remove(number, &slot.policy, &slot.indexed_by);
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

    /// Those subscriptions with a policy on attributes that these attributes match, in order.
    pub fn matching_attributes(&self, attributes: &[FilterAttribute<'_>]) -> Vec<&Id> {
        if self.attributes.is_empty() {
            return Vec::new();
        }
        let message = Message::of_attributes(attributes, &|path| self.attributes.known(path));
        self.matching(&self.attributes, &message)
    }

    /// Those subscriptions with a policy on bodies that this body matches, in order.
    pub fn matching_body(&self, body: &str) -> Vec<&Id> {
        if self.body.is_empty() {
            return Vec::new();
        }
        match Message::of_body(body, &|path| self.body.known(path)) {
            Some(message) => self.matching(&self.body, &message),
            None => Vec::new(),
        }
    }

    /// Inserts the alternatives of an event pattern.
    pub(crate) fn insert_pattern(&mut self, id: Id, alternatives: Box<[Alternative]>) {
        let scope = FilterScope::MessageBody;
        self.insert(
            id,
            FilterPolicy {
                scope,
                alternatives,
            },
        );
    }

    /// The patterns that the JSON text of an event matches, in order.
    pub(crate) fn matching_event(&self, event: &str) -> Vec<&Id> {
        let message = Message::of_event_text(event, &|path| self.body.known(path));
        message.map_or_else(Vec::new, |message| self.matching(&self.body, &message))
    }

    /// All subscriptions that get this message, in order.
    pub fn matching_message(&self, attributes: &[FilterAttribute<'_>], body: &str) -> Vec<&Id> {
        let mut ids = self.matching_attributes(attributes);
        ids.extend(self.matching_body(body));
        ids.extend(&self.unfiltered);
        ids.sort_unstable();
        ids
    }

    fn matching(&self, scope: &ScopeIndex, message: &Message<'_>) -> Vec<&Id> {
        let mut found = scope.found(message);
        found.sort_unstable();
        found.dedup();
        let mut ids: Vec<&Id> = Vec::new();
        let mut matched = None;
        for posting in found {
            if matched != Some(posting.number())
                && let Some(id) = self.evaluated(posting, message)
            {
                matched = Some(posting.number());
                ids.push(id);
            }
        }
        ids.sort_unstable();
        ids
    }

    /// The subscription, if the alternative that was found matches.
    fn evaluated(&self, posting: Posting, message: &Message<'_>) -> Option<&Id> {
        let slot = self.slots.get(posting.number() as usize)?.as_ref()?;
        let alternative = slot.policy.alternatives.get(posting.alternative())?;
        evaluate::matches(alternative, message).then_some(&slot.id)
    }
}
