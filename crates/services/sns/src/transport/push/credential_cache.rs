//! A bounded cache of values that are derived from credentials, such as tokens and connections.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use ring::digest::{SHA256, digest};

use crate::limits::CACHED_CREDENTIALS_MAX;

#[derive(Debug)]
pub(super) struct CredentialCache<V>(Mutex<HashMap<[u8; 32], Arc<V>>>);

impl<V> Default for CredentialCache<V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

/// Returns the cache key of a credential. It is a hash, so that the cache does not retain the secret.
pub(super) fn key(fields: &[&str]) -> [u8; 32] {
    let mut text = Vec::new();
    for field in fields {
        text.extend_from_slice(&(field.len() as u64).to_be_bytes());
        text.extend_from_slice(field.as_bytes());
    }
    let mut key = [0; 32];
    key.copy_from_slice(digest(&SHA256, &text).as_ref());
    key
}

impl<V> CredentialCache<V> {
    /// Returns the cached value if it is still valid, or creates a new one. A full cache is cleared, because all values
    /// can be recreated.
    pub(super) fn get<E>(
        &self,
        key: [u8; 32],
        is_valid: impl FnOnce(&V) -> bool,
        create: impl FnOnce() -> Result<V, E>,
    ) -> Result<Arc<V>, E> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = all.get(&key)
            && is_valid(known)
        {
            return Ok(Arc::clone(known));
        }
        let value = Arc::new(create()?);
        if all.len() >= CACHED_CREDENTIALS_MAX {
            all.clear();
        }
        all.insert(key, Arc::clone(&value));
        Ok(value)
    }

    /// Removes a value, if it is still the cached one.
    pub(super) fn invalidate(&self, key: [u8; 32], value: &Arc<V>) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.get(&key).is_some_and(|known| Arc::ptr_eq(known, value)) {
            all.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    #[test]
    fn credential_cache_reuses_values_up_to_size_limit() {
        let remembered = CredentialCache::default();
        let get = |name: &str, is_valid: bool| {
            let value = remembered.get(key(&[name]), |_| is_valid, || Ok::<_, Infallible>(0));
            value.unwrap_or_else(|never| match never {})
        };
        let first = get("a", true);
        assert!(Arc::ptr_eq(&first, &get("a", true)));
        let renewed = get("a", false);
        assert!(!Arc::ptr_eq(&first, &renewed));
        remembered.invalidate(key(&["a"]), &first);
        assert!(Arc::ptr_eq(&renewed, &get("a", true)));
        remembered.invalidate(key(&["a"]), &renewed);
        assert!(!Arc::ptr_eq(&renewed, &get("a", true)));
        for name in 0..2 * CACHED_CREDENTIALS_MAX {
            get(&name.to_string(), true);
            assert!(remembered.0.lock().unwrap().len() <= CACHED_CREDENTIALS_MAX);
        }
        assert_ne!(key(&["ab", "c"]), key(&["a", "bc"]));
    }
}
