//! `PutItem`, `GetItem`, `UpdateItem`, `DeleteItem`.

use std::sync::Arc;

use levada_broker::Table;
use levada_engine::proto::{
    ItemRead, ItemWrite, ReadItems, Returned, WriteDelete, WriteItems, item_write,
};
use levada_host::Failure;
use levada_types::Item;
use levada_types::attribute::{decode_item, encode_item};

use super::context::Context;
use super::size::EncodedSize;
use super::{convert, errors, keys};
use crate::codec::{
    ConsumedCapacity, DeleteItemRequest, GetItemRequest, GetItemResponse, PutItemRequest,
    ReturnValues, UpdateItemRequest, WriteItemResponse,
};

/// The item bytes that one write capacity unit covers.
const WRITE_UNIT_BYTES: u64 = 1_024;
/// The item bytes that one read capacity unit covers.
const READ_UNIT_BYTES: u64 = 4_096;

/// Whether the response should include the consumed capacity.
pub(super) fn is_capacity_requested(return_capacity: Option<&String>) -> bool {
    return_capacity.is_some_and(|return_capacity| return_capacity != "NONE")
}

/// The write capacity units of an item.
pub(super) fn write_units(bytes: u64) -> f64 {
    bytes.div_ceil(WRITE_UNIT_BYTES).max(1) as f64
}

/// The read capacity units of an item. As on AWS, an eventually consistent read costs half, although Levada always
/// reads consistently.
pub(super) fn read_units(bytes: u64, consistent: Option<bool>) -> f64 {
    let units = bytes.div_ceil(READ_UNIT_BYTES).max(1) as f64;
    if consistent == Some(true) {
        units
    } else {
        units / 2.0
    }
}

/// The consumed capacity, if it was requested.
pub(super) fn capacity(
    return_capacity: Option<&String>,
    table: &Table,
    units: f64,
) -> Option<ConsumedCapacity> {
    is_capacity_requested(return_capacity).then(|| ConsumedCapacity {
        table_name: table.row.name.clone(),
        capacity_units: units,
    })
}

fn returned(values: ReturnValues) -> i32 {
    match values {
        ReturnValues::None => Returned::None,
        ReturnValues::AllOld => Returned::AllOld,
        ReturnValues::UpdatedOld => Returned::UpdatedOld,
        ReturnValues::AllNew => Returned::AllNew,
        ReturnValues::UpdatedNew => Returned::UpdatedNew,
    }
    .into()
}

/// Encodes the key attributes of an item.
pub(super) fn encode_key(table: &Table, item: &Item) -> bytes::Bytes {
    let schema = keys::schema(table);
    let parts = keys::key_attributes(&schema);
    let found = parts.filter_map(|part| item.get_key_value(&part.name));
    let key: Item = found
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    encode_item(&key)
}

/// Builds a write for one item. The caller sets the action.
pub(super) fn new_item_write(table: &Table, key: &Item) -> ItemWrite {
    ItemWrite {
        table: table.row.table,
        version: table.row.config_version,
        key: encode_key(table, key),
        ..ItemWrite::default()
    }
}

/// Executes one write.
async fn write_one(
    cx: &Context<'_>,
    table: Arc<Table>,
    write: ItemWrite,
    return_capacity: Option<&String>,
) -> Result<WriteItemResponse, Failure> {
    EncodedSize::default().add(&write)?;
    let action = write.action.clone();
    let writes = WriteItems {
        writes: vec![write],
        ..WriteItems::default()
    };
    super::quota::check_storage_quota(cx, std::slice::from_ref(&table), &writes.writes).await?;
    let done = super::feeds::write_traced(cx, std::slice::from_ref(&table), writes).await?;
    let result = done.results.into_iter().next().unwrap_or_default();
    errors::check_write_result(&table, action.as_ref(), &result)?;
    Ok(WriteItemResponse {
        attributes: errors::returned(&result)?,
        consumed_capacity: capacity(return_capacity, &table, write_units(result.item_bytes)),
    })
}

pub(super) async fn put(
    cx: &Context<'_>,
    request: PutItemRequest,
) -> Result<WriteItemResponse, Failure> {
    let condition = request.condition()?;
    let table = cx.table(request.table_name.as_deref()).await?;
    let item = request.item.as_ref().cloned().unwrap_or_default();
    keys::check_item(&table, &item)?;
    let write = ItemWrite {
        condition: convert::condition(condition),
        action: Some(item_write::Action::Put(encode_item(&item))),
        returned: returned(request.returned()),
        item_on_failure: request.item_on_failure(),
        ..new_item_write(&table, &item)
    };
    write_one(cx, table, write, request.return_consumed_capacity.as_ref()).await
}

pub(super) async fn delete(
    cx: &Context<'_>,
    request: DeleteItemRequest,
) -> Result<WriteItemResponse, Failure> {
    let condition = request.condition()?;
    let table = cx.table(request.table_name.as_deref()).await?;
    let key = request.key.as_ref().cloned().unwrap_or_default();
    keys::check_key(&table, &key)?;
    let write = ItemWrite {
        condition: convert::condition(condition),
        action: Some(item_write::Action::Delete(WriteDelete {})),
        returned: returned(request.returned()),
        item_on_failure: request.item_on_failure(),
        ..new_item_write(&table, &key)
    };
    write_one(cx, table, write, request.return_consumed_capacity.as_ref()).await
}

pub(super) async fn update(
    cx: &Context<'_>,
    request: UpdateItemRequest,
) -> Result<WriteItemResponse, Failure> {
    let (condition, update) = request.parse_expressions()?;
    let table = cx.table(request.table_name.as_deref()).await?;
    let key = request.key.as_ref().cloned().unwrap_or_default();
    keys::check_key(&table, &key)?;
    keys::reject_key_update(&table, update.paths().map(|path| path.first()))?;
    let write = ItemWrite {
        condition: convert::condition(condition),
        action: Some(item_write::Action::Update(convert::update(update))),
        returned: returned(request.returned()),
        item_on_failure: request.item_on_failure(),
        ..new_item_write(&table, &key)
    };
    write_one(cx, table, write, request.return_consumed_capacity.as_ref()).await
}

/// Builds a read for the item with this key.
pub(super) fn new_item_read(table: &Table, key: &Item) -> ItemRead {
    ItemRead {
        table: table.row.table,
        version: table.row.config_version,
        key: encode_item(key),
        projection: Vec::new(),
    }
}

/// Decodes an item that was read. Empty bytes mean that the item does not exist.
pub(super) fn decode_found_item(item: &[u8]) -> Result<Option<Item>, Failure> {
    if item.is_empty() {
        return Ok(None);
    }
    let item = decode_item(item).map_err(|_| errors::unreadable_item_error())?;
    Ok(Some(item))
}

pub(super) async fn get(
    cx: &Context<'_>,
    request: GetItemRequest,
) -> Result<GetItemResponse, Failure> {
    let projection = request.projection()?;
    let table = cx.table(request.table_name.as_deref()).await?;
    let key = request.key.clone().unwrap_or_default();
    keys::check_key(&table, &key)?;
    let read = ItemRead {
        projection: convert::paths(projection),
        ..new_item_read(&table, &key)
    };
    let read = ReadItems {
        reads: vec![read],
        bytes_max: u64::MAX,
    };
    let reply = cx
        .broker
        .tables()
        .read_items(std::slice::from_ref(&table), &read)
        .await?;
    let item = reply.items.into_iter().next().unwrap_or_default();
    let units = read_units(item.item_bytes, request.consistent_read);
    Ok(GetItemResponse {
        item: decode_found_item(&item.item)?,
        consumed_capacity: capacity(request.return_consumed_capacity.as_ref(), &table, units),
    })
}
