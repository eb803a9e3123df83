//! The blobs of a table: an ordered map whose metadata is in memory and whose data is in the blocks of a log.
//!
//! Invariants: every live position of the log is a chunk of exactly one blob, so removing a blob releases its data and nothing
//! else. Blobs never expire. A version is never assigned twice.
//!
//! A blob with a due time is a timer (ADR 81). The engine only indexes it; a worker lists the blobs that are due.

mod index;
mod positions;

use bytes::Bytes;
use levada_types::{ResourceId, Timestamp};

use self::index::{Entry, Index};
use self::positions::PositionSet;
use crate::effects::Effects;
use crate::log::Log;
use crate::proto::{Blob, BlobChunk, BlobCondition, BlobPage, BlobWrite, ListBlobs, Record};
use crate::size::{Measure, StateSize};
use crate::snapshot::{Reader, RestoreError, Rows, decode, list, single};

/// The key prefix of blobs that were replaced or deleted, and are retained for their current readers.
pub const RETIRED_PREFIX: &str = "~";

/// A chunk of at least this size gets its own block. In a shared block, a small live blob would prevent the large
/// chunk's disk space from being freed.
const DEDICATED_BLOCK_BYTES_MIN: usize = 64 * 1024;
/// The estimated memory of a blob without its key, value and chunks.
const BLOB_OVERHEAD_BYTES: usize = 128;
/// The estimated memory of a chunk and of its block's index entry.
const CHUNK_OVERHEAD_BYTES: usize = 64;
/// A list response is truncated once it reaches this size.
const LIST_BYTES_MAX: usize = 2 * 1024 * 1024;

/// The section tags in the keys of a blob store's snapshot rows. These rows sort after the table's own rows.
pub(crate) const SECTION_VERSION: u8 = 0x10;
const SECTION_BLOBS: u8 = 0x11;
/// Added to the section tags of the chunk log's snapshot rows, so that they do not collide with the table's tags.
const SECTION_LOG: u8 = 0x20;

/// The key under which a replaced or deleted blob is retained for its current readers. `None` for a blob of at most one
/// chunk, which is read atomically.
pub fn retired_key(chunks: &[BlobChunk]) -> Option<String> {
    match chunks {
        [first, _, ..] => Some(format!("{RETIRED_PREFIX}{}", first.position)),
        _ => None,
    }
}

pub(crate) struct Blobs {
    pub(crate) log: Log,
    index: Index,
    /// The log positions of all chunks. Tracked here because the log stores only a live count per block.
    live: PositionSet,
    pub(crate) last_version: u64,
    /// The estimated memory of `index`.
    pub(crate) metadata_bytes: u64,
    /// The total data size of the blobs, excluding deleted or replaced blobs that are retained for readers.
    pub(crate) data_bytes: u64,
}

impl Blobs {
    pub(crate) fn new(table: ResourceId) -> Self {
        Self {
            log: Log::with_expiry_interval(table, u64::MAX),
            index: Index::default(),
            live: PositionSet::default(),
            last_version: 0,
            metadata_bytes: 0,
            data_bytes: 0,
        }
    }

    /// The blobs with a prefix, starting at the key `from`.
    fn range<'a>(
        &'a self,
        prefix: &'a str,
        from: &str,
    ) -> impl Iterator<Item = Entry<'a>> + use<'a> {
        self.index
            .iter_from(from.max(prefix))
            .take_while(move |entry| entry.key.starts_with(prefix))
    }

    /// Whether a blob has a chunk at this position.
    pub(crate) fn is_live(&self, position: u64) -> bool {
        self.live.contains(position)
    }

    pub(crate) fn satisfies(&self, condition: &BlobCondition) -> bool {
        let first = self.range(&condition.key, "").next();
        let found = first.filter(|entry| condition.is_prefix || entry.key == condition.key);
        let version = found.map_or(0, |entry| entry.metadata().version);
        (condition.version_min..=condition.version_max).contains(&version)
    }

    pub(crate) fn write(&mut self, write: BlobWrite, at: Timestamp, effects: &mut Effects) {
        let Some(value) = write.value else {
            let keys = if write.is_prefix {
                self.range(&write.key, "")
                    .map(|entry| entry.key.to_owned())
                    .collect()
            } else {
                vec![write.key]
            };
            for key in keys {
                self.delete(&key, write.retire, at, effects);
            }
            return;
        };
        let sources = write.sources.iter().filter_map(|key| self.remove(key));
        let mut chunks: Vec<_> = sources.flat_map(|blob| blob.chunks).collect();
        self.delete(&write.key, write.retire, at, effects);
        if !write.data.is_empty() {
            chunks.push(self.append(write.data, at, effects));
        }
        self.create(
            &write.key,
            Blob {
                value,
                chunks,
                due_at: write.due_at,
                ..Blob::default()
            },
            at,
        );
    }

    fn append(&mut self, payload: Bytes, at: Timestamp, effects: &mut Effects) -> BlobChunk {
        let length = payload.len() as u64;
        let has_own_block = payload.len() >= DEDICATED_BLOCK_BYTES_MIN;
        if has_own_block {
            self.log.seal(effects);
        }
        let record = Record {
            payload,
            ..Record::default()
        };
        let position = self.log.append(record, at, effects);
        if has_own_block {
            self.log.seal(effects);
        }
        self.live.insert(position);
        BlobChunk { position, length }
    }

    fn delete(&mut self, key: &str, retire: bool, at: Timestamp, effects: &mut Effects) {
        let Some(blob) = self.remove(key) else {
            return;
        };
        match retired_key(&blob.chunks) {
            Some(retired) if retire && retired != key && !self.index.contains(&retired) => {
                self.create(
                    &retired,
                    Blob {
                        chunks: blob.chunks,
                        ..Blob::default()
                    },
                    at,
                );
            }
            _ => {
                for chunk in blob.chunks {
                    self.live.remove(chunk.position);
                    self.log.mark_dead(chunk.position, effects);
                }
            }
        }
    }

    fn create(&mut self, key: &str, blob: Blob, at: Timestamp) {
        self.last_version = self.last_version.saturating_add(1);
        self.insert(
            key,
            &Blob {
                version: self.last_version,
                modified_at: at.as_millis(),
                ..blob
            },
        );
    }

    fn insert(&mut self, key: &str, blob: &Blob) {
        self.metadata_bytes += metadata_bytes(key, blob);
        self.data_bytes += data_bytes(key, blob);
        self.index.insert(key, blob);
    }

    fn remove(&mut self, key: &str) -> Option<Blob> {
        let blob = self.index.remove(key)?;
        self.metadata_bytes -= metadata_bytes(key, &blob);
        self.data_bytes -= data_bytes(key, &blob);
        Some(blob)
    }

    fn list_due(&self, request: &ListBlobs) -> BlobPage {
        let due_timers = self
            .index
            .due_timers(request.due_by, request.count_max as usize);
        BlobPage {
            blobs: due_timers.into_iter().map(Entry::blob).collect(),
            ..BlobPage::default()
        }
    }

    pub(crate) fn list(&self, request: &ListBlobs) -> BlobPage {
        if request.due_by != 0 {
            return self.list_due(request);
        }
        let (prefix, delimiter) = (&*request.prefix, &*request.delimiter);
        let (mut page, mut bytes) = (BlobPage::default(), 0);
        let mut entries = self.range(prefix, &request.from);
        let mut next = entries.next();
        while let Some(entry @ Entry { key, encoded }) = next {
            let end = key[prefix.len()..]
                .find(delimiter)
                .filter(|_| !delimiter.is_empty());
            let group = end.map(|end| &key[..prefix.len() + end + delimiter.len()]);
            next = match group {
                Some(group) => {
                    entries = self.range(prefix, &format!("{group}{}", char::MAX));
                    entries.find(|other| !other.key.starts_with(group))
                }
                None => entries.next(),
            };
            if group.is_some_and(|group| *group < *request.from) {
                continue;
            }
            if (page.blobs.len() + page.prefixes.len()) as u64 >= request.count_max
                || bytes >= LIST_BYTES_MAX
            {
                page.is_truncated = true;
                break;
            }
            bytes += key.len();
            if let Some(group) = group {
                page.prefixes.push(group.to_owned());
            } else {
                bytes += encoded.len();
                page.blobs.push(entry.blob());
            }
        }
        page
    }

    /// Removes an unreadable block and every blob that has a chunk in it. Returns the number of those blobs.
    pub(crate) fn discard_block(&mut self, first: u64) -> u64 {
        let Some((positions, _)) = self.log.discard_block(first) else {
            return 0;
        };
        self.discard_damaged_blobs(|position| positions.contains(&position))
    }

    /// Handles a block that was compacted after this state was captured: removes each blob that has a chunk in the
    /// block but not in `present`. Returns the number of removed blobs.
    pub(crate) fn adopt_compacted_block(&mut self, first: u64, present: &[u64]) -> u64 {
        let Some(positions) = self.log.block_range(first) else {
            return 0;
        };
        let is_absent = |position: u64| present.binary_search(&position).is_err();
        if !positions
            .clone()
            .any(|position| self.is_live(position) && is_absent(position))
        {
            return 0;
        }
        self.discard_damaged_blobs(|position| positions.contains(&position) && is_absent(position))
    }

    /// Removes every blob that has lost a chunk, and returns their number.
    fn discard_damaged_blobs(&mut self, is_lost: impl Fn(u64) -> bool) -> u64 {
        let damaged = self.index.iter_from("").filter(|entry| {
            entry
                .metadata()
                .chunks
                .iter()
                .any(|chunk| is_lost(chunk.position))
        });
        let keys: Vec<_> = damaged.map(|entry| entry.key.to_owned()).collect();
        for key in &keys {
            self.delete(key, false, Timestamp::ZERO, &mut Effects::default());
        }
        keys.len() as u64
    }

    /// Writes the snapshot rows. A table that never had a blob gets none, so its snapshot matches those of earlier
    /// formats.
    pub(crate) fn encode(&self, rows: &mut Rows) {
        if self.last_version == 0 {
            return;
        }
        rows.write(single(SECTION_VERSION), |w| w.u64(self.last_version));
        rows.within(list(SECTION_BLOBS), |rows| self.index.encode(rows));
        self.log.encode(rows, SECTION_LOG);
    }

    /// Loads one snapshot row that [`Self::encode`] wrote.
    pub(crate) fn load(
        &mut self,
        section: u8,
        suffix: u64,
        value: &Bytes,
    ) -> Result<(), RestoreError> {
        let mut reader = Reader::new(value, "blob");
        match section {
            SECTION_VERSION => self.last_version = reader.u64()?,
            SECTION_BLOBS => self.load_index_row(value)?,
            _ => self
                .log
                .load(section.saturating_sub(SECTION_LOG), suffix, value)?,
        }
        Ok(())
    }

    fn load_index_row(&mut self, row: &[u8]) -> Result<(), RestoreError> {
        let mut reader = Reader::new(row, "blob");
        let mut previous = self.index.last_key();
        while !reader.is_empty() {
            let key = reader.str()?;
            let blob: Blob = decode(reader.bytes()?, "blob")?;
            let is_invalid = |chunk: &BlobChunk| chunk.length > u64::from(u32::MAX);
            if previous >= Some(key) || blob.chunks.iter().any(is_invalid) {
                return Err(RestoreError::Row("blob"));
            }
            previous = Some(key);
            for chunk in &blob.chunks {
                self.live.insert(chunk.position);
            }
            self.metadata_bytes += metadata_bytes(key, &blob);
            self.data_bytes += data_bytes(key, &blob);
        }
        self.index.append(row);
        Ok(())
    }
}

fn metadata_bytes(key: &str, blob: &Blob) -> u64 {
    (BLOB_OVERHEAD_BYTES + key.len() + blob.value.len() + blob.chunks.len() * CHUNK_OVERHEAD_BYTES)
        as u64
}

fn data_bytes(key: &str, blob: &Blob) -> u64 {
    if key.starts_with(RETIRED_PREFIX) {
        0
    } else {
        blob.size()
    }
}

impl Blob {
    /// The length of the blob's data.
    pub fn size(&self) -> u64 {
        self.chunks.iter().map(|chunk| chunk.length).sum()
    }
}

impl BlobCondition {
    /// Requires the blob to have this version. Version 0 requires that it does not exist.
    pub fn version(key: impl Into<String>, version: u64) -> Self {
        Self {
            key: key.into(),
            is_prefix: false,
            version_min: version,
            version_max: version,
        }
    }

    /// Requires the blob to exist.
    pub fn exists(key: impl Into<String>) -> Self {
        Self {
            version_max: u64::MAX,
            ..Self::version(key, 1)
        }
    }

    /// Requires that no key starts with the prefix.
    pub fn none_with_prefix(prefix: impl Into<String>) -> Self {
        Self {
            is_prefix: true,
            ..Self::version(prefix, 0)
        }
    }
}

impl BlobWrite {
    /// Creates or replaces a blob, without data.
    pub fn put(key: impl Into<String>, value: impl Into<Bytes>) -> Self {
        Self {
            value: Some(value.into()),
            ..Self::delete(key)
        }
    }

    /// Appends a chunk to a blob that has no value, and creates the blob if necessary.
    pub fn append(key: &str, data: Bytes) -> Self {
        Self {
            sources: vec![key.to_owned()],
            data,
            ..Self::put(key, Bytes::new())
        }
    }

    /// Deletes a blob, if it exists.
    pub fn delete(key: impl Into<String>) -> Self {
        Self {
            key: key.into(),
            ..Self::default()
        }
    }

    /// Deletes all blobs with a prefix.
    pub fn delete_prefix(prefix: impl Into<String>) -> Self {
        Self {
            is_prefix: true,
            ..Self::delete(prefix)
        }
    }
}

impl Measure for Blobs {
    fn size(&self) -> StateSize {
        let Self {
            last_version: _,
            metadata_bytes: _,
            data_bytes: _,
            log,
            index,
            live,
        } = self;
        log.size() + index.size() + live.size()
    }
}

#[cfg(test)]
mod tests;
