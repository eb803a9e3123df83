//! SNS: retries of HTTP deliveries, and replays of an archive.

use std::collections::BTreeSet;
use std::ops::Range;

use serde_json::{Value, json};

use crate::harness::{Node, TestResult, URL, eventually, run, sleep_secs};
use crate::resources::{Queue, create_topic, document, items, sorted, text};

const GROUPS: u32 = 3;

async fn subscribe_endpoint(node: &Node, topic: &str, path: &str) -> TestResult {
    let policy =
        json!({"healthyRetryPolicy": {"minDelayTarget": 1, "maxDelayTarget": 1, "numRetries": 50}});
    let input = json!({
        "TopicArn": topic, "Protocol": "https", "Endpoint": format!("{URL}{path}"),
        "Attributes.entry.1": {"key": "DeliveryPolicy", "value": policy.to_string()},
    });
    node.sns("Subscribe", input).await?;
    eventually(async || Ok(!node.destinations.requests(path).is_empty())).await?;
    let token = node.destinations.requests(path)[0].json()["Token"].take();
    node.sns(
        "ConfirmSubscription",
        json!({"TopicArn": topic, "Token": token}),
    )
    .await
    .map(drop)
}

#[test]
fn a_failing_endpoint_blocks_no_other_and_receives_everything_when_it_recovers() {
    run(async |node| {
        let topic = create_topic(node, "news").await?;
        subscribe_endpoint(node, &topic, "/failing").await?;
        subscribe_endpoint(node, &topic, "/healthy").await?;
        node.destinations.respond(|request| {
            (
                if request.url.ends_with("/failing") {
                    500
                } else {
                    200
                },
                String::new(),
            )
        });
        let published: BTreeSet<_> = (0..30).map(|number| format!("message {number}")).collect();
        for message in &published {
            node.sns("Publish", json!({"TopicArn": topic, "Message": message}))
                .await?;
        }
        let accepted = |path| {
            let requests = node.destinations.requests(path).into_iter().skip(1);
            let accepted = requests.filter(|request| request.response_status == 200);
            BTreeSet::from_iter(accepted.map(|request| text(&request.json()["Message"])))
        };
        eventually(async || Ok(accepted("/healthy") == published)).await?;
        sleep_secs(3.0).await;
        assert!(node.destinations.requests("/failing").len() > 1);
        node.destinations.respond(|_| (200, String::new()));
        eventually(async || Ok(accepted("/failing") == published)).await
    });
}

async fn publish(node: &Node, topic: &str, numbers: Range<u32>) -> TestResult {
    for first in numbers.step_by(10) {
        let entries: Vec<_> = (first..first + 10)
            .map(|n| json!({"Id": n, "Message": n, "MessageGroupId": n % GROUPS, "MessageDeduplicationId": n}))
            .collect();
        let published = node
            .sns(
                "PublishBatch",
                json!({"TopicArn": topic, "PublishBatchRequestEntries": entries}),
            )
            .await?;
        assert_eq!(items(&published["Successful"]).len(), 10, "{published}");
    }
    Ok(())
}

fn numbers_of(messages: &[Value]) -> Vec<u32> {
    let number = |message: &Value| {
        text(&document(&message["Body"])["Message"])
            .parse()
            .unwrap()
    };
    messages.iter().map(number).collect()
}

fn in_group(numbers: impl IntoIterator<Item = u32>, group: u32) -> Vec<u32> {
    numbers
        .into_iter()
        .filter(|number| number % GROUPS == group)
        .collect()
}

/// Returns an attribute from the response to `GetTopicAttributes` or `GetSubscriptionAttributes`.
fn attribute(response: &Value, name: &str) -> Option<String> {
    let entries = items(&response["Attributes"]);
    entries
        .iter()
        .find(|entry| entry["key"] == name)
        .map(|entry| text(&entry["value"]))
}

async fn stop_and_restart_a_replay(node: &Node, empty_policy: &str) -> TestResult {
    let input = json!({
        "Name": "ledger.fifo",
        "Attributes.entry.1": {"key": "FifoTopic", "value": "true"},
        "Attributes.entry.2": {"key": "ArchivePolicy", "value": r#"{"MessageRetentionPeriod": "7"}"#},
    });
    let topic = text(&node.sns("CreateTopic", input).await?["TopicArn"]);
    publish(node, &topic, 0..900).await?;
    let queue = Queue::create(node, "auditor.fifo").await?;
    let subscription = queue.subscribe_to(&topic).await?;
    let topic_attributes = node
        .sns("GetTopicAttributes", json!({"TopicArn": topic}))
        .await?;
    let start = attribute(&topic_attributes, "BeginningArchiveTime");
    let policy = json!({"PointType": "Timestamp", "StartingPoint": start}).to_string();
    let set_policy = |policy: &str| {
        let input = json!({"SubscriptionArn": subscription, "AttributeName": "ReplayPolicy", "AttributeValue": policy});
        node.sns("SetSubscriptionAttributes", input)
    };
    let attributes = || {
        node.sns(
            "GetSubscriptionAttributes",
            json!({"SubscriptionArn": subscription}),
        )
    };

    set_policy(&policy).await?;
    publish(node, &topic, 900..910).await?;
    set_policy(empty_policy).await?;
    let stopped = attributes().await?;
    assert_eq!(
        (
            attribute(&stopped, "ReplayPolicy"),
            attribute(&stopped, "ReplayStatus")
        ),
        (None, None)
    );
    publish(node, &topic, 910..920).await?;
    let mut received = Vec::new();
    while !(900..920).all(|number| received.contains(&number)) {
        received.extend(numbers_of(&queue.take(1).await?));
    }
    // Each group has a prefix of the archive, followed by all new messages.
    for group in 0..GROUPS {
        let (actual, new) = (in_group(received.clone(), group), in_group(900..920, group));
        let archived = in_group(0..900, group);
        assert_eq!(
            actual,
            [&archived[..actual.len() - new.len()], &new].concat()
        );
    }
    queue.assert_nothing_visible().await?;

    set_policy(&policy).await?;
    let replayed = numbers_of(&queue.take(920).await?);
    assert_eq!(sorted(replayed.clone()), Vec::from_iter(0..920));
    assert!((0..GROUPS).all(|group| in_group(replayed.clone(), group).is_sorted()));
    eventually(async || Ok(attribute(&attributes().await?, "ReplayStatus").unwrap() == "Completed"))
        .await
}

#[test]
fn an_empty_object_stops_a_replay_which_can_start_again() {
    run(async |node| stop_and_restart_a_replay(node, "{}").await);
}

#[test]
fn an_empty_string_stops_a_replay_which_can_start_again() {
    run(async |node| stop_and_restart_a_replay(node, "").await);
}
