//! The storage of the SNS outbox, which holds outbound messages for operators to read. The entries are opaque here.
//!
//! Each entry has a summary, which is listed in order of arrival, and a text, which is split into chunks because table
//! items are limited in size. One command writes them atomically under keys derived from the entry's ID, so a retried
//! put stores the entry once. When the outbox is full, the oldest entries are evicted.

use bytes::{Bytes, BytesMut};
use levada_broker::{Broker, InternalTable, InternalWrite, Precondition, PutResult, RouteError};
use levada_types::boxed;

const TABLE_NAME: &str = "outbox";
/// Maximum number of entries.
const ENTRIES_MAX: u64 = 10_000;
/// Maximum total size of summaries and texts. Every replica of the partition holds them in memory.
const BYTES_MAX: u64 = 32 * 1024 * 1024;
/// A full outbox frees 1/`EVICTION_DIVISOR` of both limits, so that eviction does not run for every entry.
const EVICTION_DIVISOR: u64 = 8;
/// The shared store kind (key prefix) under which summaries are listed. Text chunks use their entry's ID as the kind.
const SUMMARIES_KIND: &str = "lines";
/// Minimum number of rows per entry: the listed summary, a copy of it under the entry's ID, and one chunk of text.
const ROWS_PER_ENTRY_MIN: u64 = 3;
/// Maximum size of a chunk.
const CHUNK_BYTES_MAX: usize = 256 * 1024;
/// Number of chunks that one request reads.
const CHUNKS_PER_READ: usize = 4;
/// Maximum number of entries that one command deletes.
const DELETE_BATCH_MAX: usize = 100;

/// An entry of the outbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutboxEntry {
    /// The entry's ID.
    pub(crate) id: u64,
    /// The time at which it was added, in milliseconds since the epoch.
    pub(crate) at_ms: u64,
    /// The summary for listings, a few hundred bytes.
    pub(crate) summary: Bytes,
    /// The full text.
    pub(crate) text: Bytes,
}

/// An entry in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutboxSummary {
    /// The entry's sort key. The next page starts after it.
    pub(crate) cursor: String,
    /// The entry's summary.
    pub(crate) summary: Bytes,
}

/// Formats an entry's ID.
pub(crate) fn outbox_id(id: u64) -> String {
    format!("{id:016x}")
}

/// The cursor that precedes every entry added at `at_ms` or later.
pub(crate) fn cursor_at(at_ms: u64) -> String {
    format!("{at_ms:015}")
}

fn chunk_name(number: usize) -> String {
    format!("{number:06}")
}

/// The key of a listed summary: the entry's time, ID and number of chunks.
struct SummaryKey {
    at_ms: u64,
    id: String,
    chunks: usize,
}

impl SummaryKey {
    fn encode(&self) -> String {
        format!("{}/{}/{}", cursor_at(self.at_ms), self.id, self.chunks)
    }

    fn parse(name: &str) -> Option<Self> {
        let mut segments = name.split('/');
        Some(Self {
            at_ms: segments.next()?.parse().ok()?,
            id: segments.next()?.to_owned(),
            chunks: segments.next()?.parse().ok()?,
        })
    }
}

/// The internal table that stores the outbox.
pub(crate) struct OutboxStore<'a>(pub(crate) &'a Broker);

impl OutboxStore<'_> {
    /// Adds an entry. An existing entry with the same ID is left unchanged.
    #[boxed]
    pub(crate) async fn put(&self, entry: &OutboxEntry) -> Result<(), RouteError> {
        let table = InternalTable::open_or_create(self.0, TABLE_NAME).await?;
        let id = outbox_id(entry.id);
        let texts = entry.text.chunks(CHUNK_BYTES_MAX);
        let mut chunks = vec![entry.summary.clone()];
        chunks.extend(texts.map(|chunk| entry.text.slice_ref(chunk)));
        if entry.text.is_empty() {
            chunks.push(Bytes::new());
        }
        let line = SummaryKey {
            at_ms: entry.at_ms,
            id: id.clone(),
            chunks: chunks.len(),
        };
        let (line, names) = (line.encode(), (0..chunks.len()).map(chunk_name));
        let names: Vec<String> = names.collect();
        let put = |kind, name, value| InternalWrite {
            kind,
            name,
            value: Some(value),
            precondition: Precondition::Absent,
        };
        let mut changes = vec![put(SUMMARIES_KIND, line.as_str(), entry.summary.clone())];
        let chunks = names.iter().zip(chunks);
        changes.extend(chunks.map(|(name, chunk)| put(id.as_str(), name.as_str(), chunk)));
        match table.write(changes).await? {
            PutResult::Done | PutResult::Changed => Ok(()),
            PutResult::Full => Err(RouteError::Overloaded),
        }
    }

    /// Lists up to `max` summaries after a cursor, oldest first. Only an empty page marks the end.
    #[boxed]
    pub(crate) async fn summaries(
        &self,
        after: &str,
        max: usize,
    ) -> Result<Vec<OutboxSummary>, RouteError> {
        let Some(table) = InternalTable::open(self.0, TABLE_NAME).await? else {
            return Ok(Vec::new());
        };
        let lines = table.page(SUMMARIES_KIND, Some(after), max).await?;
        let lines = lines
            .into_iter()
            .map(|(cursor, summary)| OutboxSummary { cursor, summary });
        Ok(lines.collect())
    }

    /// The newest summary.
    #[boxed]
    pub(crate) async fn last(&self) -> Result<Option<OutboxSummary>, RouteError> {
        let Some(table) = InternalTable::open(self.0, TABLE_NAME).await? else {
            return Ok(None);
        };
        let last = table.last(SUMMARIES_KIND).await?;
        Ok(last.map(|(cursor, summary)| OutboxSummary { cursor, summary }))
    }

    /// Reads an entry's summary and text.
    #[boxed]
    pub(crate) async fn get(&self, id: &str) -> Result<Option<(Bytes, Bytes)>, RouteError> {
        // Reject `SUMMARIES_KIND` as an ID, because it would address the summary list instead of an entry.
        if id == SUMMARIES_KIND {
            return Ok(None);
        }
        let Some(table) = InternalTable::open(self.0, TABLE_NAME).await? else {
            return Ok(None);
        };
        let Some(summary) = table.get(id, &chunk_name(0)).await? else {
            return Ok(None);
        };
        let mut text = BytesMut::new();
        let mut after = chunk_name(0);
        loop {
            let chunks = table.page(id, Some(&after), CHUNKS_PER_READ).await?;
            let Some((last, _)) = chunks.last() else {
                return Ok(Some((summary, text.freeze())));
            };
            after.clone_from(last);
            chunks
                .iter()
                .for_each(|(_, chunk)| text.extend_from_slice(chunk));
        }
    }

    /// Deletes entries older than `before_ms` and, if the outbox is full, also the oldest entries.
    #[boxed]
    pub(crate) async fn evict(&self, before_ms: u64) -> Result<(), RouteError> {
        let Some(table) = InternalTable::open(self.0, TABLE_NAME).await? else {
            return Ok(());
        };
        let mut is_full = Self::has_at_least(&table, ENTRIES_MAX, BYTES_MAX).await?;
        loop {
            let lines = table.page(SUMMARIES_KIND, None, DELETE_BATCH_MAX).await?;
            let should_evict = |name: &SummaryKey| is_full || name.at_ms < before_ms;
            let lines = lines.iter().map(|(name, _)| name.as_str());
            let evicted: Vec<(&str, SummaryKey)> = lines
                .map_while(|line| Some((line, SummaryKey::parse(line).filter(should_evict)?)))
                .collect();
            if evicted.is_empty() {
                return Ok(());
            }
            Self::drop_entries(&table, &evicted).await?;
            if is_full {
                let low_watermark = |max: u64| max - max / EVICTION_DIVISOR;
                let is_above = Self::has_at_least(
                    &table,
                    low_watermark(ENTRIES_MAX),
                    low_watermark(BYTES_MAX),
                );
                is_full = is_above.await?;
            }
        }
    }

    /// Whether the outbox has capacity for another entry.
    #[boxed]
    pub(crate) async fn has_capacity(&self) -> Result<bool, RouteError> {
        match InternalTable::open(self.0, TABLE_NAME).await? {
            Some(table) => Ok(!Self::has_at_least(&table, ENTRIES_MAX, BYTES_MAX).await?),
            None => Ok(true),
        }
    }

    /// Whether the table has at least this many entries or bytes.
    async fn has_at_least(
        table: &InternalTable<'_>,
        entries: u64,
        bytes: u64,
    ) -> Result<bool, RouteError> {
        let size = table.size().await?;
        Ok(size.items >= entries * ROWS_PER_ENTRY_MIN || size.bytes >= bytes)
    }

    async fn drop_entries(
        table: &InternalTable<'_>,
        entries: &[(&str, SummaryKey)],
    ) -> Result<(), RouteError> {
        let chunks = entries.iter().map(|(_, name)| name.chunks).max();
        let names: Vec<String> = (0..chunks.unwrap_or(0)).map(chunk_name).collect();
        let delete = |kind, name| InternalWrite {
            kind,
            name,
            value: None,
            precondition: Precondition::Any,
        };
        let changes = entries.iter().flat_map(|(line, entry)| {
            let chunks = names.iter().take(entry.chunks);
            let chunks = chunks.map(|chunk| delete(entry.id.as_str(), chunk.as_str()));
            std::iter::once(delete(SUMMARIES_KIND, *line)).chain(chunks)
        });
        table.write(changes.collect()).await.map(drop)
    }
}

#[cfg(test)]
mod tests;
