//! `TransactWriteItems` and `TransactGetItems`: one command to, or one read from, the partition that holds all tables
//! of an account in a region.

use std::collections::BTreeSet;
use std::sync::Arc;

use levada_broker::Table;
use levada_engine::proto::{
    ItemRead, ItemWrite, ReadItems, TokenResult, WriteCheck, WriteDelete, WriteItems, WriteStatus,
    item_write,
};
use levada_host::Failure;
use levada_types::attribute::{encode_item, item_size};
use levada_types::limits::TRANSACTION_BYTES_MAX;
use levada_wire::AwsError;
use prost::Message as _;
use sha2::{Digest, Sha256};

use super::context::Context;
use super::items::{is_capacity_requested, new_item_read, new_item_write, read_units, write_units};
use super::size::EncodedSize;
use super::{convert, errors, keys};
use crate::codec::{
    ConsumedCapacity, DynamoDbError, DynamoDbErrorKind, EncodedItem, ItemResponse, TransactAction,
    TransactGetItemsRequest, TransactGetItemsResponse, TransactWriteItem,
    TransactWriteItemsRequest, TransactWriteItemsResponse,
};

/// Rejects tables in different partitions. All tables of an account in a region share one.
fn check_same_partition(tables: &[Arc<Table>]) -> Result<(), DynamoDbError> {
    let partitions: BTreeSet<u32> = tables.iter().map(|table| table.row.partition).collect();
    if partitions.len() <= 1 {
        return Ok(());
    }
    Err(DynamoDbError::validation(
        "All tables in a transaction must be in the same partition; use tables from one account and region",
    ))
}

pub(super) async fn write(
    cx: &Context<'_>,
    request: TransactWriteItemsRequest,
) -> Result<TransactWriteItemsResponse, Failure> {
    let mut tables: Vec<Arc<Table>> = Vec::new();
    let mut writes = Vec::new();
    let mut seen = BTreeSet::new();
    let mut bytes = 0;
    let mut size = EncodedSize::default();
    for one in request.transact_items.iter().flatten() {
        let (table, write) = to_item_write(cx, one, &mut bytes).await?;
        if !seen.insert((write.table, write.key.clone())) {
            return Err(DynamoDbError::validation(
                "Transaction request cannot include multiple operations on one item",
            )
            .into());
        }
        size.add(&write)?;
        tables.push(table);
        writes.push(write);
    }
    if bytes > TRANSACTION_BYTES_MAX {
        return Err(DynamoDbError::validation(
            "Collection size of items in the transaction has exceeded the maximum allowed size",
        )
        .into());
    }
    check_same_partition(&tables)?;
    let actions: Vec<_> = writes.iter().map(|write| write.action.clone()).collect();
    let (token, fingerprint) = match &request.client_request_token {
        Some(token) => (hash_idempotency_token(cx, token), fingerprint(&writes)),
        None => Default::default(),
    };
    let writes = WriteItems {
        writes,
        token,
        fingerprint,
        ..WriteItems::default()
    };
    super::quota::check_storage_quota(cx, &tables, &writes.writes).await?;
    let done = super::feeds::write_traced(cx, &tables, writes).await?;
    match done.token() {
        TokenResult::New => {}
        TokenResult::DoneBefore => return Ok(TransactWriteItemsResponse::default()),
        TokenResult::OtherRequest => {
            return Err(DynamoDbError::new(
                DynamoDbErrorKind::IdempotentParameterMismatch,
                "Request parameters do not match those of an earlier transaction with the same client token",
            )
            .into());
        }
    }
    let results = || done.results.iter().zip(&tables).zip(&actions);
    if done
        .results
        .iter()
        .any(|result| result.status() == WriteStatus::Malformed)
    {
        return Err(AwsError::internal_failure().into());
    }
    if done
        .results
        .iter()
        .any(|result| result.status() != WriteStatus::Done)
    {
        let reasons = results().map(|((result, table), action)| {
            errors::cancellation_reason(table, action.as_ref(), result)
        });
        return Err(DynamoDbError::canceled(reasons.collect()).into());
    }
    // AWS counts the writes of a transaction twice.
    let units = results().map(|((result, table), _)| (table, 2.0 * write_units(result.item_bytes)));
    let returns_capacity = is_capacity_requested(request.return_consumed_capacity.as_ref());
    Ok(TransactWriteItemsResponse {
        consumed_capacity: returns_capacity.then(|| capacity_by_table(units)),
    })
}

fn capacity_by_table<'a>(
    units: impl Iterator<Item = (&'a Arc<Table>, f64)>,
) -> Vec<ConsumedCapacity> {
    let mut sums: Vec<ConsumedCapacity> = Vec::new();
    for (table, units) in units {
        match sums.iter_mut().find(|sum| sum.table_name == table.row.name) {
            Some(sum) => sum.capacity_units += units,
            None => sums.push(ConsumedCapacity {
                table_name: table.row.name.clone(),
                capacity_units: units,
            }),
        }
    }
    sums
}

async fn to_item_write(
    cx: &Context<'_>,
    one: &TransactWriteItem,
    bytes: &mut usize,
) -> Result<(Arc<Table>, ItemWrite), Failure> {
    let parsed = one.parse()?;
    // IAM has no transaction actions: each write requires the permission for its own action.
    let cx = cx.with_action(match parsed.action {
        TransactAction::Check(_) => "ConditionCheckItem",
        TransactAction::Put(_) => "PutItem",
        TransactAction::Delete(_) => "DeleteItem",
        TransactAction::Update(..) => "UpdateItem",
    });
    let table = cx.table(Some(parsed.table)).await?;
    let (item, action) = match parsed.action {
        TransactAction::Put(item) => {
            keys::check_item(&table, item)?;
            (item, item_write::Action::Put(encode_item(item)))
        }
        TransactAction::Check(key) => (key, item_write::Action::Check(WriteCheck {})),
        TransactAction::Delete(key) => (key, item_write::Action::Delete(WriteDelete {})),
        TransactAction::Update(key, update) => {
            keys::reject_key_update(&table, update.paths().map(|path| path.first()))?;
            (key, item_write::Action::Update(convert::update(update)))
        }
    };
    if !matches!(action, item_write::Action::Put(_)) {
        keys::check_key(&table, item)?;
    }
    *bytes += item_size(item);
    let write = ItemWrite {
        condition: convert::condition(parsed.condition),
        action: Some(action),
        item_on_failure: parsed.item_on_failure,
        ..new_item_write(&table, item)
    };
    Ok((table, write))
}

/// The first 16 bytes of a hash of a caller's idempotency token.
fn hash_idempotency_token(cx: &Context<'_>, token: &str) -> bytes::Bytes {
    let mut hash = Sha256::new();
    hash.update(cx.caller.account.to_string());
    hash.update([0]);
    hash.update(cx.caller.region.as_str());
    hash.update([0]);
    hash.update(token);
    bytes::Bytes::copy_from_slice(&hash.finalize()[..16])
}

/// Hashes the writes to 16 bytes. Table versions are excluded, so a retry after a table update has the same
/// fingerprint.
fn fingerprint(writes: &[ItemWrite]) -> bytes::Bytes {
    let mut hash = Sha256::new();
    for write in writes {
        let plain = ItemWrite {
            version: 0,
            ..write.clone()
        };
        hash.update(plain.encode_length_delimited_to_vec());
    }
    bytes::Bytes::copy_from_slice(&hash.finalize()[..16])
}

pub(super) async fn get(
    cx: &Context<'_>,
    request: TransactGetItemsRequest,
) -> Result<TransactGetItemsResponse, Failure> {
    let mut tables = Vec::new();
    let mut reads = Vec::new();
    let mut size = EncodedSize::default();
    for one in request.transact_items.iter().flatten() {
        let Some(get) = &one.get else { continue };
        let table = cx
            .with_action("GetItem")
            .table(get.table_name.as_deref())
            .await?;
        let key = get.key.clone().unwrap_or_default();
        keys::check_key(&table, &key)?;
        let read = ItemRead {
            projection: convert::paths(get.projection()?),
            ..new_item_read(&table, &key)
        };
        size.add(&read)?;
        reads.push(read);
        tables.push(table);
    }
    check_same_partition(&tables)?;
    let read = ReadItems {
        reads,
        bytes_max: TRANSACTION_BYTES_MAX as u64,
    };
    let reply = cx.broker.tables().read_items(&tables, &read).await?;
    if reply.too_large {
        return Err(DynamoDbError::validation(
            "Collection size of items in the transaction has exceeded the maximum allowed size",
        )
        .into());
    }
    let responses = reply.items.iter().map(|item| ItemResponse {
        item: EncodedItem::new(&item.item),
    });
    let responses = responses.collect();
    let returns_capacity = is_capacity_requested(request.return_consumed_capacity.as_ref());
    let units = tables.iter().zip(&reply.items);
    let units = units.map(|(table, item)| (table, 2.0 * read_units(item.item_bytes, Some(true))));
    Ok(TransactGetItemsResponse {
        responses,
        consumed_capacity: returns_capacity.then(|| capacity_by_table(units)),
    })
}
