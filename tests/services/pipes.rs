//! Pipes with a stream source: batching windows, rejected records, and routes that compete for memory.

use serde_json::{Value, json};

use crate::harness::{Node, TestResult, run, sleep_secs};
use crate::resources::{Queue, ROLE, Stream, base64, merged};

/// Creates a pipe that passes on the data of each record.
async fn create_pipe(
    node: &Node,
    name: &str,
    source: &Stream,
    target: &str,
    stream: &Value,
) -> TestResult {
    let stream = merged(json!({"StartingPosition": "TRIM_HORIZON"}), stream);
    let input = json!({
        "RoleArn": ROLE,
        "Source": source.arn,
        "SourceParameters": {"KinesisStreamParameters": stream},
        "Target": target,
        "TargetParameters": {"InputTemplate": "<$.data>"},
    });
    let route = format!("POST /v1/pipes/{name}");
    node.rest("pipes", &route, input).await?;
    Ok(())
}

async fn put(stream: &Stream, data: &str) -> TestResult {
    let input = json!({"Data": base64(data), "PartitionKey": "key"});
    stream.call("PutRecord", input).await?;
    Ok(())
}

#[test]
fn a_batching_window_ends_by_time_count_or_size() {
    run(async |node| {
        let (source, target) = (
            Stream::create(node, "in").await?,
            Queue::create(node, "out").await?,
        );
        let batching = json!({"BatchSize": 7, "MaximumBatchingWindowInSeconds": 60});
        create_pipe(node, "pipe", &source, &target.arn, &batching).await?;
        let delivered_after = async |secs| {
            sleep_secs(secs).await;
            TestResult::Ok(target.counts().await?[0])
        };
        put(&source, "first").await?;
        assert_eq!(delivered_after(40.0).await?, 0);
        put(&source, "second").await?;
        assert_eq!(delivered_after(15.0).await?, 0);
        assert_eq!(delivered_after(10.0).await?, 2);

        for count in 1..=7 {
            put(&source, "small").await?;
            assert_eq!(delivered_after(2.0).await?, if count == 7 { 9 } else { 2 });
        }

        // The sixth does not fit into the batch, and starts the next window.
        for count in 1..=6 {
            put(&source, &"x".repeat(1_000_000)).await?;
            assert_eq!(delivered_after(2.0).await?, if count == 6 { 14 } else { 9 });
        }
        Ok(())
    });
}

#[test]
fn a_rejected_record_is_dead_lettered_although_retries_are_unlimited() {
    run(async |node| {
        let (source, dead) = (
            Stream::create(node, "in").await?,
            Queue::create(node, "dead").await?,
        );
        let target =
            Queue::with_attributes(node, "out", json!({"MaximumMessageSize": "1024"})).await?;
        for data in ["before", &"x".repeat(2_000), "after"] {
            put(&source, data).await?;
        }
        let failures = json!({"DeadLetterConfig": {"Arn": dead.arn}});
        create_pipe(node, "pipe", &source, &target.arn, &failures).await?;
        sleep_secs(30.0).await;
        assert_eq!([target.counts().await?[0], dead.counts().await?[0]], [2, 1]);
        Ok(())
    });
}

#[test]
fn a_retry_repeats_no_delivered_record() {
    run(async |node| {
        let source = Stream::create(node, "in").await?;
        let target =
            Queue::with_attributes(node, "out", json!({"MaximumMessageSize": "1024"})).await?;
        put(&source, &"x".repeat(2_000)).await?;
        source.put("another key").await?;
        create_pipe(node, "pipe", &source, &target.arn, &json!({})).await?;
        sleep_secs(300.0).await;
        assert_eq!(target.counts().await?[0], 1);
        let larger = json!({"Attributes": {"MaximumMessageSize": "4096"}});
        target.call("SetQueueAttributes", larger).await?;
        sleep_secs(30.0).await;
        assert_eq!(target.counts().await?[0], 2);
        Ok(())
    });
}
