//! What `levada doctor` learns about resources: missing dead-letter destinations, and URLs without their secrets.

use serde_json::{Value, json};

use crate::harness::{Node, Response, SCOPE, TestResult, URL, eventually, run};
use crate::resources::{Queue, ROLE, Stream, create_topic, items, merged, sorted, text};

/// A ZIP file with an empty app.py.
const PACKAGE: &str = "UEsDBBQAAAAAAAAAIQAAAAAAAAAAAAAAAAAGAAAAYXBwLnB5UEsBAhQDFAAAAAAAAAAhAAAAAAAAAAAAAAAAAAYAAAAAAAAAAAAAAIABAAAAAGFwcC5weVBLBQYAAAAAAQABADQAAAAkAAAAAAA=";

fn checks(node: &Node) -> Response<'_> {
    node.admin("topology/checks", json!({}))
}

/// Creates a queue, a function and one route of each kind. All have this name, and `dead` as their dead-letter queue.
async fn create_routes(
    node: &Node,
    name: &str,
    stream: &Stream,
    dead: Option<&Queue>,
) -> TestResult {
    let with = |input: Value, settings: fn(&Queue) -> Value| {
        merged(input, &dead.map_or(json!({}), settings))
    };
    let config = |dead: &Queue| json!({"DeadLetterConfig": {"Arn": dead.arn}});
    let attributes = with(
        json!({}),
        |dead| json!({"RedrivePolicy": dead.redrive_policy()}),
    );
    let queue = Queue::with_attributes(node, name, attributes).await?;

    let input = json!({"TopicArn": create_topic(node, name).await?, "Protocol": "sqs", "Endpoint": queue.arn});
    let redrive = |dead: &Queue| json!({"Attributes.entry.1.key": "RedrivePolicy", "Attributes.entry.1.value": json!({"deadLetterTargetArn": dead.arn}).to_string()});
    node.sns("Subscribe", with(input, redrive)).await?;

    let input = json!({"FunctionName": name, "Runtime": "python3.12", "Handler": "app.handler", "Role": ROLE, "Code": {"ZipFile": PACKAGE}});
    let input = with(
        input,
        |dead| json!({"DeadLetterConfig": {"TargetArn": dead.arn}}),
    );
    node.rest("lambda", "POST /2015-03-31/functions", input)
        .await?;
    let mappings = "POST /2015-03-31/event-source-mappings";
    let input =
        json!({"FunctionName": name, "EventSourceArn": stream.arn, "StartingPosition": "LATEST"});
    let input = with(
        input,
        |dead| json!({"DestinationConfig": {"OnFailure": {"Destination": dead.arn}}}),
    );
    node.rest("lambda", mappings, input).await?;
    // The queue's own redrive policy applies to this mapping.
    node.rest(
        "lambda",
        mappings,
        json!({"FunctionName": name, "EventSourceArn": queue.arn}),
    )
    .await?;

    node.events(
        "PutRule",
        json!({"Name": name, "EventPattern": r#"{"source": ["shop"]}"#}),
    )
    .await?;
    let target = json!({"Id": "a", "Arn": format!("arn:aws:lambda:{SCOPE}:function:{name}")});
    node.events(
        "PutTargets",
        json!({"Rule": name, "Targets": [with(target, config)]}),
    )
    .await?;

    let source = with(json!({"StartingPosition": "LATEST"}), config);
    let input = json!({"RoleArn": ROLE, "Source": stream.arn, "Target": queue.arn, "SourceParameters": {"KinesisStreamParameters": source}});
    node.rest("pipes", &format!("POST /v1/pipes/{name}"), input)
        .await?;

    let target = with(json!({"Arn": queue.arn, "RoleArn": ROLE}), config);
    let input = json!({"ScheduleExpression": "rate(1 day)", "FlexibleTimeWindow": {"Mode": "OFF"}, "Target": target});
    node.rest("scheduler", &format!("POST /schedules/{name}"), input)
        .await
        .map(drop)
}

#[test]
fn each_kind_of_route_without_a_dead_letter_destination_is_named() {
    run(async |node| {
        let (stream, dead) = (
            Stream::create(node, "in").await?,
            Queue::create(node, "dead").await?,
        );
        create_routes(node, "safe", &stream, Some(&dead)).await?;
        assert_eq!(
            checks(node).await?["without_dead_letters"],
            json!({"count": 0, "examples": []})
        );

        create_routes(node, "lossy", &stream, None).await?;
        let found = items(&checks(node).await?["without_dead_letters"]["examples"]);
        let found = sorted(
            found
                .iter()
                .map(|one| text(one).replace(" (us-east-1)", "")),
        );
        let expected = [
            "function lossy",
            "function lossy from stream in",
            "pipe lossy from stream in",
            "queue lossy",
            "rule lossy to function lossy",
            "schedule group default to queue lossy",
            "topic lossy to queue lossy",
        ];
        assert_eq!(found, expected);
        Ok(())
    });
}

#[test]
fn query_of_a_failing_subscription_is_hidden() {
    run(async |node| {
        node.destinations.respond(|_| (503, String::new()));
        let (topic, url) = (
            create_topic(node, "news").await?,
            format!("{URL}/hook?token=s3cret"),
        );
        node.sns(
            "Subscribe",
            json!({"TopicArn": topic, "Protocol": "https", "Endpoint": url}),
        )
        .await?;
        eventually(async || Ok(checks(node).await?.to_string().contains("/hook?****"))).await?;
        let graph = node
            .admin("topology/graph", json!({"region": "us-east-1"}))
            .await?;
        let documents = json!([checks(node).await?, graph]).to_string();
        assert!(!documents.contains("s3cret"), "{documents}");
        Ok(())
    });
}
