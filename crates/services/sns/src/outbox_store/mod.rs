//! The storage of the SNS outbox, which holds outbound messages for operators to read. The entries are opaque here.
//!
//! Each entry has a summary, which is listed in order of arrival, and a text, which is split into chunks because table
//! items are limited in size. One command writes them atomically under keys derived from the entry's ID, so a retried
//! put stores the entry once. When the outbox is full, the oldest entries are evicted.

use bytes::{Bytes, BytesMut};
use levada_broker::{Before, Broker, InternalTable, InternalWrite, PutResult, RouteError};
use levada_types::boxed;

const TABLE_NAME: &str = "outbox";
/// Maximum number of entries.
const ENTRIES_MAX: u64 = 10_000;
/// Maximum total size of summaries and texts. Every replica of the partition holds them in memory.
const BYTES_MAX: u64 = 32 * 1024 * 1024;
/// A full outbox frees 1/`FREED_DIVISOR` of both limits, so that eviction does not run for every entry.
const FREED_DIVISOR: u64 = 8;
/// The kind under which summaries are listed. The kind of a chunk is its entry's ID.
const LINES: &str = "lines";
/// Minimum number of rows per entry: the listed summary, a copy of it under the entry's ID, and one chunk of text.
const ROWS_MIN: u64 = 3;
/// Maximum size of a chunk.
const PIECE_BYTES_MAX: usize = 256 * 1024;
/// Number of chunks that one request reads.
const PIECES_READ: usize = 4;
/// Maximum number of entries that one command deletes.
const DROPPED_MAX: usize = 100;

/// An entry of the outbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutboxEntry {
    /// The entry's ID.
    pub(crate) id: u64,
    /// The time at which it was added, in milliseconds since the epoch.
    pub(crate) at_ms: u64,
    /// The summary for listings, a few hundred bytes.
    pub(crate) about: Bytes,
    /// The full text.
    pub(crate) text: Bytes,
}

/// An entry in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutboxLine {
    /// The entry's sort key. The next page starts after it.
    pub(crate) cursor: String,
    /// The entry's summary.
    pub(crate) about: Bytes,
}

/// Formats an entry's ID.
pub(crate) fn outbox_id(id: u64) -> String {
    format!("{id:016x}")
}

/// The cursor that precedes every entry added at `at_ms` or later.
pub(crate) fn cursor_at(at_ms: u64) -> String {
    format!("{at_ms:015}")
}

fn piece_name(number: usize) -> String {
    format!("{number:06}")
}

/// The key of a listed summary: the entry's time, ID and number of chunks.
struct LineName {
    at_ms: u64,
    id: String,
    pieces: usize,
}

impl LineName {
    fn written(&self) -> String {
        format!("{}/{}/{}", cursor_at(self.at_ms), self.id, self.pieces)
    }

    fn read(name: &str) -> Option<Self> {
        let mut segments = name.split('/');
        Some(Self {
            at_ms: segments.next()?.parse().ok()?,
            id: segments.next()?.to_owned(),
            pieces: segments.next()?.parse().ok()?,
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
        let texts = entry.text.chunks(PIECE_BYTES_MAX);
        let mut pieces = vec![entry.about.clone()];
        pieces.extend(texts.map(|piece| entry.text.slice_ref(piece)));
        if entry.text.is_empty() {
            pieces.push(Bytes::new());
        }
        let line = LineName {
            at_ms: entry.at_ms,
            id: id.clone(),
            pieces: pieces.len(),
        };
        let (line, names) = (line.written(), (0..pieces.len()).map(piece_name));
        let names: Vec<String> = names.collect();
        let put = |kind, name, value| InternalWrite {
            kind,
            name,
            value: Some(value),
            before: Before::Nothing,
        };
        let mut changes = vec![put(LINES, line.as_str(), entry.about.clone())];
        let pieces = names.iter().zip(pieces);
        changes.extend(pieces.map(|(name, piece)| put(id.as_str(), name.as_str(), piece)));
        match table.write(changes).await? {
            PutResult::Done | PutResult::Changed => Ok(()),
            PutResult::Full => Err(RouteError::Overloaded),
        }
    }

    /// Lists up to `max` summaries after a cursor, oldest first. Only an empty page marks the end.
    #[boxed]
    pub(crate) async fn lines(
        &self,
        after: &str,
        max: usize,
    ) -> Result<Vec<OutboxLine>, RouteError> {
        let Some(table) = InternalTable::open(self.0, TABLE_NAME).await? else {
            return Ok(Vec::new());
        };
        let lines = table.page(LINES, Some(after), max).await?;
        let lines = lines
            .into_iter()
            .map(|(cursor, about)| OutboxLine { cursor, about });
        Ok(lines.collect())
    }

    /// The newest summary.
    #[boxed]
    pub(crate) async fn last(&self) -> Result<Option<OutboxLine>, RouteError> {
        let Some(table) = InternalTable::open(self.0, TABLE_NAME).await? else {
            return Ok(None);
        };
        let last = table.last(LINES).await?;
        Ok(last.map(|(cursor, about)| OutboxLine { cursor, about }))
    }

    /// Reads an entry's summary and text.
    #[boxed]
    pub(crate) async fn get(&self, id: &str) -> Result<Option<(Bytes, Bytes)>, RouteError> {
        // The kind of the listed summaries is not a valid entry ID.
        if id == LINES {
            return Ok(None);
        }
        let Some(table) = InternalTable::open(self.0, TABLE_NAME).await? else {
            return Ok(None);
        };
        let Some(about) = table.get(id, &piece_name(0)).await? else {
            return Ok(None);
        };
        let mut text = BytesMut::new();
        let mut after = piece_name(0);
        loop {
            let pieces = table.page(id, Some(&after), PIECES_READ).await?;
            let Some((last, _)) = pieces.last() else {
                return Ok(Some((about, text.freeze())));
            };
            after.clone_from(last);
            pieces
                .iter()
                .for_each(|(_, piece)| text.extend_from_slice(piece));
        }
    }

    /// Deletes entries older than `before_ms` and, if the outbox is full, also the oldest entries.
    #[boxed]
    pub(crate) async fn evict(&self, before_ms: u64) -> Result<(), RouteError> {
        let Some(table) = InternalTable::open(self.0, TABLE_NAME).await? else {
            return Ok(());
        };
        let mut is_full = Self::holds(&table, ENTRIES_MAX, BYTES_MAX).await?;
        loop {
            let lines = table.page(LINES, None, DROPPED_MAX).await?;
            let is_over = |name: &LineName| is_full || name.at_ms < before_ms;
            let lines = lines.iter().map(|(name, _)| name.as_str());
            let over: Vec<(&str, LineName)> = lines
                .map_while(|line| Some((line, LineName::read(line).filter(is_over)?)))
                .collect();
            if over.is_empty() {
                return Ok(());
            }
            Self::drop_entries(&table, &over).await?;
            if is_full {
                let low_watermark = |max: u64| max - max / FREED_DIVISOR;
                let holds =
                    Self::holds(&table, low_watermark(ENTRIES_MAX), low_watermark(BYTES_MAX));
                is_full = holds.await?;
            }
        }
    }

    /// Whether the outbox has capacity for another entry.
    #[boxed]
    pub(crate) async fn has_capacity(&self) -> Result<bool, RouteError> {
        match InternalTable::open(self.0, TABLE_NAME).await? {
            Some(table) => Ok(!Self::holds(&table, ENTRIES_MAX, BYTES_MAX).await?),
            None => Ok(true),
        }
    }

    /// Whether the table has at least this many entries or bytes.
    async fn holds(
        table: &InternalTable<'_>,
        entries: u64,
        bytes: u64,
    ) -> Result<bool, RouteError> {
        let size = table.size().await?;
        Ok(size.items >= entries * ROWS_MIN || size.bytes >= bytes)
    }

    async fn drop_entries(
        table: &InternalTable<'_>,
        entries: &[(&str, LineName)],
    ) -> Result<(), RouteError> {
        let pieces = entries.iter().map(|(_, name)| name.pieces).max();
        let names: Vec<String> = (0..pieces.unwrap_or(0)).map(piece_name).collect();
        let take = |kind, name| InternalWrite {
            kind,
            name,
            value: None,
            before: Before::Anything,
        };
        let changes = entries.iter().flat_map(|(line, entry)| {
            let pieces = names.iter().take(entry.pieces);
            let pieces = pieces.map(|piece| take(entry.id.as_str(), piece.as_str()));
            std::iter::once(take(LINES, *line)).chain(pieces)
        });
        table.write(changes.collect()).await.map(drop)
    }
}

#[cfg(test)]
mod tests;
