//! An ordered map from a number to a value and a name, packed into chunks so that an entry needs no allocation of its own.
//!
//! Invariants: a chunk is not empty, and its keys are sorted, at least its own key in the map, and below the next chunk's.

use std::collections::BTreeMap;

use crate::size::{Measure, StateSize, allocation};

/// Maximum number of entries in a chunk. Each change moves up to this many.
const CHUNK_ENTRIES_MAX: usize = 64;

/// An entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Named<'a, V> {
    pub(crate) key: u64,
    pub(crate) value: V,
    pub(crate) name: &'a str,
}

#[derive(Clone, Copy, Debug)]
struct Entry<V> {
    key: u64,
    value: V,
    /// The end of the name in `Chunk::names`. It starts where the previous one ends.
    name_end: u32,
}

#[derive(Debug)]
struct Chunk<V> {
    entries: Vec<Entry<V>>,
    names: String,
}

impl<V: Copy> Chunk<V> {
    const fn new() -> Self {
        Self {
            entries: Vec::new(),
            names: String::new(),
        }
    }

    fn search(&self, key: u64) -> Result<usize, usize> {
        self.entries.binary_search_by_key(&key, |entry| entry.key)
    }

    fn name_start(&self, index: usize) -> usize {
        index
            .checked_sub(1)
            .map_or(0, |previous| self.entries[previous].name_end as usize)
    }

    fn get(&self, index: usize) -> Named<'_, V> {
        let Entry {
            key,
            value,
            name_end,
        } = self.entries[index];
        let name = &self.names[self.name_start(index)..name_end as usize];
        Named { key, value, name }
    }

    fn insert(&mut self, index: usize, Named { key, value, name }: Named<'_, V>) {
        let start = self.name_start(index);
        self.names.reserve_exact(name.len());
        self.names.insert_str(start, name);
        self.entries.reserve_exact(1);
        // A name is smaller than a log entry, so the names of a chunk total less than 4 GiB.
        let name_end = start as u32;
        self.entries.insert(
            index,
            Entry {
                key,
                value,
                name_end,
            },
        );
        for entry in &mut self.entries[index..] {
            entry.name_end += name.len() as u32;
        }
    }

    fn remove(&mut self, index: usize) -> (V, String) {
        let start = self.name_start(index);
        let removed = self.entries.remove(index);
        let name = self.names[start..removed.name_end as usize].to_owned();
        self.names
            .replace_range(start..removed.name_end as usize, "");
        for entry in &mut self.entries[index..] {
            entry.name_end -= name.len() as u32;
        }
        if self.entries.len() <= self.entries.capacity() / 2 {
            self.shrink();
        }
        (removed.value, name)
    }

    fn split_off(&mut self, index: usize) -> Self {
        let start = self.name_start(index);
        let mut upper = Self {
            entries: self.entries.split_off(index),
            names: self.names.split_off(start),
        };
        for entry in &mut upper.entries {
            entry.name_end -= start as u32;
        }
        self.shrink();
        upper
    }

    fn shrink(&mut self) {
        self.entries.shrink_to_fit();
        self.names.shrink_to_fit();
    }

    fn bytes(&self) -> u64 {
        allocation(self.entries.capacity() * size_of::<Entry<V>>())
            + allocation(self.names.capacity())
    }
}

#[derive(Debug, Default)]
pub(crate) struct PackedNames<V> {
    chunks: BTreeMap<u64, Chunk<V>>,
    /// The memory that the chunks own.
    chunk_bytes: u64,
}

impl<V: Copy> PackedNames<V> {
    pub(crate) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// The key of the chunk that holds `key`, or would hold it.
    fn bound_of(&self, key: u64) -> u64 {
        let found = self.chunks.range(..=key).next_back();
        found.map_or(0, |(bound, _)| *bound)
    }

    /// Changes a chunk, which is created if it is missing, and removed if it ends up empty.
    fn update<T>(&mut self, bound: u64, change: impl FnOnce(&mut Chunk<V>) -> T) -> T {
        let chunk = self.chunks.entry(bound).or_insert_with(Chunk::new);
        self.chunk_bytes -= chunk.bytes();
        let result = change(chunk);
        if chunk.entries.is_empty() {
            self.chunks.remove(&bound);
        } else {
            self.chunk_bytes += chunk.bytes();
        }
        result
    }

    /// Adds an entry. Returns `false` if the key is taken.
    pub(crate) fn insert(&mut self, key: u64, value: V, name: &str) -> bool {
        let bound = self.bound_of(key);
        let is_last = self.chunks.keys().next_back() == Some(&bound);
        let inserted = self.update(bound, |chunk| {
            let index = chunk.search(key).err()?;
            chunk.insert(index, Named { key, value, name });
            // Appending leaves full chunks behind.
            let is_append = is_last && index == CHUNK_ENTRIES_MAX;
            let at = if is_append {
                index
            } else {
                CHUNK_ENTRIES_MAX / 2
            };
            Some((chunk.entries.len() > CHUNK_ENTRIES_MAX).then(|| chunk.split_off(at)))
        });
        let Some(upper) = inserted else { return false };
        if let Some(upper) = upper {
            self.update(upper.get(0).key, |chunk| *chunk = upper);
        }
        true
    }

    pub(crate) fn remove(&mut self, key: u64) -> Option<(V, String)> {
        let (&bound, chunk) = self.chunks.range(..=key).next_back()?;
        let index = chunk.search(key).ok()?;
        Some(self.update(bound, |chunk| chunk.remove(index)))
    }

    pub(crate) fn pop_first(&mut self) -> Option<(u64, V, String)> {
        let key = self.chunks.values().next()?.get(0).key;
        self.remove(key).map(|(value, name)| (key, value, name))
    }

    pub(crate) fn get(&self, key: u64) -> Option<Named<'_, V>> {
        let (_, chunk) = self.chunks.range(..=key).next_back()?;
        Some(chunk.get(chunk.search(key).ok()?))
    }

    pub(crate) fn value_mut(&mut self, key: u64) -> Option<&mut V> {
        let (_, chunk) = self.chunks.range_mut(..=key).next_back()?;
        let index = chunk.search(key).ok()?;
        Some(&mut chunk.entries[index].value)
    }

    pub(crate) fn iter_from(&self, key: u64) -> impl Iterator<Item = Named<'_, V>> {
        self.chunks
            .range(self.bound_of(key)..)
            .flat_map(move |(_, chunk)| {
                let (Ok(start) | Err(start)) = chunk.search(key);
                (start..chunk.entries.len()).map(|index| chunk.get(index))
            })
    }

    pub(crate) fn descending(&self) -> impl Iterator<Item = Named<'_, V>> {
        let chunks = self.chunks.values().rev();
        chunks.flat_map(|chunk| (0..chunk.entries.len()).rev().map(|index| chunk.get(index)))
    }
}

impl<V> Measure for PackedNames<V> {
    fn size(&self) -> StateSize {
        let Self {
            chunks,
            chunk_bytes,
        } = self;
        chunks.size() + StateSize::of_memory(*chunk_bytes)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]
        #[test]
        fn behaves_like_an_ordered_map(
            appended in 0..200_u64,
            steps in proptest::collection::vec((0..400_u64, proptest::option::weighted(0.7, "[aé]{0,5}")), 0..600),
            from in 0..400_u64,
        ) {
            let (mut packed, mut model) = (PackedNames::default(), BTreeMap::new());
            for (key, name) in (0..appended).map(|n| (2 * n, Some(n.to_string()))).chain(steps) {
                match name {
                    Some(name) => {
                        prop_assert_eq!(packed.insert(key, !key, &name), !model.contains_key(&key));
                        model.entry(key).or_insert((!key, name));
                    }
                    None => prop_assert_eq!(packed.remove(key), model.remove(&key)),
                }
            }
            let all: Vec<_> = model.iter().map(|(key, (value, name))| Named { key: *key, value: *value, name }).collect();
            prop_assert!(packed.descending().eq(all.iter().rev().copied()));
            prop_assert!(packed.iter_from(from).eq(all.iter().copied().filter(|entry| entry.key >= from)));
            prop_assert!(all.iter().all(|entry| packed.get(entry.key) == Some(*entry)));
            prop_assert_eq!(packed.chunk_bytes, packed.chunks.values().map(Chunk::bytes).sum::<u64>());
        }
    }
}
