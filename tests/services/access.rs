//! Permissions, and their revocation during requests that are already waiting.

use futures::future::join_all;
use serde_json::json;

use crate::harness::{ExpectError as _, run_with, sleep_secs};
use crate::resources::{Queue, Stream, Subscription, User, policy};

const ENFORCE: &[(&str, &str)] = &[("LEVADA_AUTH", "enforce")];

#[test]
fn waiting_polls_end_when_access_is_revoked() {
    run_with(ENFORCE, async |node| {
        let (queue, stream) = (
            Queue::create(node, "orders").await?,
            Stream::on_demand(node, "clicks").await?,
        );
        let records = stream
            .create_queue("work", json!({"Type": "LATEST"}), json!({}))
            .await?;
        let user = async |name| User::create(node, name, "*", "*").await;
        let (keyless, denied, reader, allowed) = (
            user("keyless").await?,
            user("denied").await?,
            user("reader").await?,
            user("allowed").await?,
        );
        let receive = json!({"QueueUrl": queue.url, "WaitTimeSeconds": 20});
        let revoked_polls = join_all([
            keyless.client.sqs("ReceiveMessage", receive.clone()),
            denied.client.sqs("ReceiveMessage", receive.clone()),
            reader.client.kinesis(
                "ReceiveQueueRecords",
                json!({"QueueARN": records.arn, "WaitTimeSeconds": 20}),
            ),
        ]);
        let revoke = async {
            sleep_secs(1.0).await;
            keyless.delete_key().await?;
            reader
                .put_policy("revoked", policy("Deny", "kinesis:*", json!({})))
                .await?;
            let policy = policy("Deny", "sqs:*", json!({"Principal": {"AWS": denied.arn}}));
            queue
                .call(
                    "SetQueueAttributes",
                    json!({"Attributes": {"Policy": policy}}),
                )
                .await
        };
        let send_after_revocation = async {
            let (polls, revoked) = tokio::join!(revoked_polls, revoke);
            revoked?;
            let reasons = [
                "token included in the request is invalid",
                "resource-based",
                "identity-based",
            ];
            for (poll, reason) in polls.into_iter().zip(reasons) {
                let error = poll.expect_err(reason);
                assert!(error.body.contains(reason), "{error}");
            }
            queue.send("after").await
        };
        let (received, sent) = tokio::join!(
            allowed.client.sqs("ReceiveMessage", receive),
            send_after_revocation
        );
        assert_eq!(received?["Messages"][0]["MessageId"], sent?["MessageId"]);
        Ok(())
    });
}

#[test]
fn a_shard_subscription_ends_when_its_permission_is_revoked() {
    run_with(ENFORCE, async |node| {
        let consumer = Stream::create(node, "clicks")
            .await?
            .register_consumer()
            .await?;
        let user = User::create(node, "reader", "*", "*").await?;
        let mut subscription = Subscription::open(&user.client, &consumer).await?;
        // On an idle shard, this outlasts the first periodic check.
        for _ in 0..2 {
            subscription.next().await.unwrap().unwrap();
        }
        user.put_policy(
            "revoked",
            policy("Deny", "kinesis:SubscribeToShard", json!({})),
        )
        .await?;
        for _ in 0..4 {
            if let Err(exception) = subscription
                .next()
                .await
                .expect("the subscription ended without an error")
            {
                assert!(exception.contains("AccessDenied"), "{exception}");
                return Ok(());
            }
        }
        panic!("the subscription continues");
    });
}

#[test]
fn a_composite_alarm_requires_the_permission_on_all_alarms() {
    run_with(ENFORCE, async |node| {
        let user = User::create(
            node,
            "operator",
            "cloudwatch:*",
            "arn:aws:cloudwatch:*:*:alarm:own",
        )
        .await?;
        let put = || {
            user.client.cloudwatch(
                "PutCompositeAlarm",
                json!({"AlarmName": "own", "AlarmRule": "TRUE"}),
            )
        };
        let error = put().await.expect_error("AccessDeniedException");
        assert!(error.body.contains("alarm:*"), "{error}");
        user.put_policy(
            "composite",
            policy("Allow", "cloudwatch:PutCompositeAlarm", json!({})),
        )
        .await?;
        put().await.map(drop)
    });
}
