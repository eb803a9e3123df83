//! SQS: retention, waiting periods, long polls, redrive and FIFO order.

use std::collections::BTreeMap;

use serde_json::json;

use crate::harness::{ExpectError as _, eventually, run, run_with, sleep_secs};
use crate::resources::{Queue, items, text};

#[test]
fn messages_expire_after_the_retention_period() {
    run(async |node| {
        let attributes = json!({"MessageRetentionPeriod": "60"});
        let queue = Queue::with_attributes(node, "orders", attributes).await?;
        queue.send("old").await?;
        sleep_secs(59.0).await;
        assert_eq!(queue.counts().await?, [1, 0]);
        sleep_secs(2.0).await;
        queue.assert_nothing_visible().await?;
        assert_eq!(queue.counts().await?, [0, 0]);
        Ok(())
    });
}

#[test]
fn messages_in_flight_expire_after_the_retention_period() {
    run(async |node| {
        let attributes = json!({"MessageRetentionPeriod": "60", "VisibilityTimeout": "600"});
        let queue = Queue::with_attributes(node, "orders", attributes).await?;
        queue.send("old").await?;
        queue
            .call("ReceiveMessage", json!({"WaitTimeSeconds": 1}))
            .await?;
        assert_eq!(queue.counts().await?, [0, 1]);
        sleep_secs(62.0).await;
        queue.assert_nothing_visible().await?;
        assert_eq!(queue.counts().await?, [0, 0]);
        Ok(())
    });
}

#[test]
fn a_deleted_name_can_be_reused_after_a_minute() {
    run_with(
        &[("LEVADA_SQS_DELETED_NAME_WAIT_SECS", "60")],
        async |node| {
            let queue = Queue::create(node, "orders").await?;
            queue.send("old").await?;
            queue.call("DeleteQueue", json!({})).await?;
            sleep_secs(59.0).await;
            let created = node
                .sqs("CreateQueue", json!({"QueueName": "orders"}))
                .await;
            created.expect_error("QueueDeletedRecently");
            sleep_secs(2.0).await;
            Queue::create(node, "orders")
                .await?
                .assert_nothing_visible()
                .await
        },
    );
}

#[test]
fn a_queue_can_be_purged_again_after_a_minute() {
    run(async |node| {
        let queue = Queue::create(node, "orders").await?;
        queue.call("PurgeQueue", json!({})).await?;
        sleep_secs(59.0).await;
        queue.send("new").await?;
        queue
            .call("PurgeQueue", json!({}))
            .await
            .expect_error("PurgeQueueInProgress");
        sleep_secs(2.0).await;
        queue.call("PurgeQueue", json!({})).await?;
        queue.assert_nothing_visible().await
    });
}

#[test]
fn the_wait_time_of_a_queue_applies_unless_the_request_has_one() {
    run(async |node| {
        let attributes = json!({"ReceiveMessageWaitTimeSeconds": "20"});
        let queue = Queue::with_attributes(node, "orders", attributes).await?;
        queue
            .call(
                "SendMessage",
                json!({"MessageBody": "delayed", "DelaySeconds": 5}),
            )
            .await?;
        let short = queue
            .call("ReceiveMessage", json!({"WaitTimeSeconds": 0}))
            .await?;
        assert!(items(&short["Messages"]).is_empty());
        let long = queue.call("ReceiveMessage", json!({})).await?;
        assert_eq!(long["Messages"][0]["Body"], "delayed");
        Ok(())
    });
}

#[test]
fn a_move_task_respects_its_rate_and_can_be_cancelled() {
    run(async |node| {
        let dead_letters = Queue::create(node, "dead-letters").await?;
        let attributes = json!({"RedrivePolicy": dead_letters.redrive_policy()});
        let source = Queue::with_attributes(node, "orders", attributes).await?;
        for number in 0..10 {
            source.send(&number.to_string()).await?;
        }
        eventually(async || {
            source
                .call(
                    "ReceiveMessage",
                    json!({"MaxNumberOfMessages": 10, "VisibilityTimeout": 0}),
                )
                .await?;
            Ok(dead_letters.counts().await? == [10, 0])
        })
        .await?;
        let destination = Queue::create(node, "retries").await?;
        let of_source = json!({"SourceArn": dead_letters.arn});
        let task = async || {
            Ok(node.sqs("ListMessageMoveTasks", of_source.clone()).await?["Results"][0].take())
        };

        let input = json!({"SourceArn": dead_letters.arn, "DestinationArn": destination.arn, "MaxNumberOfMessagesPerSecond": 1});
        let handle = node.sqs("StartMessageMoveTask", input).await?;
        let running = task().await?;
        assert_eq!(running["Status"], "RUNNING");
        assert_eq!(running["TaskHandle"], handle["TaskHandle"]);
        assert_eq!(running["MaxNumberOfMessagesPerSecond"], 1);
        let second = node.sqs("StartMessageMoveTask", of_source.clone()).await;
        let error = second.expect_error("InvalidParameterValueException");
        assert!(
            error
                .body
                .contains("There is already a task running. Only one active task is allowed")
        );

        sleep_secs(2.5).await;
        let cancelled = node.sqs("CancelMessageMoveTask", handle).await?;
        assert!(
            (1..=5).contains(
                &cancelled["ApproximateNumberOfMessagesMoved"]
                    .as_u64()
                    .unwrap()
            )
        );
        eventually(async || Ok(task().await?["Status"] == "CANCELLED")).await?;
        let ended = task().await?;
        let moved = ended["ApproximateNumberOfMessagesMoved"].as_u64().unwrap();
        assert!(
            (1..=5).contains(&moved) && ended.get("TaskHandle").is_none(),
            "{ended}"
        );
        sleep_secs(15.0).await;
        assert_eq!(destination.counts().await?, [moved, 0]);
        assert_eq!(dead_letters.counts().await?, [10 - moved, 0]);
        Ok(())
    });
}

#[test]
fn a_thousand_messages_stay_in_order_within_their_groups() {
    run(async |node| {
        let queue = Queue::create(node, "orders.fifo").await?;
        let mut sent = BTreeMap::<String, Vec<String>>::new();
        for first in (0..1_000).step_by(10) {
            let entries: Vec<_> = (first..first + 10)
                .map(|number| {
                    let (group, id) = (format!("g{}", number * 7 % 23), number.to_string());
                    sent.entry(group.clone()).or_default().push(id.clone());
                    json!({"Id": id, "MessageBody": id, "MessageGroupId": group, "MessageDeduplicationId": id})
                })
                .collect();
            let response = queue
                .call("SendMessageBatch", json!({"Entries": entries}))
                .await?;
            assert_eq!(items(&response["Successful"]).len(), 10);
        }
        let mut received = BTreeMap::<String, Vec<String>>::new();
        for message in queue.take(1_000).await? {
            let group = text(&message["Attributes"]["MessageGroupId"]);
            received
                .entry(group)
                .or_default()
                .push(text(&message["Body"]));
        }
        assert_eq!(received, sent);
        assert_eq!(queue.counts().await?, [0, 0]);
        Ok(())
    });
}

#[test]
fn a_receive_whose_client_disconnects_does_not_count() {
    run(async |node| {
        let dead_letters = Queue::create(node, "dead-letters").await?;
        let attributes = json!({"RedrivePolicy": dead_letters.redrive_policy()});
        let queue = Queue::with_attributes(node, "orders", attributes).await?;
        for timeout in [300, 0] {
            queue.send("unseen").await?;
            // The disk completes a write only when all tasks wait, so the claim is proposed but not committed.
            let yields = async || {
                for _ in 0..500 {
                    tokio::task::yield_now().await;
                }
            };
            tokio::select! {
                response = queue.call("ReceiveMessage", json!({"VisibilityTimeout": timeout})) => panic!("{response:?}"),
                () = yields() => {}
            }
            yields().await;
            sleep_secs(1.0).await;
            let now_ms = node.now_ms();
            let messages = queue.take_batch().await?;
            assert_eq!(messages.len(), 1, "with a visibility timeout of {timeout}");
            let attribute = |name| {
                text(&messages[0]["Attributes"][name])
                    .parse::<u64>()
                    .unwrap()
            };
            assert_eq!(attribute("ApproximateReceiveCount"), 1);
            assert!(attribute("ApproximateFirstReceiveTimestamp") >= now_ms);
        }
        Ok(())
    });
}

#[test]
fn json_attributes_are_compared_semantically() {
    run(async |node| {
        let source = Queue::create(node, "source").await?;
        let create = async |name: &str, attribute: &str, value: &str| {
            node.sqs(
                "CreateQueue",
                json!({"QueueName": name, "Attributes": {attribute: value}}),
            )
            .await
        };
        for (permission, may_redrive) in [("allowAll", true), ("denyAll", false)] {
            let with = |sources| format!(r#"{{"redrivePermission": "{permission}"{sources}}}"#);
            let forms = [
                r#", "sourceQueueArns": null"#,
                r#", "sourceQueueArns": []"#,
                "",
            ]
            .map(with);
            let target =
                Queue::with_attributes(node, permission, json!({"RedriveAllowPolicy": forms[0]}))
                    .await?;
            for form in &forms {
                create(permission, "RedriveAllowPolicy", form).await?;
                target
                    .call(
                        "SetQueueAttributes",
                        json!({"Attributes": {"RedriveAllowPolicy": form}}),
                    )
                    .await?;
                let stored = target
                    .call("GetQueueAttributes", json!({"AttributeNames": ["All"]}))
                    .await?;
                assert_eq!(stored["Attributes"]["RedriveAllowPolicy"], **form);
                let redrive = json!({"Attributes": {"RedrivePolicy": target.redrive_policy()}});
                assert_eq!(
                    source.call("SetQueueAttributes", redrive).await.is_ok(),
                    may_redrive
                );
            }
        }
        let allow = |permission| json!({"redrivePermission": permission, "sourceQueueArns": null});
        let no_target = json!({"deadLetterTargetArn": null, "maxReceiveCount": 1});
        for (name, attribute, value) in [
            ("allowAll", "RedriveAllowPolicy", allow(Some("denyAll"))),
            ("new", "RedriveAllowPolicy", allow(Some("byQueue"))),
            ("new", "RedriveAllowPolicy", allow(None)),
            ("new", "RedrivePolicy", no_target),
        ] {
            let value = value.to_string();
            let error = create(name, attribute, &value).await.expect_err(&value);
            assert!(error.status == 400 && error.body.contains(attribute));
        }
        let statement = json!({"Sid": "", "Effect": "Allow", "Principal": "*", "Action": "sqs:*", "Condition": {}});
        let policy = json!({"Version": "2012-10-17", "Statement": [statement]});
        create("public", "Policy", &policy.to_string()).await?;
        create("public", "Policy", &format!("{policy:#}"))
            .await
            .map(drop)
    });
}
