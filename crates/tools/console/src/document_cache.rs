//! Caches the last documents of pages, as a fallback while their source is unavailable.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

type Document = Arc<dyn Any + Send + Sync>;

/// Maximum cached documents. Each covers one page, so the cache takes a few megabytes at most.
const DOCUMENTS_MAX: usize = 64;

/// Documents with their times, in milliseconds since 1970.
#[derive(Debug, Default)]
pub(crate) struct DocumentCache(Mutex<BTreeMap<String, (u64, Document)>>);

impl DocumentCache {
    /// Stores or replaces a document, and evicts the oldest one if the cache is full.
    pub(crate) fn put(&self, key: String, document: Document, now_ms: u64) {
        let mut cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if cache.len() >= DOCUMENTS_MAX && !cache.contains_key(&key) {
            let oldest = cache.iter().min_by_key(|(_, (at_ms, _))| *at_ms);
            let oldest = oldest.map(|(key, _)| key.clone());
            oldest.and_then(|key| cache.remove(&key));
        }
        cache.insert(key, (now_ms, document));
    }

    /// Returns a cached document and its timestamp.
    pub(crate) fn get<T: Any + Send + Sync>(&self, key: &str) -> Option<(u64, Arc<T>)> {
        let cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (at_ms, document) = cache.get(key)?.clone();
        Some((at_ms, document.downcast().ok()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_document_is_evicted_when_full() {
        let cache = DocumentCache::default();
        for n in 0..=DOCUMENTS_MAX as u64 {
            cache.put(n.to_string(), Arc::new(n), n);
        }
        assert_eq!(cache.get::<u64>("0"), None);
        assert_eq!(cache.get("1"), Some((1, Arc::new(1_u64))));
    }
}
