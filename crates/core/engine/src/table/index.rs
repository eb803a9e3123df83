//! The entries of a secondary index, which are derived from the table's items.

use std::collections::BTreeMap;
use std::ops::Bound;

use levada_types::Item;

use super::key::{self, Key};
use crate::proto::IndexConfig;
use crate::size::{Measure, StateSize, allocation};

/// The key of an item's entry in an index; `None` if the item lacks one of the index's key attributes.
pub(super) fn entry_key(index: &IndexConfig, item: &Item, row: &[u8]) -> Option<Vec<u8>> {
    let mut entry = key::encode_key(index.key.as_ref()?, item)?;
    entry.extend(row);
    Some(entry)
}

#[derive(Default)]
pub(super) struct IndexEntries {
    /// Each entry's key ends with the key of its row, whose length is the value.
    entries: BTreeMap<Key, u32>,
    /// The memory of the keys.
    key_bytes: u64,
}

impl IndexEntries {
    pub(super) fn insert(&mut self, index: &IndexConfig, item: &Item, row: &[u8]) {
        if let Some(entry) = entry_key(index, item, row) {
            let bytes = allocation(entry.len());
            // A key is smaller than an item, so the cast cannot truncate.
            if self
                .entries
                .insert(entry[..].into(), row.len() as u32)
                .is_none()
            {
                self.key_bytes += bytes;
            }
        }
    }

    pub(super) fn remove(&mut self, index: &IndexConfig, item: &Item, row: &[u8]) {
        if let Some(entry) = entry_key(index, item, row)
            && self.entries.remove(&*entry).is_some()
        {
            self.key_bytes -= allocation(entry.len());
        }
    }

    /// The keys of the rows whose entries are within the bounds, in index order.
    pub(super) fn rows_in(
        &self,
        bounds: (Bound<&[u8]>, Bound<&[u8]>),
    ) -> impl DoubleEndedIterator<Item = &[u8]> {
        let entries = self.entries.range::<[u8], _>(bounds);
        entries.map(|(entry, row_len)| &entry[entry.len() - *row_len as usize..])
    }
}

impl Measure for IndexEntries {
    fn size(&self) -> StateSize {
        let Self { entries, key_bytes } = self;
        entries.size() + StateSize::of_memory(*key_bytes)
    }
}
