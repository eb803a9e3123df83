//! Lambda: event source mappings, asynchronous invocations and their metrics. Where a function must run, the node's destinations
//! act as an external Lambda endpoint.

use serde_json::{Value, json};

use crate::harness::{
    Client, ExpectError as _, Node, Response, TestResult, URL, eventually, run, run_with,
    sleep_secs,
};
use crate::resources::{
    Metric, Queue, ROLE, Stream, User, document, from_base64, items, merged, policy, sorted, text,
    texts,
};

pub(crate) const WITH_ENDPOINT: &[(&str, &str)] = &[("LEVADA_LAMBDA_ENDPOINT", URL)];
/// A ZIP file with an empty app.py.
const PACKAGE: &str = "UEsDBBQAAAAAAAAAIQAAAAAAAAAAAAAAAAAGAAAAYXBwLnB5UEsBAhQDFAAAAAAAAAAhAAAAAAAAAAAAAAAAAAYAAAAAAAAAAAAAAIABAAAAAGFwcC5weVBLBQYAAAAAAQABADQAAAAkAAAAAAA=";

/// Creates the function `app`.
pub(crate) fn create_function<'a>(client: &'a Client, settings: &Value) -> Response<'a> {
    let defaults = json!({"FunctionName": "app", "Runtime": "python3.12", "Handler": "app.handler", "Role": ROLE, "Code": {"ZipFile": PACKAGE}});
    client.rest(
        "lambda",
        "POST /2015-03-31/functions",
        merged(defaults, settings),
    )
}

pub(crate) fn create_mapping<'a>(
    client: &'a Client,
    source: &str,
    settings: &Value,
) -> Response<'a> {
    let mut defaults = json!({"FunctionName": "app", "EventSourceArn": source});
    if source.contains(":kinesis:") {
        defaults["StartingPosition"] = "TRIM_HORIZON".into();
    }
    client.rest(
        "lambda",
        "POST /2015-03-31/event-source-mappings",
        merged(defaults, settings),
    )
}

fn invoke<'a>(node: &'a Node, invocation_type: &str) -> Response<'a> {
    let request = http::Request::post("/2015-03-31/functions/app/invocations");
    node.call(
        "lambda",
        request.header("x-amz-invocation-type", invocation_type),
        "{}".to_owned(),
    )
}

pub(crate) fn on_failure(queue: &Queue, settings: &Value) -> Value {
    merged(
        json!({"DestinationConfig": {"OnFailure": {"Destination": queue.arn}}}),
        settings,
    )
}

/// Returns the data of the records in all invocations so far.
fn invoked_with(node: &Node) -> Vec<String> {
    let invocations = node.destinations.requests("/invocations");
    let records = invocations
        .iter()
        .flat_map(|request| items(&request.json()["Records"]));
    records
        .map(|record| {
            record
                .get("body")
                .map_or_else(|| from_base64(&record["kinesis"]["data"]), text)
        })
        .collect()
}

#[test]
fn mapping_reacts_promptly_to_changes_of_itself_and_its_function() {
    run_with(WITH_ENDPOINT, async |node| {
        let queue = Queue::create(node, "jobs").await?;
        let is_delivered = async |body: &str| {
            queue.send(body).await?;
            sleep_secs(3.0).await;
            TestResult::Ok(invoked_with(node).iter().any(|seen| seen == body))
        };
        create_function(node, &json!({})).await?;
        let mapping = create_mapping(node, &queue.arn, &json!({})).await?;
        let path = format!(
            "/2015-03-31/event-source-mappings/{}",
            text(&mapping["UUID"])
        );
        assert!(is_delivered("created").await?);

        node.rest("lambda", "DELETE /2015-03-31/functions/app", json!({}))
            .await?;
        assert!(!is_delivered("function deleted").await?);
        create_function(node, &json!({})).await?;
        assert!(is_delivered("function recreated").await?);

        for is_enabled in [false, true] {
            let update = json!({"Enabled": is_enabled});
            node.rest("lambda", &format!("PUT {path}"), update).await?;
            assert_eq!(is_delivered(&is_enabled.to_string()).await?, is_enabled);
        }

        // The index of sources must follow a creation and a deletion.
        let duplicate = create_mapping(node, &queue.arn, &json!({})).await;
        assert!(duplicate.is_err_and(|error| error.body.contains("already exists")));
        node.rest("lambda", &format!("DELETE {path}"), json!({}))
            .await?;
        create_mapping(node, &queue.arn, &json!({})).await.map(drop)
    });
}

#[test]
fn an_invocation_is_rejected_if_nothing_runs_the_function() {
    run(async |node| {
        create_function(node, &json!({})).await?;
        let error = invoke(node, "RequestResponse")
            .await
            .expect_error("TooManyRequestsException");
        assert!(
            error.status == 429 && error.body.contains("no function host is running"),
            "{error}"
        );
        Ok(())
    });
}

#[test]
fn throttles_and_delivery_failures_are_counted() {
    run(async |node| {
        let queue = Queue::create(node, "failures").await?;
        create_function(node, &json!({"DeadLetterConfig": {"TargetArn": queue.arn}})).await?;
        node.rest(
            "lambda",
            "PUT /2019-09-25/functions/app/event-invoke-config",
            on_failure(&queue, &json!({})),
        )
        .await?;
        node.rest(
            "lambda",
            "PUT /2017-10-31/functions/app/concurrency",
            json!({"ReservedConcurrentExecutions": 0}),
        )
        .await?;
        queue.call("DeleteQueue", json!({})).await?;
        invoke(node, "Event").await?;
        sleep_secs(90.0).await;
        for name in [
            "Throttles",
            "DeadLetterErrors",
            "DestinationDeliveryFailures",
        ] {
            let metric = Metric("AWS/Lambda", name, &[("FunctionName", "app")]);
            assert_eq!(metric.read(node).await?.max, 1.0, "{name}");
        }
        Ok(())
    });
}

#[test]
fn events_and_records_reach_their_maximum_age_if_nothing_runs_the_function() {
    run(async |node| {
        let (failures, stream) = (
            Queue::create(node, "failures").await?,
            Stream::create(node, "clicks").await?,
        );
        create_function(node, &json!({})).await?;
        let settings = on_failure(&failures, &json!({"MaximumEventAgeInSeconds": 60}));
        node.rest(
            "lambda",
            "PUT /2019-09-25/functions/app/event-invoke-config",
            settings,
        )
        .await?;
        let settings = on_failure(
            &failures,
            &json!({"StartingPosition": "LATEST", "MaximumRecordAgeInSeconds": 60}),
        );
        create_mapping(node, &stream.arn, &settings).await?;
        invoke(node, "Event").await?;
        stream.put("a").await?;
        sleep_secs(55.0).await;
        failures.assert_nothing_visible().await?;
        sleep_secs(45.0).await;
        assert_eq!(failures.counts().await?, [2, 0]);
        let records = failures.take(2).await?;
        let conditions = records
            .iter()
            .map(|record| text(&document(&record["Body"])["requestContext"]["condition"]));
        assert_eq!(
            sorted(conditions),
            ["EventAgeExceeded", "RecordAgeExceeded"]
        );
        Ok(())
    });
}

#[test]
fn a_stream_mapping_reports_item_failures_and_the_iterator_age() {
    run_with(WITH_ENDPOINT, async |node| {
        let (failures, stream) = (
            Queue::create(node, "failures").await?,
            Stream::create(node, "clicks").await?,
        );
        create_function(node, &json!({})).await?;
        stream.put("a").await?;
        let failing = stream.put("b").await?;
        sleep_secs(1.0).await;
        let failure = json!({"batchItemFailures": [{"itemIdentifier": failing}]});
        node.destinations.respond(move |request| {
            let is_failing = from_base64(&request.json()["Records"][0]["kinesis"]["data"]) == "b";
            (
                200,
                if is_failing {
                    failure.to_string()
                } else {
                    r#"{"statusCode": 200}"#.to_owned()
                },
            )
        });
        let settings = json!({"BatchSize": 1, "MaximumRetryAttempts": 0, "FunctionResponseTypes": ["ReportBatchItemFailures"]});
        create_mapping(node, &stream.arn, &on_failure(&failures, &settings)).await?;
        sleep_secs(90.0).await;
        assert_eq!(failures.counts().await?, [1, 0]);
        let record = document(&failures.take(1).await?[0]["Body"]);
        assert_eq!(record["KinesisBatchInfo"]["startSequenceNumber"], failing);
        assert_eq!(
            record["responseContext"].get("functionError"),
            Some(&Value::Null)
        );
        assert!(
            Metric("AWS/Lambda", "IteratorAge", &[("FunctionName", "app")])
                .read(node)
                .await?
                .max
                > 0.0
        );
        Ok(())
    });
}

#[test]
fn fifo_batch_remainder_is_held_back_after_a_failed_invocation() {
    run_with(WITH_ENDPOINT, async |node| {
        let queue =
            Queue::with_attributes(node, "orders.fifo", json!({"VisibilityTimeout": "5"})).await?;
        create_function(node, &json!({})).await?;
        // Five of these messages fit in an event.
        for id in ('0'..'7').map(String::from) {
            queue.call("SendMessage", json!({"MessageBody": id.repeat(1_000_000), "MessageGroupId": "g", "MessageDeduplicationId": id})).await?;
        }
        node.destinations.fail_next_invocation();
        create_mapping(node, &queue.arn, &json!({})).await?;
        eventually(async || Ok(queue.counts().await? == [0, 0])).await?;
        assert_eq!(
            String::from_iter(invoked_with(node).iter().map(|body| &body[..1])),
            "012340123456"
        );
        // The last two messages were held back, which does not count as a receive.
        let invocations = node.destinations.requests("/invocations");
        let records = invocations
            .iter()
            .flat_map(|request| items(&request.json()["Records"]));
        let counts = records.map(|record| text(&record["attributes"]["ApproximateReceiveCount"]));
        assert_eq!(String::from_iter(counts), "111112222211");
        Ok(())
    });
}

#[test]
fn a_batching_window_longer_than_the_visibility_timeout_delivers_once() {
    run_with(WITH_ENDPOINT, async |node| {
        let dead_letters = Queue::create(node, "dead-letters").await?;
        let attributes =
            json!({"VisibilityTimeout": "3", "RedrivePolicy": dead_letters.redrive_policy()});
        let queue = Queue::with_attributes(node, "orders", attributes).await?;
        create_function(node, &json!({})).await?;
        create_mapping(
            node,
            &queue.arn,
            &json!({"MaximumBatchingWindowInSeconds": 6}),
        )
        .await?;
        queue.send("once").await?;
        sleep_secs(30.0).await;
        assert_eq!(invoked_with(node), ["once"]);
        assert_eq!(queue.counts().await?, [0, 0]);
        dead_letters.assert_nothing_visible().await
    });
}

#[test]
fn messages_in_a_batching_window_are_released_if_the_function_is_deleted() {
    run_with(WITH_ENDPOINT, async |node| {
        let dead_letters = Queue::create(node, "dead-letters").await?;
        let attributes = json!({"RedrivePolicy": dead_letters.redrive_policy()});
        let queue = Queue::with_attributes(node, "orders", attributes).await?;
        create_function(node, &json!({})).await?;
        create_mapping(
            node,
            &queue.arn,
            &json!({"MaximumBatchingWindowInSeconds": 60}),
        )
        .await?;
        queue.send("waiting").await?;
        eventually(async || Ok(queue.counts().await? == [0, 1])).await?;
        node.rest("lambda", "DELETE /2015-03-31/functions/app", json!({}))
            .await?;
        sleep_secs(10.0).await;
        assert_eq!(texts(&queue.take_batch().await?, "Body"), ["waiting"]);
        Ok(())
    });
}

#[test]
fn the_owner_of_a_source_can_revoke_and_restore_the_access_of_another_account() {
    run_with(
        &[WITH_ENDPOINT[0], ("LEVADA_AUTH", "enforce")],
        async |node| {
            let key = node
                .admin("auth/root-key", json!({"account": "444455556666"}))
                .await?;
            let other_root = node.with_key(
                &text(&key["access_key_id"]),
                &text(&key["secret_access_key"]),
            );
            let user = User::create(&other_root, "reader", "*", "*").await?;
            create_function(
                &user.client,
                &json!({"Role": "arn:aws:iam::444455556666:role/app"}),
            )
            .await?;
            let (queue, stream) = (
                Queue::create(node, "orders").await?,
                Stream::create(node, "clicks").await?,
            );
            let set_policies = async |effect| -> TestResult {
                let on = |arn: &str| json!({"Resource": arn, "Principal": {"AWS": user.arn}});
                queue
                    .call(
                        "SetQueueAttributes",
                        json!({"Attributes": {"Policy": policy(effect, "sqs:*", on(&queue.arn))}}),
                    )
                    .await?;
                let input = json!({"ResourceARN": stream.arn, "Policy": policy(effect, "kinesis:GetRecords", on(&stream.arn))});
                node.kinesis("PutResourcePolicy", input).await.map(drop)
            };
            let send = async |data| -> TestResult {
                queue.send(data).await?;
                stream.put(data).await?;
                sleep_secs(10.0).await;
                Ok(())
            };

            set_policies("Allow").await?;
            create_mapping(&user.client, &queue.arn, &json!({})).await?;
            create_mapping(&user.client, &stream.arn, &json!({})).await?;
            send("allowed").await?;
            set_policies("Deny").await?;
            send("denied").await?;
            assert_eq!(invoked_with(node), ["allowed"; 2]);
            let mappings = user
                .client
                .rest(
                    "lambda",
                    "GET /2015-03-31/event-source-mappings",
                    Value::Null,
                )
                .await?;
            let results = texts(
                &items(&mappings["EventSourceMappings"]),
                "LastProcessingResult",
            );
            assert!(
                results.len() == 2
                    && results
                        .iter()
                        .all(|result| result.contains("Access denied")),
                "{results:?}"
            );
            set_policies("Allow").await?;
            eventually(async || Ok(invoked_with(node)[2..] == ["denied"; 2])).await
        },
    );
}
