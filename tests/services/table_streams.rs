//! Table streams: positions, listings, the form of records, and mappings whose stream has closed.

use serde_json::{Value, json};

use crate::harness::{
    ExpectError as _, Node, Response, TestResult, eventually, run, run_with, sleep_secs,
};
use crate::lambda::{WITH_ENDPOINT, create_function, create_mapping, on_failure};
use crate::resources::{
    Queue, ROLE, Stream, document, from_base64, items, merged, receive_at_least, text, texts,
};

fn call<'a>(node: &'a Node, target: String, input: &Value) -> Response<'a> {
    let request = http::Request::post("/")
        .header("x-amz-target", target)
        .header("content-type", "application/x-amz-json-1.0");
    node.call("dynamodb", request, input.to_string())
}

pub(crate) fn tables<'a>(node: &'a Node, action: &str, table: &str, input: Value) -> Response<'a> {
    let input = merged(input, &json!({"TableName": table}));
    call(node, format!("DynamoDB_20120810.{action}"), &input)
}

fn streams<'a>(node: &'a Node, action: &str, input: &Value) -> Response<'a> {
    call(node, format!("DynamoDBStreams_20120810.{action}"), input)
}

fn stream_setting(is_enabled: bool) -> Value {
    let view = is_enabled.then_some("KEYS_ONLY");
    json!({"StreamSpecification": {"StreamEnabled": is_enabled, "StreamViewType": view}})
}

/// Returns the description of a new table with a stream.
pub(crate) async fn create_table(node: &Node, name: &str) -> TestResult<Value> {
    let key = json!([{"AttributeName": "id", "KeyType": "HASH"}]);
    let input = json!({
        "KeySchema": key, "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "GlobalSecondaryIndexes": [{"IndexName": "all", "KeySchema": key, "Projection": {"ProjectionType": "ALL"}}],
    });
    let input = merged(input, &stream_setting(true));
    Ok(tables(node, "CreateTable", name, input).await?["TableDescription"].take())
}

async fn put(node: &Node, table: &str, id: &str) -> TestResult {
    let item = json!({"Item": {"id": {"S": id}}});
    tables(node, "PutItem", table, item).await.map(drop)
}

async fn shard(node: &Node, arn: &Value) -> TestResult<Value> {
    let mut described = streams(node, "DescribeStream", &json!({"StreamArn": arn})).await?;
    Ok(described["StreamDescription"]["Shards"][0].take())
}

pub(crate) async fn read(
    node: &Node,
    arn: &Value,
    kind: &str,
    members: Value,
) -> TestResult<Vec<Value>> {
    let id = shard(node, arn).await?["ShardId"].take();
    let start = json!({"StreamArn": arn, "ShardId": id, "ShardIteratorType": kind});
    let iterator = streams(node, "GetShardIterator", &merged(start, &members)).await?;
    Ok(items(
        &streams(node, "GetRecords", &iterator).await?["Records"],
    ))
}

fn keys(records: &[Value]) -> String {
    let key = |record: &Value| text(&record["dynamodb"]["Keys"]["id"]["S"]);
    records.iter().map(key).collect()
}

#[test]
fn every_sequence_number_is_a_position_for_both_iterator_types() {
    run(async |node| {
        let arn = create_table(node, "orders").await?["LatestStreamArn"].take();
        let empty = create_table(node, "empty").await?["LatestStreamArn"].take();
        let range =
            async |arn| TestResult::Ok(shard(node, arn).await?["SequenceNumberRange"].take());
        let start = range(&arn).await?["StartingSequenceNumber"].take();
        for id in ["a", "b"] {
            put(node, "orders", id).await?;
        }
        let records = read(node, &arn, "TRIM_HORIZON", json!({})).await?;
        let [a, b] = [0, 1].map(|index| &records[index]["dynamodb"]["SequenceNumber"]);
        for table in ["orders", "empty"] {
            tables(node, "UpdateTable", table, stream_setting(false)).await?;
        }
        for arn in [&arn, &empty] {
            eventually(async || Ok(range(arn).await?["EndingSequenceNumber"].is_string())).await?;
        }
        let (closed, unused) = (range(&arn).await?, range(&empty).await?);
        assert_eq!(closed["StartingSequenceNumber"], start);
        assert!(text(&start).len() == text(a).len() && text(&start) < text(a));
        assert_eq!(
            unused["StartingSequenceNumber"],
            unused["EndingSequenceNumber"]
        );
        // Release 0.3.0 gave this number to the first record, and to the end of an empty shard.
        let stored = &json!(format!("1{:033}", 1));
        for (arn, number, at, after) in [
            (&arn, &start, "ab", "ab"),
            (&arn, a, "ab", "b"),
            (&arn, stored, "ab", "b"),
            (&arn, b, "b", ""),
            (&arn, &closed["EndingSequenceNumber"], "b", ""),
            (&empty, &unused["EndingSequenceNumber"], "", ""),
            (&empty, stored, "", ""),
        ] {
            for (kind, expected) in [("AT_SEQUENCE_NUMBER", at), ("AFTER_SEQUENCE_NUMBER", after)] {
                let found = read(node, arn, kind, json!({"SequenceNumber": number})).await?;
                assert_eq!(keys(&found), expected, "{kind} {number}");
            }
        }
        let created = &records[0]["dynamodb"]["ApproximateCreationDateTime"];
        for (kind, members, expected) in [
            ("LATEST", json!({}), ""),
            ("AT_TIMESTAMP", json!({"Timestamp": 1}), "ab"),
            ("AT_TIMESTAMP", json!({"Timestamp": created}), "ab"),
        ] {
            assert_eq!(keys(&read(node, &arn, kind, members).await?), expected);
        }
        for (kind, members) in [
            ("AT_SEQUENCE_NUMBER", json!({})),
            (
                "AT_SEQUENCE_NUMBER",
                json!({"SequenceNumber": "x".repeat(21)}),
            ),
            (
                "AT_SEQUENCE_NUMBER",
                json!({"SequenceNumber": format!("1{:033}", 9)}),
            ),
            ("TRIM_HORIZON", json!({"SequenceNumber": a})),
            ("LATEST", json!({"Timestamp": 1})),
            ("AT_TIMESTAMP", json!({})),
            (
                "AT_TIMESTAMP",
                json!({"Timestamp": node.now_ms() / 1_000 + 60}),
            ),
        ] {
            read(node, &arn, kind, members)
                .await
                .expect_error("ValidationException");
        }
        Ok(())
    });
}

#[test]
fn streams_are_listed_newest_first_on_every_page_size() {
    run(async |node| {
        let mut newest_first = Vec::new();
        for (table, is_new) in [("bbb", true), ("aaa", true), ("bbb", false), ("ccc", true)] {
            sleep_secs(0.1).await;
            let description = if is_new {
                create_table(node, table).await?
            } else {
                tables(node, "UpdateTable", table, stream_setting(false)).await?;
                tables(node, "UpdateTable", table, stream_setting(true)).await?["TableDescription"]
                    .take()
            };
            newest_first.insert(0, text(&description["LatestStreamArn"]));
        }
        for (table, limit) in [None, Some("bbb")]
            .into_iter()
            .flat_map(|table| [1, 3, 100].map(|limit| (table, limit)))
        {
            let (mut input, mut listed) = (json!({"TableName": table, "Limit": limit}), Vec::new());
            loop {
                let page = streams(node, "ListStreams", &input).await?;
                listed.extend(texts(&items(&page["Streams"]), "StreamArn"));
                let Some(last) = page.get("LastEvaluatedStreamArn") else {
                    break;
                };
                input["ExclusiveStartStreamArn"] = last.clone();
            }
            let mut expected = newest_first.clone();
            expected.retain(|arn| table.is_none_or(|table| arn.contains(table)));
            assert_eq!(listed, expected, "{input}");
        }
        Ok(())
    });
}

#[test]
fn a_table_has_warm_throughput_only_after_its_creation() {
    run(async |node| {
        let warm =
            json!({"ReadUnitsPerSecond": 12_000, "WriteUnitsPerSecond": 4_000, "Status": "ACTIVE"});
        let created = create_table(node, "orders").await?;
        let updated = tables(node, "UpdateTable", "orders", stream_setting(false)).await?;
        let described = tables(node, "DescribeTable", "orders", json!({})).await?;
        for (table, expected) in [
            (&created, None),
            (&updated["TableDescription"], Some(&warm)),
            (&described["Table"], Some(&warm)),
        ] {
            assert_eq!(table.get("WarmThroughput"), expected);
            assert_eq!(
                table["GlobalSecondaryIndexes"][0].get("WarmThroughput"),
                expected
            );
            let changed = table["BillingModeSummary"].get("LastUpdateToPayPerRequestDateTime");
            assert_eq!(changed.is_some(), expected.is_some());
        }
        Ok(())
    });
}

#[test]
fn change_time_is_in_float_seconds_except_in_a_kinesis_destination() {
    run_with(WITH_ENDPOINT, async |node| {
        let arn = create_table(node, "orders").await?["LatestStreamArn"].take();
        let (queue, stream) = (
            Queue::create(node, "piped").await?,
            Stream::create(node, "copied").await?,
        );
        let start = json!({"StartingPosition": "TRIM_HORIZON"});
        create_function(node, &json!({})).await?;
        create_mapping(node, &text(&arn), &start).await?;
        let pipe = json!({"RoleArn": ROLE, "Source": arn, "Target": queue.arn, "SourceParameters": {"DynamoDBStreamParameters": start}});
        node.rest("pipes", "POST /v1/pipes/changes", pipe).await?;
        let destination = json!({"StreamArn": stream.arn});
        tables(
            node,
            "EnableKinesisStreamingDestination",
            "orders",
            destination,
        )
        .await?;
        put(node, "orders", "a").await?;

        let time = |record: &Value| record["dynamodb"]["ApproximateCreationDateTime"].clone();
        let copied = receive_at_least(1, async || stream.read_all().await).await?;
        let millis = time(&document(&from_base64(&copied[0]["Data"]).into()));
        let seconds = millis.as_u64().expect("an integer") / 1_000;
        assert!((node.now_ms() / 1_000).abs_diff(seconds) < 600);
        eventually(async || Ok(!node.destinations.requests("/invocations").is_empty())).await?;
        for record in [
            &read(node, &arn, "TRIM_HORIZON", json!({})).await?[0],
            &node.destinations.requests("/invocations")[0].json()["Records"][0],
            &document(&queue.take(1).await?[0]["Body"]),
        ] {
            assert_eq!(time(record).to_string(), format!("{seconds}.0"));
        }
        Ok(())
    });
}

/// Creates a function that fails for every batch, unless its first record is the item `ok`.
async fn create_failing_function(node: &Node) -> TestResult {
    node.destinations.respond(|request| {
        let is_ok = request.json()["Records"][0]["dynamodb"]["Keys"]["id"]["S"] == "ok";
        let failures = if is_ok { json!([]) } else { json!([{}]) };
        (200, json!({"batchItemFailures": failures}).to_string())
    });
    create_function(node, &json!({})).await.map(drop)
}

/// Returns the path of a new mapping.
async fn map(node: &Node, source: &str, settings: &Value) -> TestResult<String> {
    let defaults = json!({"StartingPosition": "TRIM_HORIZON", "FunctionResponseTypes": ["ReportBatchItemFailures"]});
    let mapping = create_mapping(node, source, &merged(defaults, settings)).await?;
    let uuid = text(&mapping["UUID"]);
    Ok(format!("/2015-03-31/event-source-mappings/{uuid}"))
}

async fn state(node: &Node, path: &str) -> TestResult<String> {
    let route = format!("GET {path}");
    let mapping = node.rest("lambda", &route, Value::Null).await?;
    let members = ["State", "StateTransitionReason", "LastProcessingResult"];
    Ok(members.map(|name| text(&mapping[name])).join(", "))
}

#[test]
fn a_mapping_is_disabled_after_the_last_record_of_a_closed_stream() {
    run_with(WITH_ENDPOINT, async |node| {
        create_failing_function(node).await?;
        let closed = "Disabled, Unrecoverable error, PROBLEM: Stream is closed";
        let failing = "Enabled, User action, PROBLEM: Function call failed";
        let mut mappings = Vec::new();
        for (table, item, action, expected) in [
            ("empty", None, "DeleteTable", closed),
            ("deleted", Some("ok"), "DeleteTable", closed),
            ("disabled", Some("ok"), "UpdateTable", closed),
            ("blocked", Some("bad"), "DeleteTable", failing),
            (
                "open",
                Some("ok"),
                "DescribeTable",
                "Enabled, User action, OK",
            ),
        ] {
            let arn = text(&create_table(node, table).await?["LatestStreamArn"]);
            mappings.push((map(node, &arn, &json!({})).await?, expected));
            if let Some(item) = item {
                put(node, table, item).await?;
            }
            let input = match action {
                "UpdateTable" => stream_setting(false),
                _ => json!({}),
            };
            tables(node, action, table, input).await?;
        }
        let deleted_stream = Stream::create(node, "gone").await?;
        let deleted = format!(
            "Enabled, User action, PROBLEM: the stream {} was deleted",
            deleted_stream.arn
        );
        mappings.push((map(node, &deleted_stream.arn, &json!({})).await?, &deleted));
        deleted_stream.call("DeleteStream", json!({})).await?;
        let first = &mappings[0].0;
        sleep_secs(65.0).await;
        assert_eq!(
            state(node, first).await?,
            "Enabled, User action, No records processed"
        );
        sleep_secs(60.0).await;
        for (path, expected) in &mappings {
            let state = state(node, path).await?;
            assert!(state.starts_with(expected), "{state}, not {expected}");
        }
        for is_enabled in [true, false] {
            let update = json!({"Enabled": is_enabled});
            node.rest("lambda", &format!("PUT {first}"), update).await?;
            assert!(state(node, first).await?.contains("User action"));
        }
        Ok(())
    });
}

#[test]
fn the_failure_record_of_expired_records_has_no_response() {
    run_with(WITH_ENDPOINT, async |node| {
        create_failing_function(node).await?;
        let failures = Queue::create(node, "failures").await?;
        let settings = on_failure(&failures, &json!({"MaximumRecordAgeInSeconds": 60}));
        let arn = text(&create_table(node, "orders").await?["LatestStreamArn"]);
        map(node, &arn, &settings).await?;
        put(node, "orders", "bad").await?;
        let late = Stream::create(node, "late").await?;
        late.put("a").await?;
        sleep_secs(61.0).await;
        map(node, &late.arn, &settings).await?;
        for message in failures.take(2).await? {
            let record = document(&message["Body"]);
            let request = &record["requestContext"];
            assert_eq!(request["condition"], "RecordAgeExceeded");
            assert_eq!(record.get("responseContext"), None);
            assert_eq!(text(&request["requestId"]).len(), 36);
            // The Kinesis record expired before its first invocation.
            let is_kinesis = record.get("KinesisBatchInfo").is_some();
            assert_eq!(request["approximateInvokeCount"] == 1, is_kinesis);
        }
        Ok(())
    });
}
