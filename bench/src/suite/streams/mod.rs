//! The benchmarks of Kinesis streams.

pub(super) mod backlog;
pub(super) mod tail;
pub(super) mod throughput;
pub(super) mod tiering;

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::http::{self, Api};

/// The time limit for a stream to become active.
const ACTIVE_TIMEOUT: Duration = Duration::from_secs(120);

/// The interval between status checks of a new stream or consumer.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The maximum page size of ListShards.
const LISTED_MAX: usize = 1_000;

/// Creates a stream, waits until it is active, and returns its shard IDs.
pub(crate) async fn create(
    endpoint: &str,
    stream: &str,
    shards: u32,
) -> Result<Vec<String>, String> {
    let body = json!({"StreamName": stream, "ShardCount": shards});
    call(endpoint, "CreateStream", &body).await?;
    let named = json!({"StreamName": stream});
    let status = ["StreamDescriptionSummary", "StreamStatus"];
    active(endpoint, "DescribeStreamSummary", &named, status).await?;
    let ids = self::shards(endpoint, stream).await?;
    if ids.len() == shards as usize {
        Ok(ids)
    } else {
        Err(format!("{stream} has the shards {ids:?}"))
    }
}

/// The ids of a stream's shards.
pub(crate) async fn shards(endpoint: &str, stream: &str) -> Result<Vec<String>, String> {
    let body = json!({"StreamName": stream, "MaxResults": LISTED_MAX});
    let listed = call(endpoint, "ListShards", &body).await?;
    let ids = listed["Shards"].as_array().map(|shards| {
        let ids = shards.iter().filter_map(|shard| shard["ShardId"].as_str());
        ids.map(str::to_owned).collect()
    });
    ids.ok_or_else(|| format!("ListShards returned {listed}"))
}

/// Deletes a stream.
async fn delete(endpoint: &str, stream: &str) -> Result<(), String> {
    let body = json!({"StreamName": stream});
    call(endpoint, "DeleteStream", &body).await.map(|_| ())
}

/// Polls a description until its member `outer.inner` is `ACTIVE`.
async fn active(
    endpoint: &str,
    action: &str,
    body: &Value,
    [outer, inner]: [&str; 2],
) -> Result<(), String> {
    let started = Instant::now();
    loop {
        let described = call(endpoint, action, body).await?;
        if described[outer][inner] == "ACTIVE" {
            return Ok(());
        }
        if started.elapsed() > ACTIVE_TIMEOUT {
            return Err(format!("{action} still returns {described}"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn call(endpoint: &str, action: &str, body: &Value) -> Result<Value, String> {
    let response = http::once(endpoint, Api::Kinesis, action, body).await;
    response.map_err(|error| format!("{action}: {error}"))
}
