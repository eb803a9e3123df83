//! Message tracing: repeated steps, their outcomes, and consumers that start after a record.

use serde_json::{Value, json};

use crate::harness::{Node, TestResult, URL, eventually, run, run_with, sleep_secs};
use crate::resources::{Queue, ROLE, Stream, items, merged, text, texts};

/// A ZIP file with an empty app.py.
const PACKAGE: &str = "UEsDBBQAAAAAAAAAIQAAAAAAAAAAAAAAAAAGAAAAYXBwLnB5UEsBAhQDFAAAAAAAAAAhAAAAAAAAAAAAAAAAAAYAAAAAAAAAAAAAAIABAAAAAGFwcC5weVBLBQYAAAAAAQABADQAAAAkAAAAAAA=";

async fn steps(node: &Node, id: &str) -> TestResult<Vec<Value>> {
    let trace = node.admin("trace/show", json!({"id": id})).await?;
    assert_eq!(trace["notes"], json!([]), "{trace:#}");
    Ok(items(&trace["steps"]))
}

/// Each step as `KIND*COUNT`.
fn counts(steps: &[Value]) -> String {
    let words = steps
        .iter()
        .map(|step| format!("{}*{}", text(&step["kind"]), step["count"]));
    Vec::from_iter(words).join(" ")
}

async fn create_function(node: &Node, name: &str) -> TestResult<String> {
    let input = json!({"FunctionName": name, "Runtime": "python3.12", "Handler": "app.handler", "Role": ROLE, "Code": {"ZipFile": PACKAGE}});
    let created = node
        .rest("lambda", "POST /2015-03-31/functions", input)
        .await?;
    Ok(text(&created["FunctionArn"]))
}

async fn create_pipe(
    node: &Node,
    name: &str,
    source: &Stream,
    target: &str,
    start: &Value,
) -> TestResult {
    let input = json!({"RoleArn": ROLE, "Source": source.arn, "SourceParameters": {"KinesisStreamParameters": start}, "Target": target});
    node.rest("pipes", &format!("POST /v1/pipes/{name}"), input)
        .await?;
    Ok(())
}

#[test]
fn repeated_receives_are_counted_and_their_outcome_is_shown() {
    run(async |node| {
        let dead = Queue::create(node, "dead").await?;
        let policy = json!({"deadLetterTargetArn": dead.arn, "maxReceiveCount": 5}).to_string();
        for (name, receives, attributes, expected) in [
            (
                "deleted",
                1_100,
                json!({}),
                "received*1100 returned*1099 deleted*1",
            ),
            (
                "moved",
                5,
                json!({"RedrivePolicy": policy}),
                "received*5 returned*5 dead_lettered*1 waiting*1",
            ),
            (
                "expired",
                4,
                json!({"MessageRetentionPeriod": "60"}),
                "received*4 returned*3 expired*1",
            ),
        ] {
            let queue = Queue::with_attributes(node, name, attributes).await?;
            let id = text(&queue.send("a").await?["MessageId"]);
            let receive = json!({"VisibilityTimeout": 0, "WaitTimeSeconds": 1});
            let mut handle = Value::Null;
            for _ in 0..receives {
                let mut received = queue.call("ReceiveMessage", receive.clone()).await?;
                handle = received["Messages"][0]["ReceiptHandle"].take();
            }
            match name {
                "deleted" => drop(
                    queue
                        .call("DeleteMessage", json!({"ReceiptHandle": handle}))
                        .await?,
                ),
                "moved" => queue.assert_nothing_visible().await?,
                _ => sleep_secs(62.0).await,
            }
            assert_eq!(
                counts(&steps(node, &id).await?),
                format!("accepted*1 {expected}")
            );
        }
        Ok(())
    });
}

#[test]
fn failed_attempts_with_the_same_error_are_collapsed() {
    run_with(&[("LEVADA_LAMBDA_ENDPOINT", URL)], async |node| {
        let (source, function) = (
            Stream::create(node, "in").await?,
            create_function(node, "app").await?,
        );
        create_pipe(
            node,
            "pipe",
            &source,
            &function,
            &json!({"StartingPosition": "TRIM_HORIZON"}),
        )
        .await?;
        let attempts = || node.destinations.requests("/invocations").len();
        node.destinations.respond(|_| (500, String::new()));
        let id = source.put("a").await?;
        for (count, next_status) in [(4, 503), (7, 200)] {
            eventually(async || Ok(attempts() >= count)).await?;
            assert_eq!(attempts(), count);
            node.destinations
                .respond(move |_| (next_status, String::new()));
        }
        eventually(async || Ok(counts(&steps(node, &id).await?).contains("delivered"))).await?;
        let steps = steps(node, &id).await?;
        assert_eq!(
            counts(&steps),
            "accepted*1 failed*4 invoked*4 handler_error*4 failed*3 invoked*3 handler_error*3 delivered*1 invoked*1 handled*1"
        );
        let times = [
            &steps[1]["at_ms"],
            &steps[1]["last_at_ms"],
            &steps[4]["at_ms"],
            &steps[4]["last_at_ms"],
        ];
        assert!(
            times
                .map(|time| time.as_u64().unwrap())
                .is_sorted_by(|a, b| a < b)
        );
        Ok(())
    });
}

#[test]
fn a_consumer_that_starts_after_a_record_skips_it() {
    run(async |node| {
        let (source, target) = (
            Stream::create(node, "in").await?,
            Queue::create(node, "out").await?,
        );
        let before_secs = node.now_ms() / 1_000;
        sleep_secs(2.0).await;
        let early = source.put("early").await?;
        sleep_secs(2.0).await;
        let at =
            |secs| json!({"StartingPosition": "AT_TIMESTAMP", "StartingPositionTimestamp": secs});
        for (name, start) in [
            ("after", at(node.now_ms() / 1_000)),
            ("before", at(before_secs)),
            ("horizon", json!({"StartingPosition": "TRIM_HORIZON"})),
            ("latest", json!({"StartingPosition": "LATEST"})),
        ] {
            create_pipe(node, name, &source, &target.arn, &start).await?;
            let function = create_function(node, name).await?;
            let mapping = merged(
                json!({"FunctionName": function, "EventSourceArn": source.arn}),
                &start,
            );
            node.rest("lambda", "POST /2015-03-31/event-source-mappings", mapping)
                .await?;
        }
        let late = source.put("late").await?;
        assert!(!counts(&steps(node, &late).await?).contains("skipped"));
        let mut skips = steps(node, &early).await?;
        skips.retain(|step| step["kind"] == "skipped");
        let mut consumers = Vec::new();
        for (arn, detail) in texts(&skips, "resource")
            .iter()
            .zip(texts(&skips, "detail"))
        {
            let position = if arn.ends_with("latest") {
                "LATEST"
            } else {
                "AT_TIMESTAMP"
            };
            assert!(detail.contains(position), "{detail}");
            consumers.extend(arn.splitn(6, ':').last().map(str::to_owned));
        }
        consumers.sort();
        assert_eq!(
            consumers,
            [
                "function:after",
                "function:latest",
                "pipe/after",
                "pipe/latest"
            ]
        );
        Ok(())
    });
}
