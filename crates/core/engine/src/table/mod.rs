//! A table: an ordered map of items, and for each index another ordered map, which is derived from the items.
//!
//! A write is first evaluated without side effects and then applied, so that a set of writes is atomic. The partition
//! calls both steps; see `partition/tables.rs`.
//!
//! Invariants: a row's size matches its item; an index has an entry for exactly the items that have all its key
//! attributes.

mod condition;
mod feed;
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
use crate::snapshot::TrackedMap;
use condition::Condition;
pub(crate) use feed::FEED_RETENTION_HOURS;
use key::Key;

pub(crate) use rows::{SECTION_TABLE, SECTION_TABLE_ROWS};
pub(crate) use transactions::{TokenStatus, Transactions};

/// The state of one table.
pub(crate) struct Table {
    pub(crate) config: TableConfig,
    /// Empty unless the table is a blob store.
    pub(crate) blobs: Blobs,
    rows: TrackedMap<Key, Row>,
    /// One map from index key to row key for each index, in the order of the configuration.
    indexes: Vec<BTreeMap<Key, Key>>,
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
            item: encode_item(item),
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
        let mut old_indexes: BTreeMap<String, (IndexConfig, BTreeMap<Key, Key>)> = BTreeMap::new();
        let before = std::mem::take(&mut self.config.indexes);
        for (config, entries) in before.into_iter().zip(std::mem::take(&mut self.indexes)) {
            old_indexes.insert(config.name.clone(), (config, entries));
        }
        for index in &config.indexes {
            let entries = match old_indexes.remove(&index.name) {
                Some((before, entries)) if before.key == index.key => entries,
                _ => self.build_index(index),
            };
            self.indexes.push(entries);
        }
        self.config = TableConfig {
            key: self.config.key.take(),
            ..config
        };
    }

    /// Builds the entries of an index from all rows.
    fn build_index(&self, index: &IndexConfig) -> BTreeMap<Key, Key> {
        let entries = self.rows.iter().filter_map(|(key, row)| {
            let entry = index_entry_key(index, &row.read(), key)?;
            Some((entry.into(), key.clone()))
        });
        entries.collect()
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
        let row_key: Key = change.key.into();
        let has_indexes = !self.indexes.is_empty();
        let indexed = |row: &Option<Row>| row.as_ref().filter(|_| has_indexes).map(Row::read);
        if let Some(before) = &indexed(&change.before) {
            for (index, entries) in self.config.indexes.iter().zip(&mut self.indexes) {
                if let Some(entry) = index_entry_key(index, before, &row_key) {
                    entries.remove(&*entry);
                }
            }
        }
        let row = change.after;
        self.bytes += row.as_ref().map_or(0, |row| u64::from(row.size));
        if let Some(after) = &indexed(&row) {
            for (index, entries) in self.config.indexes.iter().zip(&mut self.indexes) {
                if let Some(entry) = index_entry_key(index, after, &row_key) {
                    entries.insert(entry.into(), row_key.clone());
                }
            }
        }
        let replaced = match row {
            Some(row) => self.rows.insert(row_key, row),
            None => self.rows.remove(&*row_key),
        };
        self.bytes -= replaced.map_or(0, |row| u64::from(row.size));
    }
}

fn index_error_detail(index: &IndexConfig, attribute: &str) -> String {
    format!("{}/{attribute}", index.name)
}

/// The key of an item's entry in an index; `None` if the item lacks one of the index's key attributes.
fn index_entry_key(index: &IndexConfig, item: &Item, row: &[u8]) -> Option<Vec<u8>> {
    let mut entry = key::encode_key(index.key.as_ref()?, item)?;
    entry.extend(row);
    Some(entry)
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
