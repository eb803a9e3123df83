//! Solo groups: message groups that consist of one ready message that was never received.
//!
//! Many applications give each message its own group, such as an order ID. A solo group takes its name and about 50 bytes,
//! and is promoted to a full group as soon as anything else happens to it. This is only a representation: results and
//! snapshot rows are the same either way, so replicas may differ in which groups are solo.

mod packed;

use std::collections::BTreeMap;

pub(crate) use self::packed::{Named, PackedNames};
use crate::size::{Measure, StateSize};
use crate::transfer::hash_group;

/// The solo groups of a queue, each with a value, by the position of their message.
#[derive(Debug, Default)]
pub(crate) struct SoloGroups<V> {
    by_position: PackedNames<V>,
    /// The position for the hash of each name. A group whose hash is taken cannot be solo.
    by_hash: BTreeMap<u32, u64>,
}

fn short_hash(name: &str) -> u32 {
    // The cast truncates on purpose.
    hash_group(name) as u32
}

impl<V: Copy> SoloGroups<V> {
    pub(crate) fn len(&self) -> usize {
        self.by_hash.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_hash.is_empty()
    }

    /// Adds a group. Returns `false` if it has to be a full group instead.
    #[must_use]
    pub(crate) fn insert(&mut self, position: u64, value: V, name: &str) -> bool {
        let hash = short_hash(name);
        let is_added =
            !self.by_hash.contains_key(&hash) && self.by_position.insert(position, value, name);
        if is_added {
            self.by_hash.insert(hash, position);
        }
        is_added
    }

    /// The position of the named group's message.
    pub(crate) fn find(&self, name: &str) -> Option<u64> {
        if self.is_empty() {
            return None;
        }
        let position = *self.by_hash.get(&short_hash(name))?;
        (self.get(position)?.name == name).then_some(position)
    }

    pub(crate) fn get(&self, position: u64) -> Option<Named<'_, V>> {
        self.by_position.get(position)
    }

    pub(crate) fn first(&self) -> Option<Named<'_, V>> {
        self.iter_from(0).next()
    }

    /// The groups from `position` on, in position order.
    pub(crate) fn iter_from(&self, position: u64) -> impl Iterator<Item = Named<'_, V>> {
        self.by_position.iter_from(position)
    }

    /// All groups, starting with the highest position.
    pub(crate) fn newest_first(&self) -> impl Iterator<Item = Named<'_, V>> {
        self.by_position.descending()
    }

    pub(crate) fn remove(&mut self, position: u64) -> Option<(V, String)> {
        let (value, name) = self.by_position.remove(position)?;
        self.by_hash.remove(&short_hash(&name));
        Some((value, name))
    }
}

impl<V> Measure for SoloGroups<V> {
    fn size(&self) -> StateSize {
        let Self {
            by_position,
            by_hash,
        } = self;
        by_position.size() + by_hash.size()
    }
}
