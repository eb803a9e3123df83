//! Caches the last documents of pages, as a fallback while their source is unavailable.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

type Document = Arc<dyn Any + Send + Sync>;

/// Maximum cached documents. Each covers one page, so the cache takes a few megabytes at most.
const KEPT_MAX: usize = 64;

/// Documents with their times, in milliseconds since 1970.
#[derive(Debug, Default)]
pub(crate) struct Kept(Mutex<BTreeMap<String, (u64, Document)>>);

impl Kept {
    /// Stores or replaces a document, and evicts the oldest one if the cache is full.
    pub(crate) fn put(&self, key: String, document: Document, now_ms: u64) {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if kept.len() >= KEPT_MAX && !kept.contains_key(&key) {
            let oldest = kept.iter().min_by_key(|(_, (at_ms, _))| *at_ms);
            let oldest = oldest.map(|(key, _)| key.clone());
            oldest.and_then(|key| kept.remove(&key));
        }
        kept.insert(key, (now_ms, document));
    }

    /// Returns a cached document and its timestamp.
    pub(crate) fn get<T: Any + Send + Sync>(&self, key: &str) -> Option<(u64, Arc<T>)> {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (at_ms, document) = kept.get(key)?.clone();
        Some((at_ms, document.downcast().ok()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_document_is_evicted_when_full() {
        let kept = Kept::default();
        for n in 0..=KEPT_MAX as u64 {
            kept.put(n.to_string(), Arc::new(n), n);
        }
        assert_eq!(kept.get::<u64>("0"), None);
        assert_eq!(kept.get("1"), Some((1, Arc::new(1_u64))));
    }
}
