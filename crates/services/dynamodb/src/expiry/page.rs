//! Finds and deletes the expired items in one page of a table.
//!
//! The page comes from the local replica, and may be stale. Each delete is conditional on the item still being expired, so a
//! concurrent write that extends or removes its time to live wins.

use std::sync::Arc;

use bytes::Bytes;
use levada_broker::{Broker, RouteError, Table};
use levada_engine::proto::{
    AttributePath, Between, ConditionStep, ItemWrite, Operand, PathStep, QueryTable, WriteDelete,
    WriteItems, WriteStatus, condition_step, item_write, operand, path_step,
};
use levada_host::table_streams::Cause;
use levada_types::attribute::{decode_item, encode_item};
use levada_types::{AttributeValue, Number};

/// The limits of a page, which is read while the partition is locked.
const PAGE_ITEMS_MAX: u64 = 1_000;
const PAGE_BYTES_MAX: u64 = 1 << 20;
/// Deletes in one command, as in the largest transaction.
const DELETES_MAX: usize = 100;
/// As on AWS, a time more than five years in the past is not an expiry.
const EXPIRY_AGE_SECS_MAX: u64 = (5 * 365 + 1) * 86_400;

pub(super) struct Page {
    /// The keys of the expired items.
    expired: Vec<Bytes>,
    /// Holds while an item is expired.
    condition: ConditionStep,
    /// The earliest expiry of the other items.
    pub(super) next_expiry_ms: u64,
    pub(super) scanned: u32,
    /// The key of the last item; empty at the end of the table.
    pub(super) last: Bytes,
}

/// Reads the page that follows the key `after`. Returns `None` unless this node is the leader.
pub(super) fn read(broker: &Broker, table: &Table, after: Bytes) -> Option<Page> {
    let (row, now_secs) = (&table.row, broker.now_ms() / 1_000);
    let oldest = Number::from(now_secs.saturating_sub(EXPIRY_AGE_SECS_MAX));
    let (schema, now) = (row.key.as_ref()?, Number::from(now_secs));
    let keys = Vec::from_iter(schema.hash.iter().chain(&schema.range).map(|key| &key.name));
    let projection = keys.iter().copied().chain([&row.ttl_attribute]);
    let query = QueryTable {
        table: row.table,
        version: row.config_version,
        after,
        filter: vec![between(
            &row.ttl_attribute,
            &oldest,
            &Number::from(u64::MAX),
        )],
        projection: projection.map(|name| path(name)).collect(),
        rows_max: PAGE_ITEMS_MAX,
        bytes_max: PAGE_BYTES_MAX,
        ..QueryTable::default()
    };
    let found = broker.tables().query_if_leader(table, &query)?;
    let (mut expired, mut next_expiry) = (Vec::new(), None::<Number>);
    for mut item in found.items.iter().flat_map(|item| decode_item(item)) {
        match item.get(&row.ttl_attribute) {
            Some(AttributeValue::N(expiry)) if *expiry <= now => {
                item.retain(|name, _| keys.contains(&name));
                expired.push(encode_item(&item));
            }
            Some(AttributeValue::N(expiry)) => {
                next_expiry = next_expiry.into_iter().chain([*expiry]).min();
            }
            _ => {}
        }
    }
    let next_secs = next_expiry.and_then(|secs| secs.to_string().parse::<f64>().ok());
    Some(Page {
        expired,
        condition: between(&row.ttl_attribute, &oldest, &now),
        next_expiry_ms: next_secs.map_or(u64::MAX, |secs| (secs.ceil() * 1_000.0) as u64),
        scanned: found.scanned as u32,
        last: found.last,
    })
}

impl Page {
    pub(super) async fn delete_expired(
        &self,
        broker: &Broker,
        table: &Arc<Table>,
    ) -> Result<(), RouteError> {
        for keys in self.expired.chunks(DELETES_MAX) {
            let mut keys = keys.to_vec();
            // A command is atomic, so it is repeated without the items whose condition has failed.
            while !keys.is_empty() {
                let writes = WriteItems {
                    writes: keys.iter().map(|key| self.delete(table, key)).collect(),
                    trace: Bytes::from_static(Cause::EXPIRY),
                    ..WriteItems::default()
                };
                let tables = std::slice::from_ref(table);
                let results = broker.tables().write_items(tables, writes).await?.results;
                let mut is_valid = results.iter().map(|r| r.status() == WriteStatus::Done);
                if is_valid.clone().all(|is_valid| is_valid) {
                    break;
                }
                keys.retain(|_| is_valid.next() == Some(true));
            }
        }
        Ok(())
    }

    fn delete(&self, table: &Table, key: &Bytes) -> ItemWrite {
        ItemWrite {
            table: table.row.table,
            version: table.row.config_version,
            key: key.clone(),
            condition: vec![self.condition.clone()],
            action: Some(item_write::Action::Delete(WriteDelete {})),
            ..ItemWrite::default()
        }
    }
}

fn path(attribute: &str) -> AttributePath {
    let kind = Some(path_step::Kind::Name(attribute.to_owned()));
    AttributePath {
        steps: vec![PathStep { kind }],
    }
}

/// Holds if the attribute is a number in the range. It fails for every other type.
fn between(attribute: &str, low: &Number, high: &Number) -> ConditionStep {
    let operand = |kind| Some(Operand { kind: Some(kind) });
    let value = |number: &Number| operand::Kind::Value(AttributeValue::N(*number).encode());
    ConditionStep {
        kind: Some(condition_step::Kind::Between(Between {
            operand: operand(operand::Kind::Path(path(attribute))),
            low: operand(value(low)),
            high: operand(value(high)),
        })),
    }
}
