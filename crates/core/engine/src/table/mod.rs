//! A table: an ordered map of items, and for each index another ordered map, which is derived from the items.
//!
//! A write is first evaluated without side effects and then applied, so that a set of writes is atomic. The partition
//! calls both steps; see `partition/tables.rs`.
//!
//! Invariants: a row's size matches its item; an index has an entry for exactly the items that have all its key
//! attributes.

mod condition;
mod feed;
mod index;
mod key;
mod path;
mod read;
mod rows;
mod transactions;
mod update;

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_types::attribute::{decode_item, encode_item, item_size};
use levada_types::limits::{HASH_KEY_BYTES_MAX, ITEM_BYTES_MAX, RANGE_KEY_BYTES_MAX};
use levada_types::{Item, ResourceId};

use crate::blobs::Blobs;
use crate::proto::{
    IndexConfig, ItemWrite, KeySchema, Returned, TableConfig, WriteResult, WriteStatus, item_write,
};
use crate::size::{Measure, SHARED_BYTES, StateSize, allocation};
use crate::snapshot::TrackedMap;
use condition::Condition;
pub(crate) use feed::FEED_RETENTION_HOURS;
use index::IndexEntries;
use key::Key;

pub(crate) use rows::{SECTION_TABLE, SECTION_TABLE_ROWS};
pub(crate) use transactions::{TokenStatus, Transactions};

/// The number of rows from which the memory of a new index is estimated.
const INDEX_SAMPLE_ROWS: usize = 512;

/// The state of one table.
pub(crate) struct Table {
    pub(crate) config: TableConfig,
    /// Empty unless the table is a blob store.
    pub(crate) blobs: Blobs,
    rows: TrackedMap<Key, Row>,
    /// The memory that the keys and values of `rows` own.
    row_bytes: u64,
    /// In the order of the configuration.
    indexes: Vec<IndexEntries>,
    /// The total size of the items, as DynamoDB counts it.
    bytes: u64,
    /// The writes since this replica loaded the table. It differs between replicas, so no command may depend on it.
    pub(crate) local_writes: u64,
}

#[derive(Clone)]
struct Row {
    /// The encoded item.
    item: Bytes,
    /// The item's size, as DynamoDB counts it.
    size: u32,
}

impl Row {
    fn new(item: &Item) -> Self {
        Self {
            // The copy has no spare capacity.
            item: Bytes::copy_from_slice(&encode_item(item)),
            size: u32::try_from(item_size(item)).unwrap_or(u32::MAX),
        }
    }

    /// Decodes the item. This cannot fail, because `new` encoded it.
    fn read(&self) -> Item {
        decode_item(&self.item).unwrap_or_default()
    }
}

/// An evaluated write that is not yet applied. Items stay encoded, because a transaction holds up to a hundred changes.
pub(crate) struct Change {
    key: Vec<u8>,
    before: Option<Row>,
    /// The row after the write; `None` if it is deleted or does not exist.
    after: Option<Row>,
    is_condition_check: bool,
    returned: Bytes,
}

impl Change {
    /// The row's key.
    pub(crate) fn row_key(&self) -> &[u8] {
        &self.key
    }

    /// The change in the table's size, in bytes.
    pub(crate) fn growth(&self) -> i64 {
        if self.is_condition_check {
            return 0;
        }
        let size = |row: &Option<Row>| row.as_ref().map_or(0, |row| i64::from(row.size));
        size(&self.after) - size(&self.before)
    }

    /// The result of this write, including the requested return values.
    pub(crate) fn result(&self) -> WriteResult {
        let size = |row: &Option<Row>| row.as_ref().map_or(0, |row| u64::from(row.size));
        WriteResult {
            status: WriteStatus::Done as i32,
            detail: String::new(),
            item: self.returned.clone(),
            item_bytes: size(&self.after).max(size(&self.before)),
        }
    }
}

/// The result of a rejected write.
type WriteError = WriteResult;

fn write_error(status: WriteStatus, detail: &str) -> WriteError {
    WriteResult {
        status: status as i32,
        detail: detail.to_owned(),
        ..WriteResult::default()
    }
}

impl From<WriteStatus> for WriteError {
    fn from(status: WriteStatus) -> Self {
        write_error(status, "")
    }
}

impl Table {
    pub(crate) fn new(config: TableConfig) -> Self {
        let mut table = Self {
            config: TableConfig {
                version: 0,
                indexes: Vec::new(),
                ..config.clone()
            },
            blobs: Blobs::new(ResourceId(config.table)),
            rows: TrackedMap::default(),
            row_bytes: 0,
            indexes: Vec::new(),
            bytes: 0,
            local_writes: 0,
        };
        table.apply_config(config);
        table
    }

    /// Applies a newer configuration, and backfills new indexes. The key schema never changes.
    pub(crate) fn configure(&mut self, config: TableConfig) {
        if config.version > self.config.version {
            self.apply_config(config);
        }
    }

    fn apply_config(&mut self, config: TableConfig) {
        let mut old_indexes: BTreeMap<String, (IndexConfig, IndexEntries)> = BTreeMap::new();
        let before = std::mem::take(&mut self.config.indexes);
        for (config, entries) in before.into_iter().zip(std::mem::take(&mut self.indexes)) {
            old_indexes.insert(config.name.clone(), (config, entries));
        }
        for index in &config.indexes {
            let entries = match old_indexes.remove(&index.name) {
                Some((before, entries)) if before.key == index.key => entries,
                _ => build_index(index, self.rows.iter()),
            };
            self.indexes.push(entries);
        }
        self.config = TableConfig {
            key: self.config.key.take(),
            ..config
        };
    }

    /// Estimates the memory of a new index from rows that are spread evenly over the table.
    pub(crate) fn index_memory(&self, index: &IndexConfig) -> u64 {
        let step = self.rows.len().div_ceil(INDEX_SAMPLE_ROWS).max(1);
        let sample = build_index(index, self.rows.iter().step_by(step));
        sample.size().memory * step as u64
    }

    fn schema(&self) -> KeySchema {
        self.config.key.clone().unwrap_or_default()
    }

    /// The total size of the items, as DynamoDB counts it.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The hash key and the size of each item.
    pub(crate) fn item_sizes(&self) -> impl Iterator<Item = (&[u8], u64)> {
        self.rows
            .iter()
            .filter_map(|(key, row)| Some((key::hash_key(key)?, u64::from(row.size))))
    }

    /// The number of items in the table.
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Evaluates a write against the row's current state.
    pub(crate) fn evaluate(&self, write: &ItemWrite) -> Result<Change, WriteError> {
        let malformed = |_| WriteError::from(WriteStatus::Malformed);
        let key = decode_item(&write.key).map_err(|_| malformed(()))?;
        let row_key = key::encode_key(&self.schema(), &key).ok_or(malformed(()))?;
        let stored = self.rows.get(&*row_key);
        let before = stored.map(Row::read);
        let empty = Item::new();
        let seen = before.as_ref().unwrap_or(&empty);
        let condition = Condition::read(&write.condition).map_err(|_| malformed(()))?;
        if !condition.holds(seen) {
            let item = stored.filter(|_| write.item_on_failure);
            return Err(WriteResult {
                item: item.map(|row| row.item.clone()).unwrap_or_default(),
                ..WriteError::from(WriteStatus::ConditionFailed)
            });
        }
        let after = match write.action.as_ref().ok_or(malformed(()))? {
            item_write::Action::Check(_) => before.clone(),
            item_write::Action::Delete(_) => None,
            item_write::Action::Put(item) => Some(decode_item(item).map_err(|_| malformed(()))?),
            item_write::Action::Update(update) => {
                let from = before.as_ref().unwrap_or(&key);
                let after = update::apply(update, from)?;
                (before.is_some() || !update::only_removes(update)).then_some(after)
            }
        };
        if let Some(after) = &after {
            self.validate_item(&row_key, after)?;
        }
        let is_condition_check = matches!(write.action, Some(item_write::Action::Check(_)));
        let returned = returned(write, before.as_ref(), after.as_ref());
        Ok(Change {
            key: row_key,
            before: stored.cloned(),
            after: after.as_ref().map(Row::new),
            is_condition_check,
            returned: returned.as_ref().map(encode_item).unwrap_or_default(),
        })
    }

    /// Checks that an item has the key `row_key`, and is within the limits on size, nesting and index keys.
    fn validate_item(&self, row_key: &[u8], item: &Item) -> Result<(), WriteError> {
        if key::encode_key(&self.schema(), item).as_deref() != Some(row_key) {
            return Err(WriteStatus::KeyChanged.into());
        }
        if item_size(item) > ITEM_BYTES_MAX {
            return Err(WriteStatus::ItemTooLarge.into());
        }
        if let Some((name, _)) = item
            .iter()
            .find(|(_, value)| !value.is_within_nesting_limit())
        {
            return Err(write_error(WriteStatus::TooDeep, name));
        }
        for index in &self.config.indexes {
            let Some(schema) = &index.key else { continue };
            let limits = [HASH_KEY_BYTES_MAX, RANGE_KEY_BYTES_MAX];
            for (attribute, bytes_max) in key::key_attributes(schema).zip(limits) {
                let Some(value) = item.get(&attribute.name) else {
                    continue;
                };
                let bytes = key::attribute_bytes(attribute, value).ok_or_else(|| {
                    write_error(
                        WriteStatus::IndexKeyType,
                        &index_error_detail(index, &attribute.name),
                    )
                })?;
                if bytes.is_empty() {
                    let detail = index_error_detail(index, &attribute.name);
                    return Err(write_error(WriteStatus::IndexKeyEmpty, &detail));
                }
                if bytes.len() > bytes_max {
                    let detail = index_error_detail(index, &attribute.name);
                    return Err(write_error(WriteStatus::IndexKeyTooLarge, &detail));
                }
            }
        }
        Ok(())
    }

    /// Applies a change. The row must be as it was when the change was evaluated.
    pub(crate) fn apply(&mut self, change: Change) {
        if change.is_condition_check {
            return;
        }
        self.local_writes += 1;
        let has_indexes = !self.indexes.is_empty();
        let indexed = |row: &Option<Row>| row.as_ref().filter(|_| has_indexes).map(Row::read);
        if let Some(before) = &indexed(&change.before) {
            for (index, entries) in self.config.indexes.iter().zip(&mut self.indexes) {
                entries.remove(index, before, &change.key);
            }
        }
        if let Some(after) = &indexed(&change.after) {
            self.add_to_indexes(after, &change.key);
        }
        self.replace_row(&change.key, change.after);
    }

    fn add_to_indexes(&mut self, item: &Item, row_key: &[u8]) {
        for (index, entries) in self.config.indexes.iter().zip(&mut self.indexes) {
            entries.insert(index, item, row_key);
        }
    }

    /// Sets or removes a row, and returns whether there was one.
    fn replace_row(&mut self, key: &[u8], row: Option<Row>) -> bool {
        let memory = |row: &Row| allocation(key.len()) + allocation(row.item.len()) + SHARED_BYTES;
        let replaced = match row {
            Some(row) => {
                self.bytes += u64::from(row.size);
                self.row_bytes += memory(&row);
                self.rows.insert(key.into(), row)
            }
            None => self.rows.remove(key),
        };
        if let Some(replaced) = &replaced {
            self.bytes -= u64::from(replaced.size);
            self.row_bytes -= memory(replaced);
        }
        replaced.is_some()
    }
}

impl Measure for Table {
    fn size(&self) -> StateSize {
        let Self {
            config: _,
            bytes: _,
            local_writes: _,
            blobs,
            rows,
            row_bytes,
            indexes,
        } = self;
        blobs.size() + rows.size_with_contents(*row_bytes) + indexes.iter().map(Measure::size).sum()
    }
}

fn build_index<'a>(
    index: &IndexConfig,
    rows: impl Iterator<Item = (&'a Key, &'a Row)>,
) -> IndexEntries {
    let mut entries = IndexEntries::default();
    for (key, row) in rows {
        entries.insert(index, &row.read(), key);
    }
    entries
}

fn index_error_detail(index: &IndexConfig, attribute: &str) -> String {
    format!("{}/{attribute}", index.name)
}

/// The attributes that the write requested as its return values.
fn returned(write: &ItemWrite, before: Option<&Item>, after: Option<&Item>) -> Option<Item> {
    let touched = |item: Option<&Item>| match &write.action {
        Some(item_write::Action::Update(update)) => {
            Some(path::project(item?, update::paths(update)))
        }
        _ => None,
    };
    match write.returned() {
        Returned::None => None,
        Returned::AllOld => before.cloned(),
        Returned::AllNew => after.cloned(),
        Returned::UpdatedOld => touched(before).filter(|item| !item.is_empty()),
        Returned::UpdatedNew => touched(after).filter(|item| !item.is_empty()),
    }
}
