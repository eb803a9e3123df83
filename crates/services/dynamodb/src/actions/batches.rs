//! `BatchGetItem` and `BatchWriteItem`: many reads or writes in one call, without a transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use levada_broker::Table;
use levada_engine::proto::{ItemRead, ItemWrite, ReadItems, WriteDelete, WriteItems, item_write};
use levada_host::Failure;
use levada_types::Item;
use levada_types::attribute::encode_item;
use levada_types::limits::BATCH_GET_BYTES_MAX;

use super::context::Context;
use super::items::{
    encode_key, is_capacity_requested, new_item_read, new_item_write, read_units, write_units,
};
use super::size::EncodedSize;
use super::{convert, errors, keys};
use crate::codec::{
    BatchGetItemRequest, BatchGetItemResponse, BatchWriteItemRequest, BatchWriteItemResponse,
    ConsumedCapacity, DynamoDbError, EncodedItem, KeysAndAttributes,
};

/// The writes for one partition: the tables, the writes, and for each write the index of its table.
type PartitionWrites = (Vec<Arc<Table>>, Vec<ItemWrite>, Vec<usize>);

/// Items per read from a partition. 25 items of the maximum size fit in one response between nodes.
const ITEMS_PER_READ: usize = 25;

fn duplicate_keys_error() -> DynamoDbError {
    DynamoDbError::validation("Provided list of item keys contains duplicates")
}

pub(super) async fn get(
    cx: &Context<'_>,
    request: BatchGetItemRequest,
) -> Result<BatchGetItemResponse, Failure> {
    let mut table_reads = Vec::new();
    let mut size = EncodedSize::default();
    for (name, table_request) in request.request_items.unwrap_or_default() {
        let table = cx.table(Some(&name)).await?;
        let projection = convert::paths(table_request.projection()?);
        let mut seen = BTreeSet::new();
        for key in table_request.keys.iter().flatten() {
            keys::check_key(&table, key)?;
            // Each read includes the projection, so its size is counted once per key.
            projection.iter().try_for_each(|path| size.add(path))?;
            if !seen.insert(encode_item(key)) {
                return Err(duplicate_keys_error().into());
            }
        }
        table_reads.push((name, table, table_request, projection));
    }
    let mut response = BatchGetItemResponse::default();
    let mut consumed: Vec<ConsumedCapacity> = Vec::new();
    let mut bytes = 0;
    for (name, table, table_request, projection) in table_reads {
        let all = table_request.keys.as_deref().unwrap_or_default();
        let (mut items, mut units, mut done) = (Vec::new(), 0.0, 0);
        while done < all.len() && bytes < BATCH_GET_BYTES_MAX as u64 {
            let keys = &all[done..all.len().min(done + ITEMS_PER_READ)];
            let reads = keys.iter().map(|key| ItemRead {
                projection: projection.clone(),
                ..new_item_read(&table, key)
            });
            let read = ReadItems {
                reads: reads.collect(),
                bytes_max: u64::MAX,
            };
            let reply = cx
                .broker
                .tables()
                .read_items(std::slice::from_ref(&table), &read)
                .await?;
            for item in &reply.items {
                // The item that exceeds the size limit is still returned.
                if bytes >= BATCH_GET_BYTES_MAX as u64 {
                    break;
                }
                bytes += item.item_bytes.max(item.item.len() as u64);
                units += read_units(item.item_bytes, table_request.consistent_read);
                items.extend(EncodedItem::new(&item.item));
                done += 1;
            }
        }
        if done < all.len() {
            let left = KeysAndAttributes {
                keys: Some(all[done..].to_vec()),
                ..table_request.clone()
            };
            response.unprocessed_keys.insert(name.clone(), left);
        }
        consumed.push(ConsumedCapacity {
            table_name: table.row.name.clone(),
            capacity_units: units,
        });
        response.responses.insert(name, items);
    }
    response.consumed_capacity =
        is_capacity_requested(request.return_consumed_capacity.as_ref()).then_some(consumed);
    Ok(response)
}

pub(super) async fn write(
    cx: &Context<'_>,
    request: BatchWriteItemRequest,
) -> Result<BatchWriteItemResponse, Failure> {
    let mut by_partition: BTreeMap<u32, PartitionWrites> = BTreeMap::new();
    let mut size = EncodedSize::default();
    for (name, writes) in request.request_items.unwrap_or_default() {
        let table = cx.table(Some(&name)).await?;
        let mut seen = BTreeSet::new();
        let (tables, all, of_table) = by_partition.entry(table.row.partition).or_default();
        for write in writes {
            let write = match (write.put_request, write.delete_request) {
                (Some(put), _) => build_put(&table, &put.item.unwrap_or_default())?,
                (None, delete) => {
                    let key = delete.and_then(|delete| delete.key).unwrap_or_default();
                    keys::check_key(&table, &key)?;
                    ItemWrite {
                        action: Some(item_write::Action::Delete(WriteDelete {})),
                        ..new_item_write(&table, &key)
                    }
                }
            };
            if !seen.insert(write.key.clone()) {
                return Err(duplicate_keys_error().into());
            }
            size.add(&write)?;
            all.push(write);
            of_table.push(tables.len());
        }
        tables.push(table);
    }
    let mut units: BTreeMap<String, f64> = BTreeMap::new();
    for (tables, writes, of_table) in by_partition.into_values() {
        let actions: Vec<_> = writes.iter().map(|write| write.action.clone()).collect();
        let writes = WriteItems {
            writes,
            ..WriteItems::default()
        };
        super::quota::check_storage_quota(cx, &tables, &writes.writes).await?;
        let done = super::feeds::write_traced(cx, &tables, writes).await?;
        for ((result, action), index) in done.results.iter().zip(&actions).zip(of_table) {
            let Some(table) = tables.get(index) else {
                continue;
            };
            errors::check_write_result(table, action.as_ref(), result)?;
            *units.entry(table.row.name.clone()).or_default() += write_units(result.item_bytes);
        }
    }
    let consumed = units
        .into_iter()
        .map(|(table_name, capacity_units)| ConsumedCapacity {
            table_name,
            capacity_units,
        });
    Ok(BatchWriteItemResponse {
        consumed_capacity: is_capacity_requested(request.return_consumed_capacity.as_ref())
            .then(|| consumed.collect()),
        ..BatchWriteItemResponse::default()
    })
}

fn build_put(table: &Table, item: &Item) -> Result<ItemWrite, DynamoDbError> {
    keys::check_item(table, item)?;
    Ok(ItemWrite {
        key: encode_key(table, item),
        action: Some(item_write::Action::Put(encode_item(item))),
        ..new_item_write(table, item)
    })
}
