//! A cache of parsed catalog rows. Any change of the catalog invalidates all entries.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, RwLock};

use levada_engine::Catalog;
use levada_router::LocalCatalog;
use levada_types::{AccountId, Region};

/// Maximum number of rows in one cache. A full cache is cleared.
const CACHED_ROWS_MAX: usize = 65_536;

/// A resource name with its account and region.
pub(crate) type ScopedName = (AccountId, Region, Box<str>);

/// Parsed rows of type `T`, indexed by `K`.
pub(crate) struct RowCache<K, T>(RwLock<Inner<K, T>>);

struct Inner<K, T> {
    /// The value of the catalog's change counter when the rows were read.
    generation: u64,
    rows: HashMap<K, Arc<T>>,
}

impl<K, T> Default for RowCache<K, T> {
    fn default() -> Self {
        Self(RwLock::new(Inner {
            generation: 0,
            rows: HashMap::new(),
        }))
    }
}

impl<K: Eq + Hash, T> RowCache<K, T> {
    /// Returns the current row for a key, and calls `read` on the local catalog if it is not cached.
    pub(crate) fn get(
        &self,
        catalog: &LocalCatalog,
        key: &K,
        read: impl FnOnce(&Catalog) -> Option<T>,
    ) -> Option<Arc<T>>
    where
        K: Clone,
    {
        // Load the change counter before the row, so that a concurrent change invalidates the cache at the next call.
        let generation = catalog.generation();
        {
            let inner = self.0.read().unwrap_or_else(|e| e.into_inner());
            if inner.generation == generation
                && let Some(found) = inner.rows.get(key)
            {
                return Some(found.clone());
            }
        }
        let found = Arc::new(catalog.read(read)?);
        let mut inner = self.0.write().unwrap_or_else(|e| e.into_inner());
        if inner.generation != generation || inner.rows.len() >= CACHED_ROWS_MAX {
            *inner = Inner {
                generation,
                rows: HashMap::new(),
            };
        }
        inner.rows.insert(key.clone(), found.clone());
        Some(found)
    }
}
