//! Who reads a stream by Amazon's client library, and how far behind, as its lease tables say. `levada lease` tells the same.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use serde_json::{Value, json};

use crate::documents::Refusal;
use crate::view::View;
use crate::words::{list, text};

/// The hash key of lease tables, in every version of the library.
const LEASE_KEY: &str = "leaseKey";
/// Tables that are looked at for leases.
const TABLES_MAX: usize = 50;
/// Shards of one application of which it is asked how far behind it is.
const SHARDS_MAX: usize = 20;

/// An application that reads a stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reader {
    pub(crate) application: String,
    pub(crate) workers: usize,
    /// Shards that no worker has.
    pub(crate) unowned: usize,
    /// Of the shard that is furthest behind.
    pub(crate) behind_ms: Option<u64>,
}

/// The applications that read it.
pub(crate) async fn readers(view: &View<'_>, stream: &str) -> Result<Vec<Reader>, Refusal> {
    let tables = view
        .call(
            "DynamoDB_20120810.ListTables",
            json!({ "Limit": TABLES_MAX }),
        )
        .await?;
    let asked = list(&tables["TableNames"]).map(|name| reader(view, stream, text(name)));
    Ok(join_all(asked).await.into_iter().flatten().collect())
}

async fn reader(view: &View<'_>, stream: &str, table: String) -> Option<Reader> {
    let described = view
        .call(
            "DynamoDB_20120810.DescribeTable",
            json!({ "TableName": table }),
        )
        .await
        .ok()?;
    let mut keys = list(&described["Table"]["KeySchema"]);
    keys.find(|key| key["AttributeName"] == LEASE_KEY)?;
    let scanned = view
        .call("DynamoDB_20120810.Scan", json!({ "TableName": table }))
        .await
        .ok()?;
    let leases: BTreeMap<String, (&Value, String)> = list(&scanned["Items"])
        .filter_map(|item| lease(item, stream))
        .collect();
    let asked = leases
        .iter()
        .take(SHARDS_MAX)
        .map(|(shard, (_, checkpoint))| behind_ms(view, stream, shard, checkpoint));
    let behind: Vec<Result<Option<u64>, Refusal>> = join_all(asked).await;
    // Positions of another stream are none of this one.
    if leases.is_empty() || behind.iter().all(Result::is_err) {
        return None;
    }
    let owners = leases
        .values()
        .filter_map(|(item, _)| item["leaseOwner"]["S"].as_str());
    let owned = owners.clone().count();
    Some(Reader {
        workers: owners.collect::<BTreeSet<_>>().len(),
        unowned: leases.len() - owned,
        behind_ms: behind.into_iter().filter_map(Result::ok).flatten().max(),
        application: table,
    })
}

/// The shard and checkpoint of an item, if it is a lease on this stream, or does not say on which.
fn lease<'i>(item: &'i Value, stream: &str) -> Option<(String, (&'i Value, String))> {
    let key = item[LEASE_KEY]["S"].as_str()?;
    let checkpoint = item["checkpoint"]["S"].as_str()?;
    // An application that reads several streams has keys such as account:stream:creation:shard.
    let parts: Vec<&str> = key.split(':').collect();
    let shard = match parts[..] {
        [_, of, _, shard] if of == stream => shard,
        [shard] => shard,
        _ => return None,
    };
    let is_over = checkpoint == "SHARD_END";
    (!is_over).then(|| (shard.to_owned(), (item, checkpoint.to_owned())))
}

/// The age of the first record behind a checkpoint: 0 if there is none, `None` if the checkpoint is no position.
async fn behind_ms(
    view: &View<'_>,
    stream: &str,
    shard: &str,
    checkpoint: &str,
) -> Result<Option<u64>, Refusal> {
    let mut request = json!({ "StreamName": stream, "ShardId": shard });
    match checkpoint {
        "TRIM_HORIZON" => request["ShardIteratorType"] = json!("TRIM_HORIZON"),
        number if number.bytes().all(|byte| byte.is_ascii_digit()) => {
            request["ShardIteratorType"] = json!("AFTER_SEQUENCE_NUMBER");
            request["StartingSequenceNumber"] = json!(number);
        }
        _ => return Ok(None),
    }
    let iterator = view
        .call("Kinesis_20131202.GetShardIterator", request)
        .await?;
    let request = json!({ "ShardIterator": iterator["ShardIterator"], "Limit": 1 });
    let found = view.call("Kinesis_20131202.GetRecords", request).await?;
    let arrived = list(&found["Records"])
        .next()
        .and_then(|record| record["ApproximateArrivalTimestamp"].as_f64());
    Ok(Some(arrived.map_or(0, |s| {
        view.now_ms.saturating_sub((s * 1_000.0) as u64)
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leases_of_other_streams_are_left_out() {
        let item = |key: &str| json!({ "leaseKey": { "S": key }, "checkpoint": { "S": "12" } });
        let shard = |key: &str| lease(&item(key), "orders").map(|(shard, _)| shard);
        assert_eq!(
            shard("shardId-000000000001").as_deref(),
            Some("shardId-000000000001")
        );
        assert_eq!(
            shard("1:orders:170:shardId-000000000002").as_deref(),
            Some("shardId-000000000002")
        );
        assert_eq!(shard("1:clicks:170:shardId-000000000002"), None);
        assert_eq!(
            lease(&json!({ "leaseKey": { "S": "Leader" } }), "orders"),
            None
        );
    }
}
