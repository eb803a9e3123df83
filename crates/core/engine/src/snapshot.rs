//! The rows of a snapshot: keys, values, and how they are written and read.
//!
//! A key is one byte of [`Table`] followed by big-endian numbers, so that rows sort numerically. A queue's keys are
//! `Queue, queue id (8), section (1), suffix (8)`. Sections below 0x40 belong to the partition and the log, 0x40-0x7f
//! to `StandardQueue`, 0x80-0xbf to `FifoQueue`, and higher ones to stream queues. A value is a sequence of LEB128
//! varints and length-prefixed bytes, or one protobuf message. A row has at most [`ROW_BYTES`] plus one entry. The rows
//! depend only on the state.
//!
//! A large value is split into continuation rows. Each has the original row's key followed by a 4-byte index, and its
//! value is appended to that row's value on restore.

use bytes::{BufMut, Bytes, BytesMut};
use levada_types::{ResourceId, Timestamp};
use prost::Message;
use thiserror::Error;

use crate::compatibility;
use crate::format::Format;

/// The target size of a snapshot row that packs many small entries. A new row starts once this size is reached.
pub(crate) const ROW_BYTES: usize = 32 * 1024;

/// The row size for data that can fill a node's memory. The checkpoint store's cache can evict only pages of small rows
/// (ADR 3).
const SMALL_ROW_BYTES: usize = 3 * 1024;
/// The length of the key of a queue's row.
const QUEUE_KEY_BYTES: usize = 18;

/// The first byte of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Table {
    /// One row: the format version, the partition ID and the last timestamp.
    Header = 0x01,
    /// The deduplication state of a proposer, keyed by its ID.
    Proposer = 0x02,
    /// The cached outcomes of a proposal, keyed by proposer ID and sequence number.
    Outcome = 0x03,
    /// The time at which a queue was dropped, keyed by queue ID.
    Dropped = 0x04,
    /// The last assigned item number of an outbox, keyed by destination partition.
    Outbox = 0x05,
    /// An outbox item, keyed by destination partition and item number.
    OutboxItem = 0x06,
    /// The highest applied outbox item number, keyed by source partition.
    Inbox = 0x07,
    /// A recently completed table transaction, keyed by its idempotency token.
    Transaction = 0x08,
    /// Objects to delete from tiered storage, keyed by due time, first object ID and shard.
    Deletion = 0x09,
    /// The state of queues, shards and tables, by ID, section and suffix.
    Queue = 0x10,
    /// The state of topics, by ID, section and suffix.
    Topic = 0x11,
    /// Catalog rows. The catalog defines the rest of the key.
    Catalog = 0x20,
}

/// The rows are not a snapshot of this partition that this version can read.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RestoreError {
    /// The header row is missing, or has an unsupported format.
    #[error("the snapshot's format is invalid or is not supported by this version of Levada")]
    Format,
    /// The rows belong to another partition.
    #[error("the snapshot belongs to a different partition ({0})")]
    OtherPartition(u32),
    /// A row's value is invalid for its key.
    #[error("the snapshot contains an invalid record ({0})")]
    Row(&'static str),
    /// A row has fields that this version does not know.
    #[error(
        "the snapshot contains a record ({0}) from a newer version of Levada; upgrade this node to at least the version that the other nodes run"
    )]
    Newer(&'static str),
}

/// Collects the rows of a snapshot.
#[derive(Default)]
pub(crate) struct Rows {
    rows: Vec<(Bytes, Bytes)>,
    has_continuations: bool,
}

impl Rows {
    pub(crate) fn new(format: Format) -> Self {
        Self {
            rows: Vec::new(),
            has_continuations: format.has_continuation_rows(),
        }
    }

    /// Adds one row. The table's byte is prepended to `key`.
    pub(crate) fn put(&mut self, table: Table, key: &[u8], value: impl Into<Bytes>) {
        let mut k = BytesMut::with_capacity(1 + key.len());
        k.put_u8(table as u8);
        k.put_slice(key);
        self.rows.push((k.freeze(), value.into()));
    }

    /// A writer of one queue's rows.
    pub(crate) fn queue(&mut self, queue: ResourceId) -> QueueRows<'_> {
        QueueRows {
            rows: self,
            table: Table::Queue,
            section_offset: 0,
            queue,
        }
    }

    /// A writer of one topic's rows.
    pub(crate) fn topic(&mut self, topic: ResourceId) -> QueueRows<'_> {
        QueueRows {
            rows: self,
            table: Table::Topic,
            section_offset: 0,
            queue: topic,
        }
    }

    /// The rows in order of key.
    pub(crate) fn finish(mut self) -> Vec<(Bytes, Bytes)> {
        self.rows.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        self.rows
    }
}

/// Writes the rows of one queue, shard, table or topic.
pub(crate) struct QueueRows<'a> {
    rows: &'a mut Rows,
    table: Table,
    queue: ResourceId,
    section_offset: u8,
}

impl QueueRows<'_> {
    /// A writer that adds an offset to each section, so that its rows sort after their owner's configuration.
    pub(crate) fn with_section_offset(&mut self, section_offset: u8) -> QueueRows<'_> {
        QueueRows {
            rows: self.rows,
            table: self.table,
            queue: self.queue,
            section_offset,
        }
    }

    /// Adds the row (`section`, `suffix`).
    pub(crate) fn put(&mut self, section: u8, suffix: u64, value: impl Into<Bytes>) {
        self.rows.put(self.table, &self.key(section, suffix), value);
    }

    fn key(&self, section: u8, suffix: u64) -> [u8; QUEUE_KEY_BYTES - 1] {
        let mut key = [0; QUEUE_KEY_BYTES - 1];
        key[..8].copy_from_slice(&self.queue.0.to_be_bytes());
        key[8] = self.section_offset + section;
        key[9..].copy_from_slice(&suffix.to_be_bytes());
        key
    }

    /// Like [`Self::put`], but slices a large value into continuation rows.
    pub(crate) fn put_sliced(&mut self, section: u8, suffix: u64, mut value: Bytes) {
        if self.rows.has_continuations && value.len() > 2 * SMALL_ROW_BYTES {
            self.put_continuations(section, suffix, &value.split_off(SMALL_ROW_BYTES));
        }
        self.put(section, suffix, value);
    }

    fn put_continuations(&mut self, section: u8, suffix: u64, value: &Bytes) {
        for (index, chunk) in (0_u32..).zip(value.chunks(SMALL_ROW_BYTES)) {
            let key = [&self.key(section, suffix)[..], &index.to_be_bytes()].concat();
            self.rows.put(self.table, &key, value.slice_ref(chunk));
        }
    }

    /// Packs length-prefixed byte strings into small rows of `section`. A large entry is sliced into continuation rows
    /// instead of being copied.
    pub(crate) fn put_all_sliced<'e>(
        &mut self,
        section: u8,
        entries: impl IntoIterator<Item = &'e Bytes>,
    ) {
        if !self.rows.has_continuations {
            return self.put_all(section, entries, |writer, entry| writer.bytes(entry));
        }
        let (mut row, mut suffix) = (Writer::default(), 0);
        for entry in entries {
            let is_large = entry.len() > SMALL_ROW_BYTES;
            if is_large {
                row.u64(entry.len() as u64);
                self.put_continuations(section, suffix, entry);
            } else {
                row.bytes(entry);
            }
            if is_large || row.0.len() >= SMALL_ROW_BYTES {
                self.put(section, suffix, Bytes::copy_from_slice(&row.0));
                row.0.clear();
                suffix += 1;
            }
        }
        if !row.0.is_empty() {
            self.put(section, suffix, row.finish());
        }
    }

    /// Packs the entries into rows of `section`, with suffixes from 0. An entry is never split across rows. Adds no row
    /// if there are no entries.
    pub(crate) fn put_all<T>(
        &mut self,
        section: u8,
        entries: impl IntoIterator<Item = T>,
        write: impl FnMut(&mut Writer, T),
    ) {
        self.put_all_in_rows_of(ROW_BYTES, section, entries, write);
    }

    /// Like [`Self::put_all`], but ends a row once it has `row_bytes`.
    pub(crate) fn put_all_in_rows_of<T>(
        &mut self,
        row_bytes: usize,
        section: u8,
        entries: impl IntoIterator<Item = T>,
        mut write: impl FnMut(&mut Writer, T),
    ) {
        let mut row = Writer::default();
        let mut suffix = 0;
        for entry in entries {
            write(&mut row, entry);
            if row.0.len() >= row_bytes {
                // Copies the row to drop the buffer's spare capacity, which would double the snapshot's memory.
                self.put(section, suffix, Bytes::copy_from_slice(&row.0));
                row.0.clear();
                suffix += 1;
            }
        }
        if !row.0.is_empty() {
            self.put(section, suffix, row.finish());
        }
    }
}

/// Appends each continuation row to the row that it continues. The rows must be in the order of their keys.
pub(crate) fn join_continuations(
    rows: impl Iterator<Item = (Bytes, Bytes)>,
) -> impl Iterator<Item = (Bytes, Bytes)> {
    let mut rows = rows.peekable();
    std::iter::from_fn(move || {
        let (key, value) = rows.next()?;
        let is_of_queue = key.len() == QUEUE_KEY_BYTES
            && [Table::Queue as u8, Table::Topic as u8].contains(&key[0]);
        let continues = |(next, _): &(Bytes, Bytes)| {
            is_of_queue && next.len() > key.len() && next.starts_with(&key)
        };
        let Some((_, second)) = rows.next_if(continues) else {
            return Some((key, value));
        };
        let mut slices = vec![value, second];
        while let Some((_, next)) = rows.next_if(continues) {
            slices.push(next);
        }
        Some((key, slices.concat().into()))
    })
}

/// Encodes a row's value.
#[derive(Default)]
pub(crate) struct Writer(Vec<u8>);

impl Writer {
    pub(crate) fn u64(&mut self, n: u64) {
        prost::encoding::encode_varint(n, &mut self.0);
    }

    pub(crate) fn time(&mut self, t: Timestamp) {
        self.u64(t.as_millis());
    }

    pub(crate) fn bytes(&mut self, b: &[u8]) {
        self.u64(b.len() as u64);
        self.0.put_slice(b);
    }

    pub(crate) fn finish(self) -> Bytes {
        self.0.into()
    }
}

/// Decodes a row's value. Every method fails if the value is truncated.
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
    what: &'static str,
}

impl<'a> Reader<'a> {
    /// `what` names the row in errors.
    pub(crate) fn new(value: &'a [u8], what: &'static str) -> Self {
        Self { rest: value, what }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// The number of unread bytes.
    pub(crate) fn remaining(&self) -> usize {
        self.rest.len()
    }

    pub(crate) fn u64(&mut self) -> Result<u64, RestoreError> {
        prost::encoding::decode_varint(&mut self.rest).map_err(|_| RestoreError::Row(self.what))
    }

    pub(crate) fn u32(&mut self) -> Result<u32, RestoreError> {
        u32::try_from(self.u64()?).map_err(|_| RestoreError::Row(self.what))
    }

    pub(crate) fn time(&mut self) -> Result<Timestamp, RestoreError> {
        self.u64().map(Timestamp::from_millis)
    }

    pub(crate) fn bytes(&mut self) -> Result<&'a [u8], RestoreError> {
        let len = usize::try_from(self.u64()?).map_err(|_| RestoreError::Row(self.what))?;
        let (head, rest) = self
            .rest
            .split_at_checked(len)
            .ok_or(RestoreError::Row(self.what))?;
        self.rest = rest;
        Ok(head)
    }

    pub(crate) fn str(&mut self) -> Result<&'a str, RestoreError> {
        std::str::from_utf8(self.bytes()?).map_err(|_| RestoreError::Row(self.what))
    }
}

/// Decodes a row's value as a protobuf message.
pub(crate) fn decode<M: Message + Default>(
    value: &[u8],
    what: &'static str,
) -> Result<M, RestoreError> {
    let message = M::decode(value).map_err(|_| RestoreError::Row(what))?;
    if !compatibility::is_fully_decoded(&message, value.len()) {
        return Err(RestoreError::Newer(what));
    }
    Ok(message)
}

/// The `N` bytes of a key that start at offset `at`.
pub(crate) fn key_field<const N: usize>(
    key: &[u8],
    at: usize,
    what: &'static str,
) -> Result<[u8; N], RestoreError> {
    key.get(at..at + N)
        .and_then(|s| s.try_into().ok())
        .ok_or(RestoreError::Row(what))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn sliced_entries_are_restored_from_small_rows(
            sizes in prop::collection::vec((0..4_usize, 0..3_usize), 0..12),
        ) {
            // Generate entries whose lengths are near multiples of the row size.
            let entries: Vec<Bytes> = sizes
                .into_iter()
                .map(|(rows, extra)| (1..rows * SMALL_ROW_BYTES + extra).map(|n| (n % 251) as u8).collect())
                .collect();
            let mut rows = Rows::new(crate::testing::current_format());
            rows.queue(ResourceId(1)).put_all_sliced(8, &entries);
            for (suffix, entry) in (0..).zip(&entries) {
                let mut writer = Writer::default();
                writer.bytes(entry);
                rows.topic(ResourceId(1)).put_sliced(5, suffix, writer.finish());
            }
            let rows = rows.finish();
            // Seventeen rows must fit into the 128 KiB of a page that sled can evict.
            prop_assert!(rows.iter().all(|(_, value)| value.len() < 7 * 1024));
            let mut restored = Vec::new();
            for (_, value) in join_continuations(rows.into_iter()) {
                let mut reader = Reader::new(&value, "test");
                while !reader.is_empty() {
                    restored.push(value.slice_ref(reader.bytes().unwrap()));
                }
            }
            prop_assert_eq!(restored, [&entries[..], &entries[..]].concat());
        }
    }

    #[test]
    fn continuation_rows_are_written_from_format_7() {
        let row_count = |format| {
            let mut rows = Rows::new(Format::from_number(format).unwrap());
            let large = Bytes::from(vec![0; 100_000]);
            rows.queue(ResourceId(1)).put_all_sliced(8, [&large]);
            rows.queue(ResourceId(1)).put_sliced(5, 0, large);
            rows.finish().len()
        };
        assert_eq!(row_count(6), 2);
        assert!(row_count(7) > 2);
    }
}
