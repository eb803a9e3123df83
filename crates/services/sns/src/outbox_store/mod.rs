//! The outbox: what would leave the broker is kept here for whoever reads it. What an entry says is up to its author.
//!
//! Each entry has a line, which lists show in the order of arrival, and a text, in pieces, as the size of a table's
//! items is limited. One command writes all of them or none, under names that follow from the entry's id: an entry that
//! is put again, as after a lost answer, is there once. The outbox is bounded: the oldest entries make room.

use bytes::{Bytes, BytesMut};
use levada_broker::{Before, Broker, InternalTable, InternalWrite, PutResult, RouteError};
use levada_types::boxed;

const TABLE_NAME: &str = "outbox";
/// Limit of entries that are kept.
const ENTRIES_MAX: u64 = 10_000;
/// Limit of bytes that are kept, lines and texts: each copy of the partition has them in memory.
const BYTES_MAX: u64 = 32 * 1024 * 1024;
/// When the outbox is full, 1/`FREED_DIVISOR` of both limits is freed, so that room is not made for each entry.
const FREED_DIVISOR: u64 = 8;
/// The kind of all lines. The kind of a piece is its entry's id.
const LINES: &str = "lines";
/// Least rows of an entry: its line, a copy of what the line says, and a piece of text.
const ROWS_MIN: u64 = 3;
/// Limit of bytes in a piece.
const PIECE_BYTES_MAX: usize = 256 * 1024;
/// Pieces that are read at one time.
const PIECES_READ: usize = 4;
/// Limit of entries that one command removes.
const DROPPED_MAX: usize = 100;

/// An entry of the outbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutboxEntry {
    /// Its id.
    pub(crate) id: u64,
    /// When it was put there, in milliseconds since the epoch.
    pub(crate) at_ms: u64,
    /// Its summary for lists; some hundred bytes.
    pub(crate) about: Bytes,
    /// Its full text.
    pub(crate) text: Bytes,
}

/// An entry in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutboxLine {
    /// Its place in the order: the next page of a list begins behind it.
    pub(crate) place: String,
    /// The entry's summary.
    pub(crate) about: Bytes,
}

/// An entry's id as text.
pub(crate) fn outbox_id(id: u64) -> String {
    format!("{id:016x}")
}

/// The place before every entry of that time or later.
pub(crate) fn outbox_place(at_ms: u64) -> String {
    format!("{at_ms:015}")
}

fn piece_name(number: usize) -> String {
    format!("{number:06}")
}

/// A line's name: its time and id, and how many pieces its entry has.
struct LineName {
    at_ms: u64,
    id: String,
    pieces: usize,
}

impl LineName {
    fn written(&self) -> String {
        format!("{}/{}/{}", outbox_place(self.at_ms), self.id, self.pieces)
    }

    fn read(name: &str) -> Option<Self> {
        let mut parts = name.split('/');
        Some(Self {
            at_ms: parts.next()?.parse().ok()?,
            id: parts.next()?.to_owned(),
            pieces: parts.next()?.parse().ok()?,
        })
    }
}

/// The internal table that stores the outbox.
pub(crate) struct OutboxStore<'a>(pub(crate) &'a Broker);

impl OutboxStore<'_> {
    /// Adds an entry. One that is there already stays as it is.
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

    /// Up to `max` lines behind a place, in order; empty only if there are none.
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
            .map(|(place, about)| OutboxLine { place, about });
        Ok(lines.collect())
    }

    /// The newest line.
    #[boxed]
    pub(crate) async fn last(&self) -> Result<Option<OutboxLine>, RouteError> {
        let Some(table) = InternalTable::open(self.0, TABLE_NAME).await? else {
            return Ok(None);
        };
        let last = table.last(LINES).await?;
        Ok(last.map(|(place, about)| OutboxLine { place, about }))
    }

    /// An entry's summary and its text.
    #[boxed]
    pub(crate) async fn get(&self, id: &str) -> Result<Option<(Bytes, Bytes)>, RouteError> {
        // The kind of the lines is no entry's id.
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

    /// Removes entries older than `before_ms`, and if the outbox is full the oldest ones besides.
    #[boxed]
    pub(crate) async fn make_room(&self, before_ms: u64) -> Result<(), RouteError> {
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
                let kept = |max: u64| max - max / FREED_DIVISOR;
                let holds = Self::holds(&table, kept(ENTRIES_MAX), kept(BYTES_MAX));
                is_full = holds.await?;
            }
        }
    }

    /// Whether there is room for another entry.
    #[boxed]
    pub(crate) async fn has_room(&self) -> Result<bool, RouteError> {
        match InternalTable::open(self.0, TABLE_NAME).await? {
            Some(table) => Ok(!Self::holds(&table, ENTRIES_MAX, BYTES_MAX).await?),
            None => Ok(true),
        }
    }

    /// Whether it holds at least so many entries or bytes.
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
