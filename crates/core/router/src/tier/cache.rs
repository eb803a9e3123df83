//! A size-limited LRU cache that protects prefetched entries until they are read.
//!
//! Unread entries may fill half of the cache. With many readers, read-ahead therefore shrinks instead of evicting what
//! was prefetched for other readers.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// How long a prefetched entry is protected from eviction. After that its reader has probably stopped.
const PREFETCH_PROTECTION_PERIOD: Duration = Duration::from_secs(10);

/// An object's id, and an offset in the object.
pub(super) type Key = (u64, usize);

struct Entry<V> {
    value: V,
    bytes: usize,
    last_use: u64,
    protected_until: Option<Instant>,
}

pub(super) struct Cache<V> {
    entries: BTreeMap<Key, Entry<V>>,
    bytes: usize,
    capacity: usize,
    uses: u64,
}

impl<V: Clone> Cache<V> {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            entries: BTreeMap::new(),
            bytes: 0,
            capacity,
            uses: 0,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns an entry without counting it as read.
    pub(super) fn peek(&self, key: Key) -> Option<V> {
        self.entries.get(&key).map(|entry| entry.value.clone())
    }

    pub(super) fn get(&mut self, key: Key) -> Option<V> {
        let entry = self.entries.get_mut(&key)?;
        self.uses += 1;
        entry.last_use = self.uses;
        entry.protected_until = None;
        Some(entry.value.clone())
    }

    pub(super) fn can_prefetch(&self, bytes: usize) -> bool {
        let now = Some(Instant::now());
        let unread = self
            .entries
            .values()
            .filter(|entry| entry.protected_until > now);
        unread.map(|entry| entry.bytes).sum::<usize>() + bytes <= self.capacity / 2
    }

    /// Inserts an entry. One that is larger than the cache evicts all others.
    pub(super) fn insert(&mut self, key: Key, value: V, bytes: usize, is_prefetch: bool) {
        self.remove(key);
        let now = Instant::now();
        while self.bytes + bytes > self.capacity {
            let entries = self.entries.iter();
            let victim = entries
                .min_by_key(|(_, entry)| (entry.protected_until > Some(now), entry.last_use));
            let Some((&victim, _)) = victim else { break };
            self.remove(victim);
        }
        self.uses += 1;
        self.bytes += bytes;
        let protected_until = is_prefetch.then(|| now + PREFETCH_PROTECTION_PERIOD);
        self.entries.insert(
            key,
            Entry {
                value,
                bytes,
                last_use: self.uses,
                protected_until,
            },
        );
    }

    pub(super) fn remove(&mut self, key: Key) {
        if let Some(entry) = self.entries.remove(&key) {
            self.bytes -= entry.bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn unread_prefetched_entry_is_evicted_last_until_protection_expires() {
        let mut cache = Cache::new(40);
        cache.insert((0, 0), 'p', 20, true);
        assert!(!cache.can_prefetch(1));
        cache.insert((1, 0), 'a', 10, false);
        cache.insert((2, 0), 'b', 10, false);
        cache.get((1, 0));
        cache.insert((3, 0), 'c', 10, false);
        let content = |cache: &Cache<char>| {
            (0..5)
                .filter_map(|id| cache.peek((id, 0)))
                .collect::<String>()
        };
        assert_eq!((content(&cache).as_str(), cache.bytes()), ("pac", 40));
        tokio::time::advance(PREFETCH_PROTECTION_PERIOD).await;
        assert!(cache.can_prefetch(20));
        cache.insert((4, 0), 'd', 10, false);
        assert_eq!(content(&cache), "acd");
    }
}
