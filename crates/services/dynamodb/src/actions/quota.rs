//! Applies the storage quota to writes. Stream consumers store leases and checkpoints in tables, so small writes that
//! cannot add much data are accepted even when the account is full.

use std::sync::Arc;

use levada_broker::{StoredBytes, Table};
use levada_engine::proto::item_write::Action;
use levada_engine::proto::{ItemRead, ItemWrite, ReadItems};
use levada_host::Failure;
use prost::Message as _;

use super::context::Context;

/// The largest write, and the largest existing item, that is treated as a checkpoint.
const CHECKPOINT_BYTES_MAX: usize = 4 * 1024;
/// A table smaller than this accepts new lease items even when the account is over quota. It fits the leases of a few
/// thousand shards.
const LEASE_TABLE_BYTES_MAX: u64 = 1024 * 1024;
/// In a table smaller than this, existing items may grow even when the account is over quota.
const CHECKPOINT_TABLE_BYTES_MAX: u64 = StoredBytes::SMALL_TABLE_BYTES_MAX;

pub(super) async fn check_storage_quota(
    cx: &Context<'_>,
    tables: &[Arc<Table>],
    writes: &[ItemWrite],
) -> Result<(), Failure> {
    let quotas = &cx.host.quotas;
    if !quotas.applies_to(cx.caller) {
        return Ok(());
    }
    for (index, table) in tables.iter().enumerate() {
        let id = table.row.table;
        let stores = |write: &&ItemWrite| {
            write.table == id && matches!(write.action, Some(Action::Put(_) | Action::Update(_)))
        };
        let writes: Vec<&ItemWrite> = writes.iter().filter(stores).collect();
        let is_repeated = tables[..index]
            .iter()
            .any(|earlier| earlier.row.table == id);
        let bytes = writes.iter().map(|write| write.encoded_len()).sum();
        if is_repeated || writes.is_empty() || quotas.try_store(table.account, bytes).await {
            continue;
        }
        for write in writes {
            if !is_quota_exempt(cx, table, write).await? {
                return Err(quotas
                    .reject_write(table.account)
                    .error("dynamodb", "PutItem")
                    .into());
            }
        }
    }
    Ok(())
}

async fn is_quota_exempt(
    cx: &Context<'_>,
    table: &Arc<Table>,
    write: &ItemWrite,
) -> Result<bool, Failure> {
    // A table with a change feed is not exempt from the quota, because every write adds a record to the feed.
    if write.encoded_len() > CHECKPOINT_BYTES_MAX || !table.row.feeds.is_empty() {
        return Ok(false);
    }
    let read = ReadItems {
        reads: vec![ItemRead {
            table: write.table,
            version: write.version,
            key: write.key.clone(),
            projection: Vec::new(),
        }],
        bytes_max: LEASE_TABLE_BYTES_MAX,
    };
    let response = cx
        .broker
        .tables()
        .read_items(std::slice::from_ref(table), &read)
        .await?;
    if let Some(existing) = response
        .items
        .first()
        .filter(|found| !found.item.is_empty())
    {
        if matches!(&write.action, Some(Action::Put(item)) if item.len() <= existing.item.len()) {
            return Ok(true);
        }
        return Ok(existing.item.len() <= CHECKPOINT_BYTES_MAX
            && is_below_growth_limit(cx, table, CHECKPOINT_TABLE_BYTES_MAX).await?);
    }
    let may_be_lease =
        !write.condition.is_empty() || matches!(write.action, Some(Action::Update(_)));
    Ok(may_be_lease && is_below_growth_limit(cx, table, LEASE_TABLE_BYTES_MAX).await?)
}

/// Whether both the table's size and the combined growth of the account's tables are below `bytes_max`. The second
/// check prevents an account from gaining space by creating more tables.
async fn is_below_growth_limit(
    cx: &Context<'_>,
    table: &Table,
    bytes_max: u64,
) -> Result<bool, Failure> {
    Ok(cx.broker.tables().size(table).await?.bytes < bytes_max
        && cx.host.quotas.table_growth(table.account) < bytes_max)
}
