//! Reads of a table: items by their keys, and pages of a query or a scan.

use std::ops::Bound;

use bytes::Bytes;
use levada_types::attribute::{decode_item, encode_item, item_size};
use levada_types::{AttributeValue, Item};

use super::condition::Condition;
use super::{Row, Table, key, path};
use crate::proto::{
    FoundItem, IndexConfig, ItemRead, KeySchema, Projection, QueryTable, RangeCondition, RangeTest,
    TablePage,
};

/// A half-open range of keys. An end of `None` is unbounded.
type KeyRange = (Vec<u8>, Option<Vec<u8>>);
/// The lower and upper bounds of the keys that a query has yet to read.
type Bounds = (Bound<Vec<u8>>, Bound<Vec<u8>>);

impl Table {
    /// Reads an item, and applies the requested projection.
    pub(crate) fn get(&self, read: &ItemRead) -> FoundItem {
        let key = decode_item(&read.key).ok();
        let row_key = key.and_then(|key| key::encode_key(&self.schema(), &key));
        let Some(row) = row_key.and_then(|row_key| self.rows.get(&*row_key)) else {
            return FoundItem::default();
        };
        let item = if read.projection.is_empty() {
            row.item.clone()
        } else {
            encode_item(&path::project(&row.read(), &read.projection))
        };
        FoundItem {
            item,
            item_bytes: u64::from(row.size),
        }
    }

    /// A page of rows; empty if the query is not valid.
    pub(crate) fn query(&self, query: &QueryTable) -> TablePage {
        let index = self.config.indexes.iter().zip(&self.indexes);
        let mut index = index.filter(|(config, _)| config.name == query.index);
        let index = if query.index.is_empty() {
            None
        } else {
            let Some(index) = index.next() else {
                return TablePage::default();
            };
            Some(index)
        };
        let table_schema = self.schema();
        let schema = index.map_or(&table_schema, |(config, _)| {
            config.key.as_ref().unwrap_or(&table_schema)
        });
        let Some(key_range) = query_key_range(schema, query) else {
            return TablePage::default();
        };
        let after = decode_item(&query.after)
            .ok()
            .filter(|_| !query.after.is_empty())
            .and_then(|after| {
                let row = key::encode_key(&table_schema, &after)?;
                match index {
                    None => Some(row),
                    Some((config, _)) => super::index::entry_key(config, &after, &row),
                }
            });
        let Some(bounds) = remaining_bounds(key_range, after, query.backward) else {
            return TablePage::default();
        };
        let bounds = (
            bounds.0.as_ref().map(Vec::as_slice),
            bounds.1.as_ref().map(Vec::as_slice),
        );
        let mut page = Page::new(query, &table_schema, index.map(|(config, _)| config));
        match index {
            None => {
                let rows = self.rows.range::<[u8], _>(bounds).map(|(_, row)| row);
                page.fill(rows, query.backward);
            }
            Some((_, entries)) => {
                let rows = entries.rows_in(bounds).filter_map(|key| self.rows.get(key));
                page.fill(rows, query.backward);
            }
        }
        page.page
    }
}

/// The range of keys that a query covers.
fn query_key_range(schema: &KeySchema, query: &QueryTable) -> Option<KeyRange> {
    if query.hash.is_empty() {
        return Some(key::segment(query.segment, query.segments.max(1)));
    }
    let hash = AttributeValue::decode(&query.hash).ok()?;
    let prefix = key::prefix(schema, &hash)?;
    match &query.range {
        None => {
            let end = key::prefix_upper_bound(prefix.clone());
            Some((prefix, end))
        }
        Some(range) => condition_key_range(schema, prefix, range),
    }
}

fn condition_key_range(
    schema: &KeySchema,
    prefix: Vec<u8>,
    range: &RangeCondition,
) -> Option<KeyRange> {
    let attribute = schema.range.as_ref()?;
    let bytes = |value: &[u8]| {
        let value = AttributeValue::decode(value).ok()?;
        key::attribute_bytes(attribute, &value).map(std::borrow::Cow::into_owned)
    };
    let value = bytes(&range.value)?;
    let at = |value: &[u8]| {
        let mut key = prefix.clone();
        key::push_range_key(&mut key, value);
        key
    };
    let behind = |value: &[u8]| key::prefix_upper_bound(at(value));
    let end = || key::prefix_upper_bound(prefix.clone());
    Some(match RangeTest::try_from(range.test).ok()? {
        RangeTest::Eq => (at(&value), behind(&value)),
        RangeTest::Lt => (prefix.clone(), Some(at(&value))),
        RangeTest::Le => (prefix.clone(), behind(&value)),
        RangeTest::Gt => (behind(&value)?, end()),
        RangeTest::Ge => (at(&value), end()),
        RangeTest::Between => (at(&value), behind(&bytes(&range.high)?)),
        RangeTest::BeginsWith => {
            let mut first = prefix;
            key::push_range_key_prefix(&mut first, &value);
            let end = key::prefix_upper_bound(first.clone());
            (first, end)
        }
    })
}

/// The part of a range that comes after the key `after`, in the direction of the query; `None` if it is empty.
fn remaining_bounds(
    (from, to): KeyRange,
    after: Option<Vec<u8>>,
    backward: bool,
) -> Option<Bounds> {
    let (mut from, mut to) = (
        Bound::Included(from),
        to.map_or(Bound::Unbounded, Bound::Excluded),
    );
    if let Some(after) = after {
        if backward {
            let narrower = match &to {
                Bound::Excluded(to) => after < *to,
                _ => true,
            };
            if narrower {
                to = Bound::Excluded(after);
            }
        } else if !matches!(&from, Bound::Included(from) if after < *from) {
            from = Bound::Excluded(after);
        }
    }
    let is_empty = match (&from, &to) {
        (Bound::Included(from) | Bound::Excluded(from), Bound::Excluded(to)) => from >= to,
        _ => false,
    };
    (!is_empty).then_some((from, to))
}

/// Builds one page of results.
struct Page<'a> {
    query: &'a QueryTable,
    table: &'a KeySchema,
    index: Option<&'a IndexConfig>,
    page: TablePage,
}

impl<'a> Page<'a> {
    fn new(query: &'a QueryTable, table: &'a KeySchema, index: Option<&'a IndexConfig>) -> Self {
        Self {
            query,
            table,
            index,
            page: TablePage::default(),
        }
    }

    fn fill<'r>(&mut self, rows: impl DoubleEndedIterator<Item = &'r Row>, backward: bool) {
        let Ok(filter) = Condition::read(&self.query.filter) else {
            return;
        };
        if backward {
            self.scan(rows.rev(), &filter);
        } else {
            self.scan(rows, &filter);
        }
    }

    /// Adds rows to the page. As in AWS, the page ends with the row that reaches a limit, whether or not more rows
    /// follow.
    fn scan<'r>(&mut self, rows: impl Iterator<Item = &'r Row>, filter: &Condition<'_>) {
        for row in rows {
            let item = row.read();
            let seen = self.projected(&item);
            let seen = seen.as_ref().unwrap_or(&item);
            self.page.scanned += 1;
            self.page.bytes += match self.index {
                None => u64::from(row.size),
                Some(_) => item_size(seen) as u64,
            };
            if filter.holds(seen) {
                self.page.found += 1;
                if !self.query.count_only {
                    self.page.items.push(self.output_item(row, seen));
                }
            }
            let is_full =
                self.page.scanned >= self.query.rows_max || self.page.bytes >= self.query.bytes_max;
            if is_full {
                let schemas = std::iter::once(self.table);
                let schemas = schemas.chain(self.index.and_then(|index| index.key.as_ref()));
                self.page.last = encode_item(&key::attributes(&item, schemas));
                return;
            }
        }
    }

    /// The attributes of an item that the index projects; `None` if it projects all of them.
    fn projected(&self, item: &Item) -> Option<Item> {
        let index = self.index?;
        if index.projection() == Projection::All {
            return None;
        }
        let schemas = std::iter::once(self.table).chain(&index.key);
        let mut held = key::attributes(item, schemas);
        for name in &index.included {
            if let Some((name, value)) = item.get_key_value(name) {
                held.insert(name.clone(), value.clone());
            }
        }
        Some(held)
    }

    fn output_item(&self, row: &Row, seen: &Item) -> Bytes {
        let all = self
            .index
            .is_none_or(|index| index.projection() == Projection::All);
        if !self.query.projection.is_empty() {
            encode_item(&path::project(seen, &self.query.projection))
        } else if all {
            row.item.clone()
        } else {
            encode_item(seen)
        }
    }
}
