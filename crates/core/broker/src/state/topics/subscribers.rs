//! A cache of each topic's confirmed subscriptions, as a consistent snapshot of one version of the topic.

use std::any::Any;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock, RwLock};

use levada_engine::Subscription as Row;
use levada_engine::proto::TopicRow;
use levada_router::LocalCatalog;
use levada_types::memory;

use crate::model::Topic;

/// Maximum number of cached subscriptions over all topics. A full cache is cleared.
const CACHED_SUBSCRIPTIONS_MAX: usize = 262_144;
/// A topic counts as at most this many subscriptions towards the cache's limit. Otherwise a very large topic and any
/// other would evict each other on every publish.
const TOPIC_WEIGHT_MAX: usize = CACHED_SUBSCRIPTIONS_MAX / 16;
/// This many bytes of attributes, such as filter policies, count as one more subscription towards the cache's
/// limit.
const BYTES_PER_WEIGHT_UNIT: u64 = 1_024;
/// Maximum number of subscriptions that are read under one catalog lock, so that it is never held for long.
const PAGE_SUBSCRIPTIONS_MAX: usize = 4_096;
/// Number of attempts at a paged read, which fails if the topic changes between pages. After that, all subscriptions
/// are read under one lock.
const PAGED_READ_ATTEMPTS_MAX: usize = 4;

/// One version of a subscription.
pub struct Subscription {
    /// The catalog row.
    pub row: Arc<Row>,
    attribute_weight: usize,
    derived: OnceLock<Box<dyn Any + Send + Sync>>,
}

impl std::fmt::Debug for Subscription {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Subscription").field(&self.row).finish()
    }
}

impl Subscription {
    fn new(row: Arc<Row>) -> Self {
        let bytes: u64 = row
            .attributes()
            .map(|(_, value)| memory::of_text(value))
            .sum();
        Self {
            attribute_weight: (bytes / BYTES_PER_WEIGHT_UNIT) as usize,
            row,
            derived: OnceLock::new(),
        }
    }

    /// Returns the cached result of `derive`, which runs once for each version of the subscription's row. Returns
    /// `None` if the cached value has another type.
    pub fn derived<T: Send + Sync + 'static>(&self, derive: impl FnOnce(&Row) -> T) -> Option<&T> {
        let derived = self.derived.get_or_init(|| Box::new(derive(&self.row)));
        derived.downcast_ref()
    }
}

/// The confirmed subscriptions of one version of a topic, ordered by ID.
#[derive(Debug)]
pub struct Subscribers {
    /// The version of the topic that the subscriptions belong to.
    pub topic: Arc<Topic>,
    /// The topic's confirmed subscriptions.
    pub subscriptions: Vec<Arc<Subscription>>,
    attribute_weight: usize,
    extension: Arc<OnceLock<Box<dyn Any + Send + Sync>>>,
}

impl Subscribers {
    /// Creates a list of a topic's subscribers that is not cached.
    pub(crate) fn uncached(topic: Arc<Topic>, rows: Vec<Arc<Row>>) -> Self {
        Self {
            topic,
            subscriptions: wrap_rows(None, rows),
            attribute_weight: 0,
            extension: Arc::default(),
        }
    }

    /// The number of subscriptions that this entry counts as towards [`CACHED_SUBSCRIPTIONS_MAX`]; at least 1.
    fn weight(&self) -> usize {
        (self.subscriptions.len() + self.attribute_weight + 1).min(TOPIC_WEIGHT_MAX)
    }

    /// Returns the caller's per-topic state, and creates it on first use. Later versions of the topic share the state
    /// as long as the topic stays cached. Returns `None` if the state has another type.
    pub fn extension<T: Clone + Default + Send + Sync + 'static>(&self) -> Option<T> {
        let extension = self.extension.get_or_init(|| Box::new(T::default()));
        extension.downcast_ref().cloned()
    }

    /// The same version of the topic with only some of its subscriptions.
    pub fn with_subscriptions(&self, subscriptions: Vec<Arc<Subscription>>) -> Self {
        Self {
            topic: self.topic.clone(),
            subscriptions,
            attribute_weight: self.attribute_weight,
            extension: self.extension.clone(),
        }
    }
}

/// The latest known subscribers of each topic.
#[derive(Default)]
pub(crate) struct SubscriberCache {
    entries: RwLock<Entries>,
}

#[derive(Default)]
struct Entries {
    by_topic: HashMap<u64, Arc<Subscribers>>,
    /// The total weight after all deleted topics were last evicted.
    live_weight: usize,
}

impl Entries {
    fn weight(&self) -> usize {
        self.by_topic.values().map(|cached| cached.weight()).sum()
    }

    /// Evicts deleted topics. Most are looked up only when the cache has doubled, which amortizes the lookups.
    ///
    /// A topic at the maximum weight can use far more memory than it counts for, so it is always looked up, and is also
    /// evicted if its large attributes are outdated.
    fn evict_stale(&mut self, version_of: impl Fn(u64) -> Option<u64>) {
        let has_doubled = self.weight() >= 2 * self.live_weight;
        self.by_topic.retain(|topic, cached| {
            (!has_doubled && cached.weight() < TOPIC_WEIGHT_MAX)
                || version_of(*topic).is_some_and(|version| {
                    cached.attribute_weight < TOPIC_WEIGHT_MAX
                        || version == cached.topic.row.version
                })
        });
        if has_doubled {
            self.live_weight = self.weight();
        }
    }
}

impl SubscriberCache {
    fn get(&self, topic: u64) -> Option<Arc<Subscribers>> {
        let entries = self.entries.read().unwrap_or_else(|e| e.into_inner());
        entries.by_topic.get(&topic).cloned()
    }

    fn put(&self, subscribers: Arc<Subscribers>, version_of: impl Fn(u64) -> Option<u64>) {
        let mut entries = self.entries.write().unwrap_or_else(|e| e.into_inner());
        entries.evict_stale(version_of);
        if entries.weight() + subscribers.weight() > CACHED_SUBSCRIPTIONS_MAX {
            *entries = Entries::default();
        }
        let topic = subscribers.topic.row.topic;
        let is_older =
            |other: &Arc<Subscribers>| other.topic.row.version > subscribers.topic.row.version;
        if !entries.by_topic.get(&topic).is_some_and(is_older) {
            entries.by_topic.insert(topic, subscribers);
        }
    }

    /// The subscribers of a topic's latest version in the local catalog, or `None` if the topic was deleted.
    pub(crate) fn latest(&self, catalog: &LocalCatalog, topic: u64) -> Option<Arc<Subscribers>> {
        let version_of =
            |topic| catalog.read(|catalog| catalog.topic(topic).map(|row| row.version));
        let version = version_of(topic)?;
        let before = self.get(topic);
        if let Some(subscribers) = &before
            && subscribers.topic.row.version >= version
        {
            return Some(subscribers.clone());
        }
        let (row, rows) = read_subscriptions(catalog, topic)?;
        let subscriptions = wrap_rows(before.as_deref(), rows);
        let subscribers = Arc::new(Subscribers {
            attribute_weight: subscriptions.iter().map(|one| one.attribute_weight).sum(),
            subscriptions,
            topic: Arc::new(Topic::from_row(row)?),
            extension: before.map_or_else(Arc::default, |before| before.extension.clone()),
        });
        self.put(subscribers.clone(), version_of);
        Some(subscribers)
    }
}

/// Reads a topic and its confirmed subscriptions as of one version.
fn read_subscriptions(
    local_catalog: &LocalCatalog,
    topic: u64,
) -> Option<(TopicRow, Vec<Arc<Row>>)> {
    for attempt in 0..=PAGED_READ_ATTEMPTS_MAX {
        let max = if attempt < PAGED_READ_ATTEMPTS_MAX {
            PAGE_SUBSCRIPTIONS_MAX
        } else {
            usize::MAX
        };
        if let Some(found) = try_read_subscriptions(local_catalog, topic, max)? {
            return Some(found);
        }
    }
    None
}

/// Returns `None` if the topic does not exist, and `Some(None)` if it changed between two pages.
fn try_read_subscriptions(
    local_catalog: &LocalCatalog,
    topic: u64,
    max: usize,
) -> Option<Option<(TopicRow, Vec<Arc<Row>>)>> {
    let mut first: Option<TopicRow> = None;
    let mut rows: Vec<Arc<Row>> = Vec::new();
    let mut after = 0;
    loop {
        let (row, page) = local_catalog.read(|catalog| {
            let row = catalog.topic(topic)?.clone();
            let page = catalog.subscriptions_of_topic(topic, after, max);
            let page: Vec<Arc<Row>> = page.into_iter().cloned().collect();
            Some((row, page))
        })?;
        let first_row = first.get_or_insert(row.clone());
        if first_row.version != row.version {
            return Some(None);
        }
        let is_last = page.len() < max;
        after = page.last().map_or(after, |row| row.number);
        rows.extend(page.into_iter().filter(|row| row.is_confirmed()));
        if is_last {
            return Some(Some((row, rows)));
        }
    }
}

/// Wraps rows that are ordered by ID. An unchanged row reuses its [`Subscription`], with the values derived from it.
fn wrap_rows(before: Option<&Subscribers>, rows: Vec<Arc<Row>>) -> Vec<Arc<Subscription>> {
    let before = before.map_or(&[][..], |subscribers| &subscribers.subscriptions);
    let mut before = before.iter().peekable();
    let renew = |row: Arc<Row>| {
        while before.next_if(|old| old.row.number < row.number).is_some() {}
        match before.peek() {
            Some(old) if Arc::ptr_eq(&old.row, &row) => (*old).clone(),
            _ => Arc::new(Subscription::new(row)),
        }
    };
    rows.into_iter().map(renew).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subscribers_of(topic: u64) -> Arc<Subscribers> {
        let row = TopicRow {
            topic,
            account: "000000000000".to_owned(),
            region: "us-east-1".to_owned(),
            ..TopicRow::default()
        };
        let topic = Arc::new(Topic::from_row(row).unwrap());
        Arc::new(Subscribers::uncached(topic, Vec::new()))
    }

    #[test]
    fn deleted_topics_do_not_accumulate() {
        const LIVE: u64 = 10;
        let cache = SubscriberCache::default();
        for topic in 0..1_000 {
            cache.put(subscribers_of(topic), |id| (id < LIVE).then_some(0));
        }
        let cached: Vec<u64> = (0..1_000).filter(|id| cache.get(*id).is_some()).collect();
        assert!((0..LIVE).all(|id| cached.contains(&id)), "{cached:?}");
        assert!(cached.len() as u64 <= 2 * LIVE, "{cached:?}");
    }
}
