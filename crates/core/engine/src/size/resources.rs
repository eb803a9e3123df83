//! The queues, shards, tables or topics of a partition, with the size of each.
//!
//! Every mutable access marks its resource for the next measurement, so no command can change one uncounted.

use std::collections::{BTreeMap, btree_map};
use std::ops::Deref;

use levada_types::ResourceId;

use super::{Measure, StateSize, tree_bytes};
use crate::snapshot::TrackedMap;

/// Reads go through `Deref`.
pub(crate) struct Resources<T> {
    map: TrackedMap<ResourceId, T, true>,
    /// The resources that may have changed since the last measurement. It can have duplicates.
    unmeasured: Vec<ResourceId>,
    sizes: BTreeMap<ResourceId, StateSize>,
    total: StateSize,
}

impl<T> Default for Resources<T> {
    fn default() -> Self {
        Self {
            map: TrackedMap::default(),
            unmeasured: Vec::new(),
            sizes: BTreeMap::new(),
            total: StateSize::default(),
        }
    }
}

impl<T> Deref for Resources<T> {
    type Target = TrackedMap<ResourceId, T, true>;

    fn deref(&self) -> &Self::Target {
        &self.map
    }
}

fn mark(unmeasured: &mut Vec<ResourceId>, id: ResourceId) {
    if unmeasured.last() != Some(&id) {
        unmeasured.push(id);
    }
}

impl<T: Measure> Resources<T> {
    /// The average memory of a resource's entries in `map` and `sizes`.
    const ENTRY_BYTES: u64 =
        (tree_bytes::<ResourceId, T>(100) + tree_bytes::<ResourceId, StateSize>(100)) / 100;

    pub(crate) fn insert(&mut self, id: ResourceId, resource: T) {
        mark(&mut self.unmeasured, id);
        self.map.insert(id, resource);
    }

    pub(crate) fn entry(&mut self, id: ResourceId) -> btree_map::Entry<'_, ResourceId, T> {
        mark(&mut self.unmeasured, id);
        self.map.entry(id)
    }

    pub(crate) fn get_mut(&mut self, id: &ResourceId) -> Option<&mut T> {
        let resource = self.map.get_mut(id)?;
        mark(&mut self.unmeasured, *id);
        Some(resource)
    }

    pub(crate) fn remove(&mut self, id: &ResourceId) -> Option<T> {
        let resource = self.map.remove(id)?;
        mark(&mut self.unmeasured, *id);
        Some(resource)
    }

    pub(crate) fn all_mut(&mut self) -> &mut BTreeMap<ResourceId, T> {
        self.unmeasured.extend(self.map.keys());
        self.map.all_mut()
    }

    /// Updates the sizes of the resources that may have changed.
    pub(crate) fn measure(&mut self) {
        self.unmeasured.sort_unstable();
        self.unmeasured.dedup();
        for id in self.unmeasured.drain(..) {
            let entry = StateSize::of_memory(Self::ENTRY_BYTES) + StateSize::of_changes(1);
            let size = self.map.get(&id).map(|resource| entry + resource.size());
            let before = match size {
                Some(size) => self.sizes.insert(id, size),
                None => self.sizes.remove(&id),
            };
            self.total = self.total - before.unwrap_or_default() + size.unwrap_or_default();
        }
        self.unmeasured.shrink_to(1_024);
    }

    /// Records that a checkpoint has taken all changes.
    pub(crate) fn mark_saved(&mut self) {
        self.measure();
        if std::mem::take(&mut self.total.unsaved) > 0 {
            self.sizes.values_mut().for_each(|size| size.unsaved = 0);
        }
    }

    /// The size of each resource at the last measurement.
    pub(crate) fn sizes(&self) -> &BTreeMap<ResourceId, StateSize> {
        &self.sizes
    }

    /// The sum of [`Self::sizes`].
    pub(crate) fn total(&self) -> StateSize {
        self.total
    }
}
