//! The broker's own tables, such as the shared store. No user's request reaches them: their names begin with a
//! character that AWS does not allow in names of tables.
//!
//! Each maps a kind and a name to bytes. Each has a region of its own, as all tables of a region share a partition: so
//! other tables do not decide where it is.

use std::sync::Arc;

use bytes::Bytes;
use levada_engine::proto::{
    AttributePath, CatalogRefusal, Comparator, Comparison, ConditionStep, ItemRead, ItemWrite,
    KeyPart, KeySchema, KeyType, Operand, PathStep, QueryTable, RangeCondition, RangeTest,
    ReadItems, TableRow, WriteDelete, WriteItems, WriteStatus, condition_step, item_write, operand,
    path_step,
};
use levada_router::RouteError;
use levada_types::attribute::{decode_item, encode_item};
use levada_types::{AccountId, AttributeValue, Item, Region};

use crate::broker::Broker;
use crate::model::{MARK, Table};
use crate::state::metadata_quota::Admission;

const KIND: &str = "kind";
const NAME: &str = "name";
const VALUE: &str = "value";
/// Limit of bytes in one page, and in one value.
const PAGE_BYTES_MAX: u64 = 1024 * 1024;
/// Writes up to this size may use the free-space reserve: workers must store checkpoints, or their records expire undelivered.
const RESERVE_WRITE_BYTES_MAX: usize = 64 * 1024;
/// Attempts to create a table while other nodes do the same.
const ATTEMPTS_MAX: usize = 4;

/// What must be stored under a name for a change to be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Before {
    /// Anything, or nothing.
    Anything,
    /// Nothing.
    Nothing,
    /// This value.
    Value(Bytes),
}

/// The result of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Put {
    /// The change was made.
    Done,
    /// The condition did not hold: something else is stored.
    Changed,
    /// It is too large, or there is no more room.
    Full,
}

/// One of the broker's own tables, by the name of its region.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnTable(pub(crate) &'static str);

/// A change of one value.
pub(crate) struct Change<'a> {
    pub(crate) kind: &'a str,
    pub(crate) name: &'a str,
    /// None removes it.
    pub(crate) value: Option<Bytes>,
    pub(crate) before: Before,
}

impl OwnTable {
    /// The table, if anything was ever put into it.
    pub(crate) async fn find(self, broker: &Broker) -> Result<Option<Arc<Table>>, RouteError> {
        let (account, region) = self.owner()?;
        broker.find_any_table(account, &region, &self.name()).await
    }

    /// Whether the local catalog has the table.
    pub(crate) fn is_known(self, broker: &Broker) -> bool {
        self.owner().is_ok_and(|(account, region)| {
            broker.known_table(account, &region, &self.name()).is_some()
        })
    }

    /// The table, which is created if it is not there.
    pub(crate) async fn make(self, broker: &Broker) -> Result<Arc<Table>, RouteError> {
        for _ in 0..ATTEMPTS_MAX {
            if let Some(table) = self.find(broker).await? {
                return Ok(table);
            }
            match broker
                .with_admission(Admission::Always)
                .create_table(self.row()?)
                .await?
            {
                Ok(table) => return Ok(table),
                // Another node was faster: its table is found in the next round.
                Err(CatalogRefusal::TableExists) => {}
                Err(_) => break,
            }
        }
        Err(RouteError::Unavailable)
    }

    fn name(self) -> String {
        format!("{MARK}{}", self.0)
    }

    fn owner(self) -> Result<(AccountId, Region), RouteError> {
        let region = self.0.parse().map_err(|_| RouteError::Unavailable)?;
        Ok((AccountId::DEFAULT, region))
    }

    fn row(self) -> Result<TableRow, RouteError> {
        let (account, region) = self.owner()?;
        let part = |name: &str| KeyPart {
            name: name.to_owned(),
            r#type: KeyType::String.into(),
        };
        Ok(TableRow {
            account: account.to_string(),
            region: region.to_string(),
            name: self.name(),
            key: Some(KeySchema {
                hash: Some(part(KIND)),
                range: Some(part(NAME)),
            }),
            on_demand: true,
            protected: true,
            ..TableRow::default()
        })
    }
}

/// The value of that name, if there is one.
pub(crate) async fn get(
    broker: &Broker,
    table: Arc<Table>,
    kind: &str,
    name: &str,
) -> Result<Option<Bytes>, RouteError> {
    let read = ReadItems {
        reads: vec![ItemRead {
            table: table.row.table,
            version: table.row.config_version,
            key: encode_item(&key(kind, name)),
            projection: Vec::new(),
        }],
        bytes_max: PAGE_BYTES_MAX,
    };
    let reply = broker.read_items(&[table], &read).await?;
    let found = reply.items.into_iter().next();
    let found = found.filter(|found| !found.item.is_empty());
    let found = found.map(|found| decode(&found.item)).transpose()?;
    Ok(found.map(|(_, value)| value))
}

/// Up to `max` values of a kind whose names follow `after`, by name; fewer if they are large.
pub(crate) async fn page(
    broker: &Broker,
    table: &Arc<Table>,
    kind: &str,
    after: Option<&str>,
    max: usize,
) -> Result<Vec<(String, Bytes)>, RouteError> {
    let behind = |after: &str| RangeCondition {
        test: RangeTest::Gt.into(),
        value: AttributeValue::S(after.to_owned()).encode(),
        high: Bytes::new(),
    };
    query(broker, table, kind, after.map(behind), false, max).await
}

/// The value of a kind whose name comes last.
pub(crate) async fn last(
    broker: &Broker,
    table: &Arc<Table>,
    kind: &str,
) -> Result<Option<(String, Bytes)>, RouteError> {
    let found = query(broker, table, kind, None, true, 1).await?;
    Ok(found.into_iter().next())
}

async fn query(
    broker: &Broker,
    table: &Arc<Table>,
    kind: &str,
    range: Option<RangeCondition>,
    backward: bool,
    max: usize,
) -> Result<Vec<(String, Bytes)>, RouteError> {
    let query = QueryTable {
        table: table.row.table,
        version: table.row.config_version,
        hash: AttributeValue::S(kind.to_owned()).encode(),
        range,
        backward,
        rows_max: max as u64,
        bytes_max: PAGE_BYTES_MAX,
        ..QueryTable::default()
    };
    let page = broker.query_table(table, &query).await?;
    page.items.iter().map(|item| decode(item)).collect()
}

/// Makes all changes, or none. If none, returns why the first refused one was refused.
pub(crate) async fn write(
    broker: &Broker,
    table: &Arc<Table>,
    changes: Vec<Change<'_>>,
) -> Result<Put, RouteError> {
    let values = changes.iter().filter_map(|change| change.value.as_ref());
    if values.map(Bytes::len).sum::<usize>() > RESERVE_WRITE_BYTES_MAX {
        broker.router.check_capacity(table.partition())?;
    }
    let writes = changes.into_iter().map(|change| {
        let key = key(change.kind, change.name);
        let action = match change.value {
            None => item_write::Action::Delete(WriteDelete {}),
            Some(value) => {
                let mut item = key.clone();
                item.insert(VALUE.to_owned(), AttributeValue::B(value));
                item_write::Action::Put(encode_item(&item))
            }
        };
        ItemWrite {
            table: table.row.table,
            version: table.row.config_version,
            key: encode_item(&key),
            condition: condition(&change.before),
            action: Some(action),
            ..ItemWrite::default()
        }
    });
    let writes = WriteItems {
        writes: writes.collect(),
        ..WriteItems::default()
    };
    let done = broker.write_items_unchecked(std::slice::from_ref(table), writes);
    let done = done.await?;
    let mut refused = done.results.iter().map(|result| result.status());
    match refused.find(|status| *status != WriteStatus::Done) {
        None => Ok(Put::Done),
        Some(WriteStatus::ConditionFailed) => Ok(Put::Changed),
        Some(WriteStatus::ItemTooLarge | WriteStatus::TablesFull) => Ok(Put::Full),
        Some(_) => Err(RouteError::Unavailable),
    }
}

fn key(kind: &str, name: &str) -> Item {
    let text = |text: &str| AttributeValue::S(text.to_owned());
    Item::from([(KIND.to_owned(), text(kind)), (NAME.to_owned(), text(name))])
}

fn decode(item: &[u8]) -> Result<(String, Bytes), RouteError> {
    let mut item = decode_item(item).map_err(|error| RouteError::Unreadable(error.to_string()))?;
    match (item.remove(NAME), item.remove(VALUE)) {
        (Some(AttributeValue::S(name)), Some(AttributeValue::B(value))) => Ok((name, value)),
        _ => Err(RouteError::Unreadable(
            "invalid item in an internal table".to_owned(),
        )),
    }
}

fn condition(before: &Before) -> Vec<ConditionStep> {
    let path = AttributePath {
        steps: vec![PathStep {
            kind: Some(path_step::Kind::Name(VALUE.to_owned())),
        }],
    };
    let kind = match before {
        Before::Anything => return Vec::new(),
        Before::Nothing => condition_step::Kind::Absent(path),
        Before::Value(value) => condition_step::Kind::Compare(Comparison {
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
