//! Reads a stream's fragment index in pages. Full pages are immutable, so each node caches them.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use levada_broker::{Broker, RouteError};
use levada_engine::proto::ShardRow;
use tokio::time::Instant;

use super::fragment::Fragment;
use crate::limits::{CACHED_PAGES_MAX, CLOCK_JUMPS_SEARCHED_MAX, PAGE_ENTRIES};
use crate::store::Store;

/// An upper bound on the size of a page.
const PAGE_BYTES_MAX: usize = 1 << 20;
/// How long to wait for the local replica to catch up.
const REPLICA_LAG_MAX: Duration = Duration::from_secs(5);

/// The unexpired entries of a page, in order.
pub(crate) type Page = Arc<[Fragment]>;

/// A log id and a page number.
type Key = (u64, u64);

#[derive(Default)]
pub(crate) struct PageCache(Mutex<Lru>);

#[derive(Default)]
struct Lru {
    pages: HashMap<Key, (Page, u64)>,
    /// Keys by their last use.
    by_use: BTreeMap<u64, Key>,
    uses: u64,
}

impl Lru {
    fn get(&mut self, key: Key) -> Option<Page> {
        let (page, used) = self.pages.get_mut(&key)?;
        self.by_use.remove(used);
        self.uses += 1;
        *used = self.uses;
        self.by_use.insert(self.uses, key);
        Some(Arc::clone(page))
    }

    fn put(&mut self, key: Key, page: Page) {
        self.uses += 1;
        if let Some((_, used)) = self.pages.insert(key, (page, self.uses)) {
            self.by_use.remove(&used);
        }
        self.by_use.insert(self.uses, key);
        while self.pages.len() > CACHED_PAGES_MAX {
            let Some((_, oldest)) = self.by_use.pop_first() else {
                return;
            };
            self.pages.remove(&oldest);
        }
    }
}

const fn page_number(position: u64) -> u64 {
    position.saturating_sub(1) / PAGE_ENTRIES
}

/// A point-in-time view of the index.
pub(crate) struct Index<'a> {
    pub(crate) store: &'a Store,
    pub(crate) entries: &'a ShardRow,
    /// The readable positions.
    pub(crate) positions: Range<u64>,
    /// The last page, which is not full and so is not in the shared cache.
    pub(crate) tail: Option<Page>,
}

impl Index<'_> {
    /// Returns `None` if the entry has expired.
    pub(crate) async fn entry(&mut self, position: u64) -> Result<Option<Fragment>, RouteError> {
        let page = self.page(position).await?;
        let found = page.binary_search_by_key(&position, |fragment| fragment.position);
        Ok(found.ok().map(|at| page[at].clone()))
    }

    async fn page(&mut self, position: u64) -> Result<Page, RouteError> {
        let number = page_number(position);
        let (first, end) = (number * PAGE_ENTRIES + 1, (number + 1) * PAGE_ENTRIES + 1);
        let is_full = end <= self.positions.end;
        let (key, pages) = ((self.entries.log, number), &self.store.0.pages.0);
        let lock = || pages.lock().unwrap_or_else(PoisonError::into_inner);
        let cached = if is_full {
            lock().get(key)
        } else {
            self.tail.clone()
        };
        if let Some(page) = cached {
            return Ok(page);
        }
        let end = end.min(self.positions.end);
        let page = read(self.store.broker(), self.entries, first, end).await?;
        let page = Page::from(page);
        if is_full {
            lock().put(key, Arc::clone(&page));
        } else {
            self.tail = Some(Arc::clone(&page));
        }
        Ok(page)
    }

    /// Binary search for the first position that satisfies a monotonic predicate. Returns the end if none does.
    pub(crate) async fn first_where(
        &mut self,
        positions: Range<u64>,
        predicate: &(dyn Fn(&Fragment) -> bool + Send + Sync),
    ) -> Result<u64, RouteError> {
        let (mut first, mut end) = (positions.start, positions.end);
        while first < end {
            let middle = first + (end - first) / 2;
            // Expired entries precede all others.
            if self
                .entry(middle)
                .await?
                .is_some_and(|entry| predicate(&entry))
            {
                end = middle;
            } else {
                first = middle + 1;
            }
        }
        Ok(first)
    }

    /// Splits the index into ranges within which producer timestamps never decrease.
    pub(crate) async fn monotonic_ranges(&mut self) -> Result<Vec<Range<u64>>, RouteError> {
        let mut monotonic_ranges = Vec::new();
        let mut end = self.positions.end;
        while end > self.positions.start && monotonic_ranges.len() < CLOCK_JUMPS_SEARCHED_MAX {
            let last = self.entry(end - 1).await?;
            let start = last.map_or(end - 1, |last| last.run);
            let start = start.clamp(self.positions.start, end - 1);
            monotonic_ranges.push(start..end);
            end = start;
        }
        monotonic_ranges.reverse();
        Ok(monotonic_ranges)
    }
}

/// Reads the entries in `from..end`, waiting for the local replica if it lags.
async fn read(
    broker: &Broker,
    entries: &ShardRow,
    mut from: u64,
    end: u64,
) -> Result<Vec<Fragment>, RouteError> {
    let deadline = Instant::now() + REPLICA_LAG_MAX;
    let mut found = Vec::new();
    while from < end {
        let count = usize::try_from(end - from).unwrap_or(usize::MAX);
        let read = broker
            .streams()
            .read_shard(entries, from, count, PAGE_BYTES_MAX);
        let read = read.await?;
        let records = read.records.iter();
        let in_range = records.take_while(|record| record.position < end);
        found.extend(in_range.filter_map(Fragment::read));
        if read.next <= from {
            let wait = deadline.saturating_duration_since(Instant::now());
            if wait.is_zero() {
                return Err(RouteError::Unavailable);
            }
            broker
                .streams()
                .await_shard(entries, from, 1, 1, wait)
                .await?;
        }
        from = read.next.max(from);
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicts_the_least_recently_used_page() {
        let mut cache = Lru::default();
        let page = || Page::from(Vec::new());
        for number in 0..CACHED_PAGES_MAX as u64 {
            cache.put((1, number), page());
        }
        assert!(cache.get((1, 0)).is_some());
        cache.put((2, 0), page());
        assert!(cache.get((1, 0)).is_some());
        assert!(cache.get((1, 1)).is_none());
        assert_eq!(cache.pages.len(), CACHED_PAGES_MAX);
        assert_eq!(cache.by_use.len(), CACHED_PAGES_MAX);
    }

    #[test]
    fn first_page_starts_at_position_one() {
        assert_eq!(
            (
                page_number(1),
                page_number(PAGE_ENTRIES),
                page_number(PAGE_ENTRIES + 1)
            ),
            (0, 0, 1)
        );
    }
}
