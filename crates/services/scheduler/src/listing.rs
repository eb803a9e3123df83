//! Finds schedules by their keys, which are in memory. Only the results are read from disk.

use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use levada_broker::{BlobStore, Broker, RouteError};
use levada_engine::proto::{Blob, ListBlobs};
use levada_worker::Timers;
use prost::Message as _;

use crate::failures::{FAILING_PREFIX, INDEX_END};
use crate::model::{Progress, Schedule};

/// Maximum number of keys that one substring search examines.
const SCANNED_KEYS_MAX: usize = 250_000;
/// The keys that a scan reads from a store at a time.
const SCAN_STEP_KEYS: usize = 4_096;
/// The groups that are listed, or the schedules that are read, concurrently.
const CONCURRENT_READS_MAX: usize = 16;

/// A timer or an index entry.
pub(crate) type Entry = (BlobStore, Blob);

/// Entries in key order.
#[derive(Default)]
pub(crate) struct Page {
    pub(crate) entries: Vec<Entry>,
    /// The key after which further entries can follow.
    pub(crate) after: Option<String>,
}

impl Page {
    pub(crate) fn truncated(mut self, limit: usize) -> Self {
        if self.entries.len() > limit {
            self.entries.truncate(limit);
            self.after = self.entries.last().map(|(_, blob)| blob.key.clone());
        }
        self
    }
}

/// Merges up to `count` keys from each store. The result ends with the earliest truncated page, so it has no gaps.
async fn read_range(
    timers: Timers<'_>,
    prefix: &str,
    after: &str,
    count: usize,
) -> Result<Page, RouteError> {
    let request = ListBlobs {
        prefix: prefix.to_owned(),
        from: match (prefix, after) {
            ("", after) if after < INDEX_END => INDEX_END.to_owned(),
            _ => format!("{after}\0"),
        },
        count_max: count as u64,
        ..ListBlobs::default()
    };
    let stores = timers.stores();
    let list = |store| timers.broker.blobs().list(store, request.clone());
    let pages = try_join_all(stores.iter().map(list)).await?;
    let ends = pages.iter().filter(|page| page.is_truncated);
    let after = ends
        .filter_map(|page| Some(page.blobs.last()?.key.clone()))
        .min();
    let mut entries = Vec::new();
    for (store, page) in stores.iter().zip(pages) {
        entries.extend(page.blobs.into_iter().map(|blob| (store.clone(), blob)));
    }
    entries.retain(|(_, blob)| after.as_ref().is_none_or(|end| blob.key <= *end));
    entries.sort_by(|a, b| a.1.key.cmp(&b.1.key));
    Ok(Page { entries, after })
}

/// Up to `limit` entries whose keys start with `prefix`, and whose names contain `text` in any letter case.
pub(crate) async fn scan(
    timers: Timers<'_>,
    prefix: &str,
    text: &str,
    after: &str,
    limit: usize,
) -> Result<Page, RouteError> {
    let (text, mut page, mut scanned) = (text.to_ascii_lowercase(), Page::default(), 0);
    let step = if text.is_empty() {
        limit
    } else {
        SCAN_STEP_KEYS
    };
    loop {
        let from = page.after.as_deref().unwrap_or(after);
        let next = read_range(timers, prefix, from, step).await?;
        scanned += next.entries.len();
        page.after = next.after;
        page.entries.extend(
            next.entries
                .into_iter()
                .filter(|(_, blob)| split_key(&blob.key).1.to_ascii_lowercase().contains(&text)),
        );
        if page.after.is_none() || page.entries.len() >= limit || scanned >= SCANNED_KEYS_MAX {
            return Ok(page.truncated(limit));
        }
    }
}

/// Lists the ordered `prefixes` one after another, each with up to `limit` entries, until more than `total_max` are
/// found.
pub(crate) async fn with_prefixes(
    timers: Timers<'_>,
    prefixes: Vec<String>,
    after: &str,
    (limit, total_max): (usize, usize),
) -> Result<Vec<Entry>, RouteError> {
    let mut pages = stream::iter(prefixes)
        .map(|prefix| async move { scan(timers, &prefix, "", after, limit).await })
        .buffered(CONCURRENT_READS_MAX);
    let mut found = Vec::new();
    while found.len() <= total_max
        && let Some(page) = pages.try_next().await?
    {
        found.extend(page.entries);
    }
    Ok(found)
}

/// The prefixes of the index entries, one for each group that has any.
pub(crate) async fn failing_groups(timers: Timers<'_>) -> Result<Vec<String>, RouteError> {
    let request = ListBlobs {
        prefix: FAILING_PREFIX.to_owned(),
        delimiter: "/".to_owned(),
        count_max: crate::limits::GROUPS_MAX as u64 + 1,
        ..ListBlobs::default()
    };
    let stores = timers.stores();
    let list = |store| timers.broker.blobs().list(store, request.clone());
    let pages = try_join_all(stores.iter().map(list)).await?;
    Ok(pages.into_iter().flat_map(|page| page.prefixes).collect())
}

/// The group and the name in a timer's key.
pub(crate) fn split_key(key: &str) -> (&str, &str) {
    key.split_once('/').unwrap_or_default()
}

/// A schedule with the state of its timer.
pub(crate) struct LoadedSchedule {
    pub(crate) group: String,
    pub(crate) schedule: Schedule,
    pub(crate) progress: Progress,
    pub(crate) due_at: u64,
}

/// Reads the schedule of a timer or of an index entry. Returns `None` if it has been deleted.
pub(crate) async fn load(
    broker: &Broker,
    entry: &Entry,
) -> Result<Option<LoadedSchedule>, RouteError> {
    let (store, blob) = entry;
    let key = blob.key.trim_start_matches(FAILING_PREFIX);
    let mut timer = Some(blob.clone()).filter(|blob| !blob.chunks.is_empty());
    // The second attempt follows a concurrent update.
    for _ in 0..2 {
        if timer.is_none() {
            timer = broker.blobs().get(store, key).await?;
        }
        let Some(blob) = timer.take() else {
            return Ok(None);
        };
        if let Some(schedule) = Schedule::read(broker, store, &blob).await? {
            return Ok(Some(LoadedSchedule {
                group: split_key(key).0.to_owned(),
                schedule,
                progress: Progress::decode(blob.value).unwrap_or_default(),
                due_at: blob.due_at,
            }));
        }
    }
    Err(RouteError::Unavailable)
}

/// Reads schedules in order, and converts each immediately, because its input can be large.
pub(crate) async fn load_all<T: Send>(
    broker: &Broker,
    entries: Vec<Entry>,
    convert: &(dyn Fn(LoadedSchedule) -> Option<T> + Sync),
) -> Result<Vec<T>, RouteError> {
    let results =
        stream::iter(entries)
            .map(|entry| async move {
                Ok::<_, RouteError>(load(broker, &entry).await?.and_then(convert))
            })
            .buffered(CONCURRENT_READS_MAX);
    let results: Vec<_> = results.try_collect().await?;
    Ok(results.into_iter().flatten().collect())
}
