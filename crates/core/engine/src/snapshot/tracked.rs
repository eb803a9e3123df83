//! Collections that record which of their entries have changed since the last checkpoint.
//!
//! A new collection counts as changed in full, so replacing one is always safe. A collection must not move to another
//! row key. The record differs between replicas, so no command may depend on it.

use std::borrow::Borrow;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, btree_map};
use std::fmt;
use std::ops::{Deref, Range};

use crate::size::{Measure, StateSize};

/// The keys that have changed.
#[derive(Default)]
pub(crate) enum ChangedKeys<K> {
    /// Any key may have changed.
    #[default]
    All,
    None,
    #[expect(
        clippy::box_collection,
        reason = "a queue can have millions of collections, most of them unchanged"
    )]
    Some(Box<BTreeSet<K>>),
}

impl<K> ChangedKeys<K> {
    /// The changed keys in order; `None` if all may have changed.
    pub(crate) fn keys(&self) -> Option<impl Iterator<Item = &K>> {
        let keys = match self {
            Self::All => return None,
            Self::None => None,
            Self::Some(keys) => Some(keys.iter()),
        };
        Some(keys.into_iter().flatten())
    }

    pub(crate) fn contains(&self, key: &K) -> bool
    where
        K: Ord,
    {
        match self {
            Self::All => true,
            Self::None => false,
            Self::Some(keys) => keys.contains(key),
        }
    }

    pub(crate) fn union(all: &[Self]) -> Self
    where
        K: Ord + Clone,
    {
        let keys: Option<Vec<_>> = all.iter().map(Self::keys).collect();
        keys.map_or(Self::All, |keys| {
            Self::Some(Box::new(keys.into_iter().flatten().cloned().collect()))
        })
    }
}

/// Records the changed keys of a collection.
pub(crate) struct ChangeLog<K>(Cell<ChangedKeys<K>>);

impl<K> Default for ChangeLog<K> {
    fn default() -> Self {
        Self(Cell::new(ChangedKeys::All))
    }
}

impl<K> fmt::Debug for ChangeLog<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChangeLog").finish_non_exhaustive()
    }
}

impl<K> ChangeLog<K> {
    /// The number of entries that the next checkpoint visits in a collection with `len` entries.
    pub(crate) fn count(&self, len: usize) -> u64 {
        let changed = self.0.replace(ChangedKeys::None);
        let count = match &changed {
            ChangedKeys::All => len,
            ChangedKeys::None => 0,
            ChangedKeys::Some(keys) => keys.len(),
        };
        self.0.set(changed);
        count as u64
    }
}

impl<K: Ord> ChangeLog<K> {
    /// Records a change in a collection with `len` entries. Recording stops once there are as many changes as entries,
    /// because encoding all entries then costs no more. A busy queue with a short backlog therefore records nothing.
    pub(crate) fn record(&mut self, len: usize, key: impl FnOnce() -> K) {
        match self.0.get_mut() {
            ChangedKeys::All => {}
            ChangedKeys::Some(keys) if keys.len() < len => drop(keys.insert(key())),
            none @ ChangedKeys::None if len > 0 => {
                *none = ChangedKeys::Some(Box::new([key()].into()))
            }
            other => *other = ChangedKeys::All,
        }
    }

    pub(super) fn take(&self) -> ChangedKeys<K> {
        self.0.replace(ChangedKeys::None)
    }
}

/// An ordered map that records every key whose entry may have changed. Reads go through `Deref`.
///
/// With `IS_EXACT`, recording never stops. Maps that share a key space need that, or a small one would affect the others.
pub(crate) struct TrackedMap<K, V, const IS_EXACT: bool = false> {
    entries: BTreeMap<K, V>,
    pub(crate) changes: ChangeLog<K>,
}

impl<K: Ord + Clone, V, const IS_EXACT: bool> TrackedMap<K, V, IS_EXACT> {
    fn changes_max(&self) -> usize {
        if IS_EXACT {
            usize::MAX
        } else {
            self.entries.len()
        }
    }

    fn mark_changed(&mut self, key: &K) {
        self.changes.record(self.changes_max(), || key.clone());
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        self.mark_changed(&key);
        self.entries.insert(key, value)
    }

    pub(crate) fn entry(&mut self, key: K) -> btree_map::Entry<'_, K, V> {
        self.mark_changed(&key);
        self.entries.entry(key)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let changes_max = self.changes_max();
        let value = self.entries.get_mut(key)?;
        self.changes.record(changes_max, || key.clone());
        Some(value)
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let (key, value) = self.entries.remove_entry(key)?;
        self.changes.record(self.changes_max(), || key);
        self.release_if_empty();
        Some(value)
    }

    pub(crate) fn pop_first(&mut self) -> Option<(K, V)> {
        let (key, value) = self.entries.pop_first()?;
        self.mark_changed(&key);
        self.release_if_empty();
        Some((key, value))
    }

    /// An empty `BTreeMap` retains its root node, which adds up over many idle queues.
    fn release_if_empty(&mut self) {
        if self.entries.is_empty() {
            self.entries.clear();
        }
    }

    /// Gives up tracking until the next checkpoint, for a change that can affect every entry.
    pub(crate) fn all_mut(&mut self) -> &mut BTreeMap<K, V> {
        self.changes = ChangeLog::default();
        &mut self.entries
    }
}

impl<K, V, const IS_EXACT: bool> Deref for TrackedMap<K, V, IS_EXACT> {
    type Target = BTreeMap<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.entries
    }
}

impl<K, V> TrackedMap<K, V> {
    /// Like [`Measure::size`], for entries that own `bytes` in total and write them to their rows.
    pub(crate) fn size_with_contents(&self, bytes: u64) -> StateSize {
        let changed = self.changes.count(self.len());
        self.size().with_contents(bytes, self.len(), changed)
    }
}

impl<K, V> Measure for TrackedMap<K, V> {
    fn size(&self) -> StateSize {
        self.entries.size() + StateSize::of_changes(self.changes.count(self.len()))
    }
}

impl<K, V, const IS_EXACT: bool> Default for TrackedMap<K, V, IS_EXACT> {
    fn default() -> Self {
        Self {
            entries: BTreeMap::new(),
            changes: ChangeLog::default(),
        }
    }
}

impl<K: Clone, V: Clone> Clone for TrackedMap<K, V> {
    fn clone(&self) -> Self {
        Self {
            entries: self.entries.clone(),
            changes: ChangeLog::default(),
        }
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for TrackedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for TrackedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.entries.fmt(f)
    }
}

/// The unchanged keys of a sequence that changes mostly at its ends.
///
/// Appending a higher key needs no call. Neither does removing the first key, if it is never added again.
#[derive(Debug, Default)]
pub(crate) struct UnchangedRange(Cell<(u64, u64)>);

impl UnchangedRange {
    /// Excludes `key` from the range, together with the keys on its shorter side.
    pub(crate) fn mark_changed(&mut self, key: u64) {
        let (start, end) = self.0.get_mut();
        if !(*start..*end).contains(&key) {
            return;
        }
        if key - *start < *end - key {
            *start = key + 1;
        } else {
            *end = key;
        }
    }

    /// An upper bound on the changed entries of a sequence that has `len` entries, with keys within `keys`.
    pub(crate) fn changed_count(&self, keys: Range<u64>, len: usize) -> u64 {
        let (start, end) = self.0.get();
        let unchanged = end.min(keys.end).saturating_sub(start.max(keys.start));
        (keys.end.saturating_sub(keys.start) - unchanged).min(len as u64)
    }

    /// Returns the unchanged part of `keys`, which is the extent of the sequence, and marks all of it as unchanged.
    pub(super) fn take(&self, keys: Range<u64>) -> Range<u64> {
        let (start, end) = self.0.replace((keys.start, keys.end));
        start.max(keys.start)..end.min(keys.end)
    }
}
