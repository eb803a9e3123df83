//! Names a resource in reports for operators.

use levada_engine::Catalog;
use levada_types::ResourceId;

/// The prefix of the names of the blob stores that back S3 buckets.
const BUCKET_PREFIX: &str = ":s3:";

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
