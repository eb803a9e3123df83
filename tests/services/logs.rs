//! CloudWatch Logs: metrics from log events, and subscription filters.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};

use crate::harness::{Node, SCOPE, TestResult, URL, eventually, run, run_with, sleep_secs};
use crate::resources::{Metric, items, merged, text, texts};

const GROUP: &str = "app";

async fn create_group(node: &Node) -> TestResult {
    node.logs("CreateLogGroup", json!({"logGroupName": GROUP}))
        .await?;
    node.logs(
        "CreateLogStream",
        json!({"logGroupName": GROUP, "logStreamName": "a"}),
    )
    .await
    .map(drop)
}

async fn put(node: &Node, timestamp: u64, lines: &[String]) -> TestResult {
    let events: Vec<_> = lines
        .iter()
        .map(|line| json!({"timestamp": timestamp, "message": line}))
        .collect();
    node.logs(
        "PutLogEvents",
        json!({"logGroupName": GROUP, "logStreamName": "a", "logEvents": events}),
    )
    .await
    .map(drop)
}

#[test]
fn invalid_embedded_metrics_are_counted_and_do_not_affect_others() {
    run(async |node| {
        create_group(node).await?;
        let embedded = |namespace: &str, dimensions: Value, definitions: usize, members: Value| {
            let metrics = vec![json!({"Name": "Orders"}); definitions];
            let directive =
                json!({"Namespace": namespace, "Dimensions": dimensions, "Metrics": metrics});
            merged(
                json!({"_aws": {"Timestamp": node.now_ms(), "CloudWatchMetrics": [directive]}}),
                &members,
            )
            .to_string()
        };
        let valid = embedded(
            "shop",
            json!([["store"], []]),
            1,
            json!({"store": "a", "Orders": [1, 2]}),
        );
        let lines = [
            embedded("shop", json!([["missing"]]), 1, json!({"Orders": 1})),
            valid.clone(),
            embedded("AWS/SQS", json!([]), 1, json!({"Orders": 1})),
            format!("time\tid\tINFO\t{valid}\n"),
            embedded(
                "shop",
                json!([["store"]]),
                10_000,
                json!({"store": "x".repeat(100_000), "Orders": 1}),
            ),
        ];
        put(node, node.now_ms(), &lines).await?;
        for dimensions in [&[("store", "a")][..], &[]] {
            let orders = Metric("shop", "Orders", dimensions).read(node).await?;
            assert_eq!((orders.sum, orders.count), (6.0, 4.0));
        }
        let stored = node
            .logs("FilterLogEvents", json!({"logGroupName": GROUP}))
            .await?;
        assert_eq!(texts(&items(&stored["events"]), "message"), lines);
        sleep_secs(90.0).await;
        let errors = Metric(
            "AWS/Logs",
            "EMFValidationErrors",
            &[("LogGroupName", GROUP)],
        );
        assert_eq!(errors.read(node).await?.sum, 3.0);
        Ok(())
    });
}

#[test]
fn a_subscription_retries_only_the_unconfirmed_messages_of_a_batch() {
    // Each event needs its own message.
    assert_delivered_once(
        ["a", "b", "c", "d"].map(|text| text.repeat(150_000)).into(),
        4,
    );
}

#[test]
fn a_subscription_retries_only_the_unconfirmed_parts_of_a_split_event() {
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    let incompressible = (0..1_000_000).map(|n| char::from(b' ' + (hasher.hash_one(n) % 95) as u8));
    assert_delivered_once(vec![incompressible.collect()], 2);
}

/// Delivers events to a function that rejects every second request.
fn assert_delivered_once(events: Vec<String>, messages: usize) {
    run_with(&[("LEVADA_LAMBDA_ENDPOINT", URL)], async move |node| {
        create_group(node).await?;
        let function = format!("arn:aws:lambda:{SCOPE}:function:reader");
        let filter = json!({"logGroupName": GROUP, "filterName": "all", "filterPattern": "", "destinationArn": function});
        node.logs("PutSubscriptionFilter", filter).await?;
        let fails = AtomicBool::new(false);
        node.destinations.respond(move |_| {
            let status = if fails.fetch_not(Ordering::Relaxed) {
                503
            } else {
                202
            };
            (status, String::new())
        });
        put(node, node.now_ms(), &events).await?;
        sleep_secs(30.0).await;
        let mut accepted = node.destinations.requests("reader");
        accepted.retain(|request| request.response_status == 202);
        let distinct: BTreeSet<_> = accepted.iter().map(|request| &request.body).collect();
        assert_eq!((accepted.len(), distinct.len()), (messages, messages));
        Ok(())
    });
}

async fn wait_for_stack(node: &Node, stack_id: &Value, expected: &str) -> TestResult {
    eventually(async || {
        let stacks = node
            .cloudformation("DescribeStacks", json!({"StackName": stack_id}))
            .await?;
        let status = text(&stacks["Stacks"][0]["StackStatus"]);
        assert!(
            status == expected || status.ends_with("IN_PROGRESS"),
            "{stacks}"
        );
        Ok(status == expected)
    })
    .await
}

#[test]
fn the_metric_filter_of_a_stack_raises_an_alarm() {
    run(async |node| {
        create_group(node).await?;
        let mut stack_id = Value::Null;
        for (action, pattern, status) in [
            ("CreateStack", "FATAL", "CREATE_COMPLETE"),
            ("UpdateStack", "ERROR", "UPDATE_COMPLETE"),
        ] {
            let template = json!({"Resources": {
                "Filter": {"Type": "AWS::Logs::MetricFilter", "Properties": {
                    "LogGroupName": GROUP, "FilterPattern": pattern,
                    "MetricTransformations": [{"MetricNamespace": "shop", "MetricName": "Errors", "MetricValue": 1}],
                }},
                "Alarm": {"Type": "AWS::CloudWatch::Alarm", "Properties": {
                    "Namespace": "shop", "MetricName": "Errors", "Statistic": "Sum", "Period": 60, "EvaluationPeriods": 10,
                    "DatapointsToAlarm": 1, "Threshold": 0, "ComparisonOperator": "GreaterThanThreshold",
                }},
            }});
            let input = json!({"StackName": "shop", "TemplateBody": template.to_string()});
            stack_id = node.cloudformation(action, input).await?["StackId"].take();
            wait_for_stack(node, &stack_id, status).await?;
        }
        put(node, node.now_ms() - 120_000, &["ERROR".to_owned()]).await?;
        eventually(async || {
            let alarms = node.cloudwatch("DescribeAlarms", json!({})).await?;
            Ok(alarms["MetricAlarms"][0]["StateValue"] == "ALARM")
        })
        .await?;
        node.cloudformation("DeleteStack", json!({"StackName": stack_id}))
            .await?;
        wait_for_stack(node, &stack_id, "DELETE_COMPLETE").await?;
        let filters = node
            .logs("DescribeMetricFilters", json!({"logGroupName": GROUP}))
            .await?;
        assert_eq!(filters["metricFilters"], json!([]));
        Ok(())
    });
}
