//! Consumer lag: its values for each type of consumer, in the admin API, Prometheus, CloudWatch and the console.

use http_body_util::BodyExt as _;
use serde_json::{Value, json};

use crate::harness::{Client, Node, Response, TestResult, URL, run, run_with, sleep_secs};
use crate::resources::{
    Metric, Queue, ROLE, Stream, Subscription, User, items, merged, sorted, text,
};

/// A ZIP file with an empty app.py.
const PACKAGE: &str = "UEsDBBQAAAAAAAAAIQAAAAAAAAAAAAAAAAAGAAAAYXBwLnB5UEsBAhQDFAAAAAAAAAAhAAAAAAAAAAAAAAAAAAYAAAAAAAAAAAAAAIABAAAAAGFwcC5weVBLBQYAAAAAAQABADQAAAAkAAAAAAA=";
/// Longer than the interval of the metrics.
const ROUND_SECS: f64 = 11.0;

pub(crate) fn dynamodb<'a>(client: &'a Client, action: &str, input: &Value) -> Response<'a> {
    let request = http::Request::post("/")
        .header("x-amz-target", format!("DynamoDB_20120810.{action}"))
        .header("content-type", "application/x-amz-json-1.0");
    client.call("dynamodb", request, input.to_string())
}

async fn create_table(node: &Node, name: &str, key: &str, settings: &Value) -> TestResult<Value> {
    let input = json!({
        "TableName": name, "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": key, "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": key, "AttributeType": "S"}],
    });
    dynamodb(node, "CreateTable", &merged(input, settings)).await
}

/// Stores leases as KCL does. A key that is a number stands for that shard.
async fn put_leases(node: &Node, table: &str, leases: &[(&str, &str)]) -> TestResult {
    for (key, checkpoint) in leases {
        let key = (key.parse::<u32>()).map_or((*key).to_owned(), |n| format!("shardId-{n:012}"));
        let item = json!({
            "leaseKey": {"S": key}, "checkpoint": {"S": checkpoint}, "leaseOwner": {"S": "worker-1"},
            "leaseCounter": {"N": "3"}, "checkpointSubSequenceNumber": {"N": "0"}, "ownerSwitchesSinceCheckpoint": {"N": "0"},
        });
        dynamodb(node, "PutItem", &json!({"TableName": table, "Item": item})).await?;
    }
    Ok(())
}

async fn application(node: &Node, name: &str, leases: &[(&str, &str)]) -> TestResult {
    create_table(node, name, "leaseKey", &json!({})).await?;
    put_leases(node, name, leases).await
}

async fn create_pipe(
    node: &Node,
    name: &str,
    source: &str,
    target: &str,
    state: &str,
) -> TestResult {
    let member = if source.contains(":kinesis:") {
        "KinesisStreamParameters"
    } else {
        "DynamoDBStreamParameters"
    };
    let input = json!({
        "RoleArn": ROLE, "Source": source, "Target": target, "DesiredState": state,
        "SourceParameters": {member: {"StartingPosition": "TRIM_HORIZON"}},
    });
    let route = format!("POST /v1/pipes/{name}");
    node.rest("pipes", &route, input).await.map(drop)
}

async fn create_mapping(node: &Node, function: &str, settings: &Value) -> TestResult {
    let input = json!({"FunctionName": function, "Runtime": "python3.12", "Handler": "app.handler", "Role": ROLE, "Code": {"ZipFile": PACKAGE}});
    node.rest("lambda", "POST /2015-03-31/functions", input)
        .await?;
    let input = merged(json!({"FunctionName": function}), settings);
    let route = "POST /2015-03-31/event-source-mappings";
    node.rest("lambda", route, input).await.map(drop)
}

fn list<'a>(client: &'a Client, stream: &str) -> Response<'a> {
    let request = json!({"name": stream, "region": "us-east-1"});
    client.admin("streams/consumers", request)
}

/// Each consumer of a stream as `NAME RECORDS`. A lower bound ends in `+`.
async fn behind(client: &Client, stream: &str) -> TestResult<Vec<String>> {
    let consumers = items(&list(client, stream).await?["consumers"]);
    Ok(sorted(consumers.iter().map(|one| {
        let bound = if one["unknown_shards"] == 0 { "" } else { "+" };
        format!("{} {}{bound}", text(&one["name"]), one["records"])
    })))
}

/// The samples of a Prometheus metric as `CONSUMER VALUE`, rounded down.
async fn exported(node: &Node, metric: &str) -> TestResult<Vec<String>> {
    let page = text(&node.get("/metrics").await?);
    Ok(sorted(page.lines().filter_map(|line| {
        let labels = line.strip_prefix(metric)?.strip_prefix('{')?;
        let name = labels.split_once("consumer=\"")?.1.split('"').next()?;
        let value = line.rsplit(' ').next()?.split('.').next()?;
        Some(format!("{name} {value}"))
    })))
}

/// A stream with two records, and a consumer of each type.
async fn stream_with_consumers(node: &Node) -> TestResult<Stream> {
    let stream = Stream::create(node, "orders").await?;
    let target = Queue::create(node, "out").await?;
    let first = stream.put("a").await?;
    stream.put("b").await?;
    for (function, start, is_enabled) in [
        ("disabled", "TRIM_HORIZON", false),
        ("latest", "LATEST", true),
    ] {
        let settings =
            json!({"EventSourceArn": stream.arn, "StartingPosition": start, "Enabled": is_enabled});
        create_mapping(node, function, &settings).await?;
    }
    create_pipe(node, "running", &stream.arn, &target.arn, "RUNNING").await?;
    create_pipe(node, "stopped", &stream.arn, &target.arn, "STOPPED").await?;
    node.s3("PUT /errors").await?;
    node.destinations.respond(|_| (503, String::new()));
    let firehose = json!({
        "DeliveryStreamName": "failing", "DeliveryStreamType": "KinesisStreamAsSource",
        "KinesisStreamSourceConfiguration": {"KinesisStreamARN": stream.arn, "RoleARN": ROLE},
        "HttpEndpointDestinationConfiguration": {
            "EndpointConfiguration": {"Url": URL}, "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 20},
            "S3Configuration": {"RoleARN": ROLE, "BucketARN": "arn:aws:s3:::errors"},
        },
    });
    node.firehose("CreateDeliveryStream", firehose).await?;
    application(node, "kcl", &[("0", &first)]).await?;
    Ok(stream)
}

/// Checks the first minute of that stream.
async fn assert_cloudwatch_metrics(node: &Node) -> TestResult {
    let of_kcl = [
        ("StreamName", "orders"),
        ("ConsumerName", "kcl"),
        ("ConsumerType", "kcl"),
    ];
    let of_fan_out = [("StreamName", "orders"), ("ConsumerName", "reader")];
    for (metric, range) in [
        (
            Metric("AWS/Kinesis", "ConsumerLagRecords", &of_kcl),
            2.0..2.5,
        ),
        (
            Metric("AWS/Kinesis", "ConsumerLagMilliseconds", &of_kcl),
            45e3..65e3,
        ),
        (
            Metric(
                "AWS/Kinesis",
                "SubscribeToShardEvent.MillisBehindLatest",
                &of_fan_out,
            ),
            0.0..0.5,
        ),
        (
            Metric("AWS/Lambda", "IteratorAge", &[("FunctionName", "disabled")]),
            45e3..65e3,
        ),
        (
            Metric(
                "AWS/Firehose",
                "KinesisMillisBehindLatest",
                &[("DeliveryStreamName", "failing")],
            ),
            10e3..30e3,
        ),
    ] {
        let max = metric.read(node).await?.max;
        assert!(range.contains(&max), "{}: {max}", metric.1);
    }
    Ok(())
}

#[test]
fn each_type_of_consumer_reports_its_lag_without_a_worker() {
    run(async |node| {
        let stream = stream_with_consumers(node).await?;
        sleep_secs(2.0).await;
        let initial = [
            "disabled 2",
            "failing 0",
            "kcl 1",
            "latest 0",
            "running 0",
            "stopped 2",
        ];
        assert_eq!(behind(node, "orders").await?, initial);

        let split = json!({"ShardToSplit": "shardId-000000000000", "NewStartingHashKey": "1000"});
        stream.call("SplitShard", split).await?;
        sleep_secs(8.0).await;
        let consumer = stream.register_consumer().await?;
        Subscription::open(node, &consumer)
            .await?
            .next_records()
            .await;
        let arrived_ms = node.now_ms();
        stream.put("c").await?;
        sleep_secs(60.0).await;
        let expected = [
            "disabled 3",
            "failing 1",
            "kcl 2",
            "latest 1",
            "running 0",
            "stopped 3",
        ];
        assert_eq!(behind(node, "orders").await?, expected);
        assert_eq!(
            exported(node, "levada_consumer_lag_records").await?,
            expected
        );
        for one in items(&list(node, "orders").await?["consumers"]) {
            let (age_ms, newest_ms) = (one["age_ms"].as_u64().unwrap(), node.now_ms() - arrived_ms);
            match text(&one["name"]).as_str() {
                "running" => assert_eq!(age_ms, 0),
                "latest" | "failing" => assert!(age_ms.abs_diff(newest_ms) < 500, "{one}"),
                _ => assert!(age_ms >= newest_ms + 10_000, "{one}"),
            }
        }

        assert_cloudwatch_metrics(node).await?;
        let request = http::Request::get("/console/streams/orders");
        let response = node.open("levada", request, String::new()).await?;
        let page = response.into_body().collect().await.unwrap().to_bytes();
        let page = String::from_utf8_lossy(&page);
        assert!(
            page.contains("kcl (KCL application)</bdi> <b>2</b>"),
            "{page}"
        );

        node.rest("pipes", "DELETE /v1/pipes/stopped", Value::Null)
            .await?;
        dynamodb(node, "DeleteTable", &json!({"TableName": "kcl"})).await?;
        sleep_secs(ROUND_SECS).await;
        let remaining = ["disabled 3", "failing 1", "latest 1", "running 0"];
        assert_eq!(
            exported(node, "levada_consumer_lag_records").await?,
            remaining
        );
        Ok(())
    });
}

#[test]
fn leases_are_matched_to_their_stream_and_an_unknown_lag_is_not_zero() {
    run(async |node| {
        // Both streams issue the same sequence numbers.
        let (orders, twin) =
            tokio::join!(Stream::create(node, "orders"), Stream::create(node, "twin"));
        let (orders, twin) = (orders?, twin?);
        let first = orders.put("a").await?;
        let second = orders.put("b").await?;
        assert_eq!(twin.put("a").await?, first);
        sleep_secs(1.0).await;
        let named = |account: &str| format!("{account}:orders:1:shardId-000000000000");
        let (own, foreign) = (named("000000000000"), named("111111111111"));
        for (name, key, checkpoint) in [
            ("ambiguous", "0", &*first),
            ("only-orders", "0", &second),
            ("horizon", &own, "TRIM_HORIZON"),
            ("latest", &own, "LATEST"),
            ("timestamp", &own, "AT_TIMESTAMP"),
            ("other-account", &foreign, "TRIM_HORIZON"),
            (
                "other-service",
                "0",
                "4959033827149025660855969253836157109592157",
            ),
        ] {
            application(node, name, &[(key, checkpoint)]).await?;
        }
        let expected = [
            "ambiguous null+",
            "horizon 2",
            "latest 0",
            "only-orders 0",
            "timestamp null+",
        ];
        assert_eq!(behind(node, "orders").await?, expected);
        sleep_secs(ROUND_SECS).await;
        let known = ["horizon 2", "latest 0", "only-orders 0"];
        assert_eq!(exported(node, "levada_consumer_lag_records").await?, known);
        let unknown = [
            "ambiguous 1",
            "horizon 0",
            "latest 0",
            "only-orders 0",
            "timestamp 1",
        ];
        assert_eq!(
            exported(node, "levada_consumer_lag_unknown").await?,
            unknown
        );

        // The second stream catches up, and a tag resolves which stream the ambiguous table belongs to.
        twin.put("b").await?;
        twin.put("c").await?;
        orders.put("c").await?;
        let arn = twin
            .arn
            .replace("kinesis", "dynamodb")
            .replace("stream/twin", "table/ambiguous");
        let tag = json!({"ResourceArn": arn, "Tags": [{"Key": "levada:stream", "Value": "twin"}]});
        dynamodb(node, "TagResource", &tag).await?;
        assert_eq!(behind(node, "twin").await?, ["ambiguous 2"]);
        let expected = [
            "horizon 3",
            "latest null+",
            "only-orders 1",
            "timestamp null+",
        ];
        assert_eq!(behind(node, "orders").await?, expected);

        // KCL deletes a finished parent's lease once the children have theirs.
        let split = json!({"ShardToSplit": "shardId-000000000000", "NewStartingHashKey": "1000"});
        orders.call("SplitShard", split).await?;
        sleep_secs(3.0).await;
        orders.put("d").await?;
        put_leases(node, "only-orders", &[("0", "SHARD_END")]).await?;
        let expected = ["horizon 4", "latest 1+", "only-orders 1", "timestamp 1+"];
        assert_eq!(behind(node, "orders").await?, expected);
        put_leases(
            node,
            "only-orders",
            &[("1", "TRIM_HORIZON"), ("2", "TRIM_HORIZON")],
        )
        .await?;
        let parent =
            json!({"TableName": "only-orders", "Key": {"leaseKey": {"S": "shardId-000000000000"}}});
        dynamodb(node, "DeleteItem", &parent).await?;
        assert_eq!(behind(node, "orders").await?, expected);
        Ok(())
    });
}

#[test]
fn consumers_of_a_tables_stream_report_their_lag() {
    run(async |node| {
        let (copy, target) = (
            Stream::create(node, "copy").await?,
            Queue::create(node, "out").await?,
        );
        let settings =
            json!({"StreamSpecification": {"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"}});
        let table = create_table(node, "items", "id", &settings).await?;
        let arn = text(&table["TableDescription"]["LatestStreamArn"]);
        create_pipe(node, "stopped", &arn, &target.arn, "STOPPED").await?;
        let destination = json!({"TableName": "items", "StreamArn": copy.arn});
        dynamodb(node, "EnableKinesisStreamingDestination", &destination).await?;
        copy.call("DeleteStream", json!({})).await?;
        let request = http::Request::post("/")
            .header("x-amz-target", "DynamoDBStreams_20120810.DescribeStream")
            .header("content-type", "application/x-amz-json-1.0");
        let described = node.call("dynamodb", request, json!({"StreamArn": arn}).to_string());
        let shard = text(&described.await?["StreamDescription"]["Shards"][0]["ShardId"]);
        application(node, "adapter", &[(&shard, "TRIM_HORIZON")]).await?;
        sleep_secs(3.0).await;
        let item = json!({"TableName": "items", "Item": {"id": {"S": "a"}}});
        dynamodb(node, "PutItem", &item).await?;
        sleep_secs(ROUND_SECS).await;
        let expected = ["adapter 1", "copy 1", "stopped 1"];
        assert_eq!(
            exported(node, "levada_consumer_lag_records").await?,
            expected
        );
        Ok(())
    });
}

#[test]
fn a_user_sees_only_the_consumers_that_they_may_list() {
    run_with(&[("LEVADA_AUTH", "enforce")], async |node| {
        let stream = Stream::create(node, "orders").await?;
        application(node, "kcl", &[("0", "TRIM_HORIZON")]).await?;
        let settings =
            json!({"EventSourceArn": stream.arn, "StartingPosition": "LATEST", "Enabled": false});
        create_mapping(node, "app", &settings).await?;
        let viewer = User::create(node, "viewer", "levada:streams/*", "*").await?;
        assert_eq!(behind(node, "orders").await?, ["app 0", "kcl 0"]);
        let response = list(&viewer.client, "orders").await?;
        assert_eq!(
            (&response["consumers"], &response["is_restricted"]),
            (&json!([]), &json!(true))
        );
        let request = json!({"name": "kcl", "region": "us-east-1"});
        let denied = viewer.client.admin("streams/leases", request).await;
        assert!(denied.is_err_and(|error| error.status == 403));
        Ok(())
    });
}
