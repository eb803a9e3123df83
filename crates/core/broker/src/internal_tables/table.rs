//! [`InternalTable`]: a key-value interface to a table that users cannot see.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use levada_engine::proto::{
    AttributePath, CatalogError, Comparator, Comparison, ConditionStep, ItemRead, ItemWrite,
    KeyDefinition, KeySchema, KeyType, Operand, PathStep, QueryTable, RangeCondition, RangeTest,
    ReadItems, TableRow, TableSizeReply, WriteDelete, WriteItems, WriteStatus, condition_step,
    item_write, operand, path_step,
};
use levada_router::RouteError;
use levada_types::attribute::{decode_item, encode_item};
use levada_types::{AccountId, AttributeValue, Item, Region, boxed};

use crate::broker::Broker;
use crate::model::{INTERNAL_PREFIX, Table};
use crate::state::metadata_quota::QuotaMode;

const KIND_ATTRIBUTE: &str = "kind";
const NAME_ATTRIBUTE: &str = "name";
const VALUE_ATTRIBUTE: &str = "value";
/// Maximum size of a page of results, and of a single value.
const PAGE_BYTES_MAX: u64 = 1024 * 1024;
const SCAN_PAGE_ROWS: u64 = 1_000;
/// Writes up to this size are accepted even on a nearly full disk. A worker that cannot store its checkpoint stops, and
/// its records would expire undelivered.
const SMALL_WRITE_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of attempts to create a table that other nodes may be creating concurrently.
const CREATE_ATTEMPTS_MAX: usize = 4;

/// A test of a stored value.
type ValuePredicate = fn(&[u8]) -> bool;

/// The condition that the stored value must meet for a write to be applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Precondition {
    /// The write is unconditional.
    Any,
    /// No value is stored.
    Absent,
    /// The stored value equals this one.
    Value(Bytes),
}

/// The result of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PutResult {
    /// The write was applied.
    Done,
    /// The precondition failed.
    Changed,
    /// The value is too large, or the partition has no space for more items.
    Full,
}

/// One write in an [`InternalTable::write`] transaction.
#[derive(Clone, Debug)]
pub struct InternalWrite<'a> {
    /// The value's kind. Values of the same kind can be listed together.
    pub kind: &'a str,
    /// The value's name, which is unique within its kind.
    pub name: &'a str,
    /// `None` deletes the value.
    pub value: Option<Bytes>,
    /// The condition on the stored value.
    pub precondition: Precondition,
}

/// A replicated key-value table for a service's state.
///
/// It maps a *kind* and a *name* to bytes. The values of one kind can be listed in the order of their names. Reads go
/// to the partition's leader and are linearizable, and writes are atomic and can be conditional.
///
/// A table is identified by a `table_name` that is valid as a region name, such as `stacks`. That name is stored, so it
/// must never change. Users cannot reach the table, because its name in the catalog starts with a character that AWS
/// does not allow.
///
/// Every replica holds the values in memory, so the caller must bound their total size. Use a [`crate::BlobStore`]
/// for bulk data, and [`crate::CatalogValues::set_values`] for small values that every node must read locally.
pub struct InternalTable<'a> {
    broker: &'a Broker,
    table: Arc<Table>,
}

impl<'a> InternalTable<'a> {
    /// Opens a table. Returns `None` if it has not been created.
    #[boxed]
    pub async fn open(broker: &'a Broker, table_name: &str) -> Result<Option<Self>, RouteError> {
        let (account, region, name) = catalog_key(table_name)?;
        let table = broker
            .tables()
            .find_any_table(account, &region, &name)
            .await?;
        Ok(table.map(|table| Self { broker, table }))
    }

    /// Opens a table, and creates it if necessary.
    #[boxed]
    pub async fn open_or_create(broker: &'a Broker, table_name: &str) -> Result<Self, RouteError> {
        for _ in 0..CREATE_ATTEMPTS_MAX {
            if let Some(table) = Self::open(broker, table_name).await? {
                return Ok(table);
            }
            match broker
                .with_quota_mode(QuotaMode::Exempt)
                .tables()
                .create(catalog_row(table_name)?)
                .await?
            {
                Ok(table) => return Ok(Self { broker, table }),
                // Another node created it first. The next attempt finds it.
                Err(CatalogError::TableExists) => {}
                Err(_) => break,
            }
        }
        Err(RouteError::Unavailable)
    }

    /// Whether the local catalog has the table. No other node is contacted.
    pub fn exists(broker: &Broker, table_name: &str) -> bool {
        catalog_key(table_name).is_ok_and(|(account, region, name)| {
            broker
                .tables()
                .find_local(account, &region, &name)
                .is_some()
        })
    }

    /// Reads a value.
    #[boxed]
    pub async fn get(&self, kind: &str, name: &str) -> Result<Option<Bytes>, RouteError> {
        let read = ReadItems {
            reads: vec![ItemRead {
                table: self.table.row.table,
                version: self.table.row.config_version,
                key: encode_item(&key(kind, name)),
                projection: Vec::new(),
            }],
            bytes_max: PAGE_BYTES_MAX,
        };
        let tables = std::slice::from_ref(&self.table);
        let reply = self.broker.tables().read_items(tables, &read).await?;
        let found = reply.items.into_iter().next();
        let found = found.filter(|found| !found.item.is_empty());
        let found = found.map(|found| decode_entry(&found.item)).transpose()?;
        Ok(found.map(|(_, value)| value))
    }

    /// Lists up to `max` values of a kind whose names follow `after`. Large values shorten a page, so only an empty
    /// page marks the end.
    #[boxed]
    pub async fn page(
        &self,
        kind: &str,
        after: Option<&str>,
        max: usize,
    ) -> Result<Vec<(String, Bytes)>, RouteError> {
        let range = after.map(|after| RangeCondition {
            test: RangeTest::Gt.into(),
            value: AttributeValue::S(after.to_owned()).encode(),
            high: Bytes::new(),
        });
        self.query(kind, range, false, max).await
    }

    /// Returns the name and value of the last entry of `kind`, in name order.
    #[boxed]
    pub async fn last(&self, kind: &str) -> Result<Option<(String, Bytes)>, RouteError> {
        Ok(self.query(kind, None, true, 1).await?.into_iter().next())
    }

    /// Whether any value of any kind matches. Scans the table until it finds one.
    #[boxed]
    pub async fn any(&self, matches: ValuePredicate) -> Result<bool, RouteError> {
        self.scan(&mut |item| Ok(matches(&decode_entry(item)?.1)))
            .await
    }

    /// The kinds that have entries. Scans the whole table.
    pub(super) async fn kinds(&self) -> Result<BTreeSet<String>, RouteError> {
        let mut kinds = BTreeSet::new();
        self.scan(&mut |item| {
            let mut item = decode_item(item).map_err(|e| RouteError::Unreadable(e.to_string()))?;
            if let Some(AttributeValue::S(kind)) = item.remove(KIND_ATTRIBUTE) {
                kinds.insert(kind);
            }
            Ok(false)
        })
        .await?;
        Ok(kinds)
    }

    /// Visits the encoded items until `visit` returns true, and returns whether it did.
    async fn scan(
        &self,
        visit: &mut (dyn FnMut(&Bytes) -> Result<bool, RouteError> + Send),
    ) -> Result<bool, RouteError> {
        let mut scan = QueryTable {
            table: self.table.row.table,
            version: self.table.row.config_version,
            rows_max: SCAN_PAGE_ROWS,
            bytes_max: PAGE_BYTES_MAX,
            ..QueryTable::default()
        };
        loop {
            let page = self.broker.tables().query(&self.table, &scan).await?;
            for item in &page.items {
                if visit(item)? {
                    return Ok(true);
                }
            }
            if page.last.is_empty() {
                return Ok(false);
            }
            scan.after = page.last;
        }
    }

    /// The number of values and their total size.
    #[boxed]
    pub async fn size(&self) -> Result<TableSizeReply, RouteError> {
        self.broker.tables().size(&self.table).await
    }

    /// Applies the writes atomically. If the transaction fails, the result describes the first rejected write.
    #[boxed]
    pub async fn write(&self, writes: Vec<InternalWrite<'a>>) -> Result<PutResult, RouteError> {
        let (broker, table) = (self.broker, &self.table);
        let values = writes.iter().filter_map(|write| write.value.as_ref());
        let is_small = values.map(Bytes::len).sum::<usize>() <= SMALL_WRITE_BYTES_MAX;
        let writes = WriteItems {
            writes: writes
                .into_iter()
                .map(|write| encode_write(table, write))
                .collect(),
            ..WriteItems::default()
        };
        let command = levada_engine::EncodedCommand::from(
            levada_engine::proto::command::Kind::WriteItems(writes),
        );
        let outcome = broker
            .tables()
            .commit_items(
                std::slice::from_ref(table),
                if is_small {
                    command.essential()
                } else {
                    command
                },
            )
            .await?;
        let mut statuses = outcome.results.iter().map(|result| result.status());
        match statuses.find(|status| *status != WriteStatus::Done) {
            None => Ok(PutResult::Done),
            Some(WriteStatus::ConditionFailed) => Ok(PutResult::Changed),
            Some(WriteStatus::ItemTooLarge | WriteStatus::TablesFull) => Ok(PutResult::Full),
            Some(_) => Err(RouteError::Unavailable),
        }
    }

    async fn query(
        &self,
        kind: &str,
        range: Option<RangeCondition>,
        backward: bool,
        max: usize,
    ) -> Result<Vec<(String, Bytes)>, RouteError> {
        let query = QueryTable {
            table: self.table.row.table,
            version: self.table.row.config_version,
            hash: AttributeValue::S(kind.to_owned()).encode(),
            range,
            backward,
            rows_max: max as u64,
            bytes_max: PAGE_BYTES_MAX,
            ..QueryTable::default()
        };
        let page = self.broker.tables().query(&self.table, &query).await?;
        page.items.iter().map(|item| decode_entry(item)).collect()
    }
}

/// The account, region and name of an internal table. All tables of a region share a partition, so each internal table
/// gets its own region in order to be placed independently.
fn catalog_key(table_name: &str) -> Result<(AccountId, Region, String), RouteError> {
    let region = table_name.parse().map_err(|_| RouteError::Unavailable)?;
    Ok((
        AccountId::DEFAULT,
        region,
        format!("{INTERNAL_PREFIX}{table_name}"),
    ))
}

fn catalog_row(table_name: &str) -> Result<TableRow, RouteError> {
    let (account, region, name) = catalog_key(table_name)?;
    let string_key = |name: &str| KeyDefinition {
        name: name.to_owned(),
        r#type: KeyType::String.into(),
    };
    Ok(TableRow {
        account: account.to_string(),
        region: region.to_string(),
        name,
        key: Some(KeySchema {
            hash: Some(string_key(KIND_ATTRIBUTE)),
            range: Some(string_key(NAME_ATTRIBUTE)),
        }),
        on_demand: true,
        protected: true,
        ..TableRow::default()
    })
}

fn encode_write(table: &Table, write: InternalWrite<'_>) -> ItemWrite {
    let key = key(write.kind, write.name);
    let action = match write.value {
        None => item_write::Action::Delete(WriteDelete {}),
        Some(value) => {
            let mut item = key.clone();
            item.insert(VALUE_ATTRIBUTE.to_owned(), AttributeValue::B(value));
            item_write::Action::Put(encode_item(&item))
        }
    };
    ItemWrite {
        table: table.row.table,
        version: table.row.config_version,
        key: encode_item(&key),
        condition: condition(&write.precondition),
        action: Some(action),
        ..ItemWrite::default()
    }
}

fn key(kind: &str, name: &str) -> Item {
    let text = |text: &str| AttributeValue::S(text.to_owned());
    Item::from([
        (KIND_ATTRIBUTE.to_owned(), text(kind)),
        (NAME_ATTRIBUTE.to_owned(), text(name)),
    ])
}

fn decode_entry(item: &[u8]) -> Result<(String, Bytes), RouteError> {
    let mut item = decode_item(item).map_err(|error| RouteError::Unreadable(error.to_string()))?;
    match (item.remove(NAME_ATTRIBUTE), item.remove(VALUE_ATTRIBUTE)) {
        (Some(AttributeValue::S(name)), Some(AttributeValue::B(value))) => Ok((name, value)),
        _ => Err(RouteError::Unreadable(
            "invalid item in an internal table".to_owned(),
        )),
    }
}

fn condition(precondition: &Precondition) -> Vec<ConditionStep> {
    let path = AttributePath {
        steps: vec![PathStep {
            kind: Some(path_step::Kind::Name(VALUE_ATTRIBUTE.to_owned())),
        }],
    };
    let kind = match precondition {
        Precondition::Any => return Vec::new(),
        Precondition::Absent => condition_step::Kind::Absent(path),
        Precondition::Value(value) => condition_step::Kind::Compare(Comparison {
            comparator: Comparator::Eq.into(),
            left: Some(Operand {
                kind: Some(operand::Kind::Path(path)),
            }),
            right: Some(Operand {
                kind: Some(operand::Kind::Value(
                    AttributeValue::B(value.clone()).encode(),
                )),
            }),
        }),
    };
    vec![ConditionStep { kind: Some(kind) }]
}
