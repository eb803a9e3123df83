//! Caches the parsed policies of queues, topics and streams, because every request evaluates them.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};

use levada_policy::iam::Policy;

/// The maximum number of cached policies. When it is reached, the cache is cleared.
const CACHE_ENTRIES_MAX: usize = 4_096;

/// Parsed policies by their text. An invalid policy is cached as `None`.
#[derive(Debug)]
pub struct Policies {
    cache: RwLock<Cache>,
    bytes_max: usize,
}

#[derive(Debug, Default)]
struct Cache {
    by_text: HashMap<String, Option<Arc<Policy>>>,
    bytes: usize,
}

impl Policies {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            cache: RwLock::default(),
            bytes_max,
        }
    }

    /// The parsed policy, or `None` if the text is invalid.
    pub fn parsed(&self, text: &str) -> Option<Arc<Policy>> {
        let cache = self.cache.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(policy) = cache.by_text.get(text) {
            return policy.clone();
        }
        drop(cache);
        let policy = Policy::parse(text).ok().map(Arc::new);
        let mut cache = self.cache.write().unwrap_or_else(PoisonError::into_inner);
        if cache.by_text.len() >= CACHE_ENTRIES_MAX || cache.bytes >= self.bytes_max {
            *cache = Cache::default();
        }
        cache.bytes += text.len() + policy.as_deref().map_or(0, Policy::memory_bytes);
        cache.by_text.insert(text.to_owned(), policy.clone());
        policy
    }
}
