//! Finds the name and the owner of a resource.

use levada_engine::Catalog;
use levada_types::{AccountId, ResourceId};

/// The prefix of the names of the blob stores that back S3 buckets.
const BUCKET_PREFIX: &str = ":s3:";
/// The region of the streams that hold the metrics of all accounts.
const METRICS_REGION: &str = "us-east-1-metrics";

/// The kind, account, region and name of the resource that owns a log.
pub fn resource_name(id: ResourceId, catalog: &Catalog) -> String {
    let queue = catalog.queue_or_delivery_queue(id);
    let (kind, account, region, name) = if let Some(row) = &queue {
        if row.subscription != 0 {
            return format!(
                "push subscription backlog {}/{}/{}",
                row.account, row.region, row.subscription
            );
        }
        ("queue", &row.account, &row.region, &row.name)
    } else if let Some((row, _)) = catalog.shard_of(id) {
        ("stream", &row.account, &row.region, &row.name)
    } else if let Some(row) = catalog.table(id.0) {
        if let Some(bucket) = row.name.strip_prefix(BUCKET_PREFIX) {
            return format!("bucket {}/{bucket}", row.blob_owner);
        }
        ("table", &row.account, &row.region, &row.name)
    } else if let Some(row) = catalog.topic(id.0) {
        ("topic", &row.account, &row.region, &row.name)
    } else {
        return format!("resource {}", id.0);
    };
    format!("{kind} {account}/{region}/{name}")
}

/// The account that a resource's data counts against; `None` for a deleted resource, and for data that all accounts share.
pub fn resource_owner(catalog: &Catalog, id: ResourceId) -> Option<AccountId> {
    // A delivery queue without its own catalog row counts against the owner of its subscription's topic.
    let id = match id.subscription() {
        Some(number) => ResourceId(catalog.subscription(number)?.topic),
        None => id,
    };
    let account = if let Some(queue) = catalog.queue(id) {
        &queue.account
    } else if let Some(topic) = catalog.topic(id.0) {
        &topic.account
    } else if let Some(table) = catalog.table(id.0) {
        // Only internal tables and blob stores can have a colon in their name.
        if table.name.starts_with(':') || !table.blob_owner.is_empty() {
            &table.blob_owner
        } else {
            &table.account
        }
    } else {
        let (stream, _) = catalog.shard_of(id)?;
        if stream.region == METRICS_REGION && stream.account.parse() == Ok(AccountId::DEFAULT) {
            return None;
        }
        &stream.account
    };
    account.parse().ok()
}
