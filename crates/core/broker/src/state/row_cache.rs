//! A cache of the catalog's rows: each is parsed once, and all are dropped whenever the catalog changes.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, RwLock};

use levada_engine::Catalog;
use levada_router::CatalogCopy;
use levada_types::{AccountId, Region};

/// Limit of rows in one cache; at the limit it is emptied.
const CACHED_MAX: usize = 65_536;

/// The key of what has a name in an account and region.
pub(crate) type OwnedName = (AccountId, Region, Box<str>);

/// Parsed rows of one kind by one key.
pub(crate) struct Cached<K, T>(RwLock<Kept<K, T>>);

struct Kept<K, T> {
    /// The catalog's generation that the rows were read from.
    generation: u64,
    rows: HashMap<K, Arc<T>>,
}

impl<K, T> Default for Cached<K, T> {
    fn default() -> Self {
        Self(RwLock::new(Kept {
            generation: 0,
            rows: HashMap::new(),
        }))
    }
}

impl<K: Eq + Hash, T> Cached<K, T> {
    /// The row of a key as this node's copy of the catalog has it now.
    pub(crate) fn get(
        &self,
        catalog: &CatalogCopy,
        key: &K,
        read: impl FnOnce(&Catalog) -> Option<T>,
    ) -> Option<Arc<T>>
    where
        K: Clone,
    {
        // Taken before the read, so that a change in between empties the cache at the next call.
        let generation = catalog.generation();
        {
            let kept = self.0.read().unwrap_or_else(|e| e.into_inner());
            if kept.generation == generation
                && let Some(found) = kept.rows.get(key)
            {
                return Some(found.clone());
            }
        }
        let found = Arc::new(catalog.read(read)?);
        let mut kept = self.0.write().unwrap_or_else(|e| e.into_inner());
        if kept.generation != generation || kept.rows.len() >= CACHED_MAX {
            *kept = Kept {
                generation,
                rows: HashMap::new(),
            };
        }
        kept.rows.insert(key.clone(), found.clone());
        Some(found)
    }
}
