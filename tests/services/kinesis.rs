//! Kinesis: queues on streams, and enhanced fan-out.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::harness::{ExpectError as _, TestResult, eventually, run, sleep_secs};
use crate::resources::{
    Stream, StreamQueue, Subscription, base64, from_base64, items, merged, receive_at_least,
    sorted, text, texts,
};

const RECEIVE: &str = "ReceiveQueueRecords";
const RECEIVE_DEAD: &str = "ReceiveDeadLetterQueueRecords";
const ACKNOWLEDGE: &str = "AcknowledgeQueueRecords";
const ACKNOWLEDGE_DEAD: &str = "AcknowledgeDeadLetterQueueRecords";

async fn put(stream: &Stream, prefix: &str, count: usize) -> TestResult<Vec<String>> {
    let data: Vec<_> = (0..count)
        .map(|number| format!("{prefix}-{number}"))
        .collect();
    for data in &data {
        stream.put(data).await?;
    }
    Ok(data)
}

/// Receives exactly `count` records, and hides them for `visibility_secs` or else the queue's timeout.
async fn receive(
    queue: &StreamQueue,
    action: &str,
    count: usize,
    visibility_secs: Option<u32>,
) -> TestResult<Vec<Value>> {
    let mut input = json!({"WaitTimeSeconds": 1});
    if let Some(seconds) = visibility_secs {
        input["VisibilityTimeoutSeconds"] = seconds.into();
    }
    let records = receive_at_least(count, async || {
        let response = queue.call(action, input.clone()).await?;
        Ok(items(&response["QueueRecords"]))
    })
    .await?;
    assert_eq!(records.len(), count, "{records:?}");
    Ok(records)
}

fn entries(records: &[Value], members: &Value) -> Value {
    let entry = |record: &Value| merged(json!({"ReceiptHandle": record["ReceiptHandle"]}), members);
    json!({"Entries": Vec::from_iter(records.iter().map(entry))})
}

/// Calls an action with the records' receipt handles, which must all succeed.
async fn apply(queue: &StreamQueue, action: &str, records: &[Value]) -> TestResult {
    let response = queue.call(action, entries(records, &json!({}))).await?;
    assert_eq!(response["Failed"], json!([]));
    assert_eq!(items(&response["Successful"]).len(), records.len());
    Ok(())
}

fn data_of(records: &[Value]) -> Vec<String> {
    sorted(records.iter().map(|record| from_base64(&record["Data"])))
}

#[test]
fn a_queue_returns_the_original_data_of_compressed_records() {
    run(async |node| {
        let stream = Stream::on_demand(node, "clicks").await?;
        let queue = stream
            .create_queue("all", json!({"Type": "TRIM_HORIZON"}), json!({}))
            .await?;
        // The first 300 kB or so are sealed into a block, and the rest stays in memory.
        let data =
            Vec::from_iter((0..40).map(|number| format!("click {number:03} ").repeat(1_000)));
        let records = data
            .iter()
            .map(|data| json!({"PartitionKey": "k", "Data": base64(data)}));
        stream
            .call("PutRecords", json!({"Records": Vec::from_iter(records)}))
            .await?;
        assert_eq!(
            data_of(&receive(&queue, RECEIVE, data.len(), None).await?),
            data
        );
        Ok(())
    });
}

#[test]
fn a_queue_starts_at_its_starting_position() {
    run(async |node| {
        let stream = Stream::on_demand(node, "clicks").await?;
        let old = put(&stream, "old", 12).await?;
        sleep_secs(1.1).await;
        let between = node.now_ms() as f64 / 1_000.0;
        sleep_secs(1.1).await;
        let middle = put(&stream, "middle", 12).await?;
        let at_timestamp = json!({"Type": "AT_TIMESTAMP", "Timestamp": between});
        let queues = [
            stream
                .create_queue("all", json!({"Type": "TRIM_HORIZON"}), json!({}))
                .await?,
            stream
                .create_queue("middle", at_timestamp, json!({}))
                .await?,
            stream
                .create_queue("new", json!({"Type": "LATEST"}), json!({}))
                .await?,
        ];
        let batches = [old, middle, put(&stream, "new", 12).await?];
        let mut ids = BTreeMap::new();
        for (first, queue) in queues.iter().enumerate() {
            let expected = sorted(batches[first..].concat());
            let records = receive(queue, RECEIVE, expected.len(), Some(600)).await?;
            assert_eq!(data_of(&records), expected);
            for record in records {
                let (data, id) = (from_base64(&record["Data"]), text(&record["RecordId"]));
                assert_eq!(record["PartitionKey"], data);
                assert_eq!(
                    ids.entry(id).or_insert(data.clone()),
                    &data,
                    "two records have one ID"
                );
            }
            receive(queue, RECEIVE, 0, None).await?;
        }
        assert_eq!(ids.len(), 36, "a record has the same ID in every queue");
        let described = queues[1].call("DescribeQueue", json!({})).await?;
        let position =
            &described["QueueDescription"]["StreamConfigurationList"][0]["StartingPosition"];
        assert!((position["Timestamp"].as_f64().unwrap() - between).abs() < 0.01);
        Ok(())
    });
}

#[test]
fn only_unacknowledged_records_return_after_the_visibility_timeout() {
    run(async |node| {
        let stream = Stream::on_demand(node, "clicks").await?;
        let queue = stream
            .create_queue(
                "work",
                json!({"Type": "LATEST"}),
                json!({"VisibilityTimeoutSeconds": 2}),
            )
            .await?;
        put(&stream, "record", 4).await?;
        let first = receive(&queue, RECEIVE, 4, None).await?;
        assert!(first.iter().all(|record| record["ReceiveCount"] == 1));
        // The second call is a retry after a lost response.
        apply(&queue, ACKNOWLEDGE, &first[..2]).await?;
        apply(&queue, ACKNOWLEDGE, &first[..2]).await?;

        let second = receive(&queue, RECEIVE, 2, None).await?;
        assert_eq!(
            sorted(texts(&second, "RecordId")),
            sorted(texts(&first[2..], "RecordId"))
        );
        let earlier = |record: &Value| {
            first
                .iter()
                .find(|other| other["RecordId"] == record["RecordId"])
                .unwrap()
                .clone()
        };
        for record in &second {
            assert_eq!(record["ReceiveCount"], 2);
            assert_ne!(record["ReceiptHandle"], earlier(record)["ReceiptHandle"]);
            assert_eq!(
                record["FirstReceiveTimestamp"],
                earlier(record)["FirstReceiveTimestamp"]
            );
        }
        // An expired receipt handle still acknowledges its record.
        apply(
            &queue,
            ACKNOWLEDGE,
            &[earlier(&second[0]), second[1].clone()],
        )
        .await?;
        sleep_secs(2.1).await;
        receive(&queue, RECEIVE, 0, None).await?;
        assert_eq!(stream.read_all().await?.len(), 4);
        Ok(())
    });
}

#[test]
fn dead_letters_are_retained_and_can_be_restored() {
    run(async |node| {
        let stream = Stream::on_demand(node, "clicks").await?;
        let attributes =
            json!({"DeadLetterConfiguration": {"TargetType": "BUILT_IN", "MaxReceiveCount": 2}});
        let queue = stream
            .create_queue("work", json!({"Type": "LATEST"}), attributes)
            .await?;
        let data = put(&stream, "record", 2).await?;
        receive(&queue, RECEIVE, 2, Some(1)).await?;
        sleep_secs(1.1).await;
        let live = receive(&queue, RECEIVE, 2, Some(1)).await?;
        sleep_secs(1.1).await;
        receive(&queue, RECEIVE, 0, None).await?;
        let dead = receive(&queue, RECEIVE_DEAD, 2, Some(1)).await?;
        assert!(dead.iter().all(|record| record["ReceiveCount"] == 3));
        assert_eq!(data_of(&dead), data);
        for (action, code) in [
            (ACKNOWLEDGE, "ResourceNotFoundException"),
            (ACKNOWLEDGE_DEAD, "InvalidArgumentException"),
        ] {
            let response = queue.call(action, entries(&live[..1], &json!({}))).await?;
            assert_eq!(response["Successful"], json!([]));
            assert_eq!(texts(&items(&response["Failed"]), "ErrorCode"), [code]);
        }

        sleep_secs(1.1).await;
        let dead = receive(&queue, RECEIVE_DEAD, 2, Some(600)).await?;
        let release = entries(&dead, &json!({"VisibilityTimeoutSeconds": 0}));
        assert_eq!(
            queue
                .call("UpdateDeadLetterQueueRecordsVisibility", release)
                .await?["Failed"],
            json!([])
        );
        let dead = receive(&queue, RECEIVE_DEAD, 2, None).await?;
        apply(&queue, ACKNOWLEDGE_DEAD, &dead[..1]).await?;
        for _attempt in 0..2 {
            apply(&queue, "RestoreDeadLetterQueueRecords", &dead[1..]).await?;
        }
        let restored = receive(&queue, RECEIVE, 1, None).await?;
        assert_eq!(restored[0]["RecordId"], dead[1]["RecordId"]);
        assert_eq!(restored[0]["ReceiveCount"], 1);
        apply(&queue, ACKNOWLEDGE, &restored).await?;
        receive(&queue, RECEIVE, 0, None).await?;
        receive(&queue, RECEIVE_DEAD, 0, None).await.map(drop)
    });
}

#[test]
fn an_idle_subscription_gets_empty_events() {
    run(async |node| {
        let stream = Stream::create(node, "clicks").await?;
        let mut subscription = Subscription::open(node, &stream.register_consumer().await?).await?;
        let sequence_number = stream.put("a").await?;
        subscription.next_records().await;
        let idle_since_ms = node.now_ms();
        let event = subscription.next().await.unwrap().unwrap();
        assert_eq!(event["Records"], json!([]));
        assert!(text(&event["ContinuationSequenceNumber"]) > sequence_number);
        assert!(
            node.now_ms() - idle_since_ms < 10_000,
            "an SDK would time out"
        );
        Ok(())
    });
}

#[test]
fn a_subscription_can_be_replaced_after_five_seconds() {
    run(async |node| {
        let stream = Stream::create(node, "clicks").await?;
        let consumer = stream.register_consumer().await?;
        let mut first = Subscription::open(node, &consumer).await?;
        sleep_secs(4.5).await;
        Subscription::open(node, &consumer)
            .await
            .map(drop)
            .expect_error("ResourceInUseException");
        sleep_secs(1.0).await;
        let mut second = Subscription::open(node, &consumer).await?;
        stream.put("a").await?;
        while let Some(event) = first.next().await {
            assert_eq!(event.unwrap()["Records"], json!([]));
        }
        assert_eq!(
            data_of(&items(&second.next_records().await["Records"])),
            ["a"]
        );
        Ok(())
    });
}

#[test]
fn every_sequence_number_is_a_valid_starting_position() {
    run(async |node| {
        let stream = Stream::create(node, "clicks").await?;
        let consumer = stream.register_consumer().await?;
        let first_event = async |start: Value| {
            // A consumer can subscribe to a shard once in five seconds.
            sleep_secs(5.1).await;
            let mut subscription = Subscription::open_at(node, &consumer, start).await?;
            TestResult::Ok(subscription.next().await.unwrap().unwrap())
        };
        let continuation = async |kind: &str| {
            let event = first_event(json!({"Type": kind})).await?;
            TestResult::Ok(text(&event["ContinuationSequenceNumber"]))
        };
        let while_empty = continuation("LATEST").await?;
        let a = stream.put("a").await?;
        let with_records = continuation("TRIM_HORIZON").await?;
        let while_idle = continuation("LATEST").await?;
        let b = stream.put("b").await?;
        assert!(while_empty < a && a < while_idle && while_idle < b);
        let shard = json!({"ShardId": "shardId-000000000000"});
        let split = json!({"ShardToSplit": shard["ShardId"], "NewStartingHashKey": "9"});
        stream.call("SplitShard", split).await?;
        let mut range = Value::Null;
        eventually(async || {
            range = stream.call("ListShards", json!({})).await?["Shards"][0]["SequenceNumberRange"]
                .take();
            Ok(range["EndingSequenceNumber"].is_string())
        })
        .await?;
        let data = |response: Value| texts(&items(&response["Records"]), "PartitionKey").concat();
        for (number, at, after) in [
            (text(&range["StartingSequenceNumber"]), "ab", "ab"),
            (while_empty, "ab", "ab"),
            (a, "ab", "b"),
            (with_records, "ab", "b"),
            (while_idle, "b", "b"),
            (b, "b", ""),
            (text(&range["EndingSequenceNumber"]), "", ""),
        ] {
            for (kind, expected) in [("AT_SEQUENCE_NUMBER", at), ("AFTER_SEQUENCE_NUMBER", after)] {
                let start = json!({"ShardIteratorType": kind, "StartingSequenceNumber": number});
                let iterator = stream
                    .call("GetShardIterator", merged(start, &shard))
                    .await?;
                let polled = data(stream.call("GetRecords", iterator).await?);
                let pushed =
                    data(first_event(json!({"Type": kind, "SequenceNumber": number})).await?);
                assert_eq!([polled, pushed], [expected; 2], "{kind} {number}");
            }
        }
        Ok(())
    });
}
