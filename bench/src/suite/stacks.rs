//! The time from `CreateStack` until the stack is complete.

use std::time::{Duration, Instant};

use serde_json::{Map, json};

use super::Bench;
use super::table::Figure;
use crate::http::{Connection, encoded};

/// Resources, and the target in seconds.
const TARGETS: [(usize, u64); 2] = [(20, 1), (500, 15)];
const ROUNDS: usize = 3;
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) async fn stacks(bench: &mut Bench) -> Result<(), String> {
    let node = bench.node("stacks").await?;
    for (resources, target_secs) in TARGETS {
        let mut durations = Vec::new();
        for round in 0..ROUNDS {
            durations
                .push(create(&node.http, &format!("bench-{resources}-{round}"), resources).await?);
        }
        durations.sort();
        let (median, slowest) = (durations[ROUNDS / 2], durations[ROUNDS - 1]);
        bench.table.figure(Figure {
            name: format!(
                "one node: creating a stack of {resources} queues, topics and subscriptions, p50"
            ),
            measured: format!(
                "{} ms (maximum {} ms)",
                median.as_millis(),
                slowest.as_millis()
            ),
            target: format!("< {target_secs} s"),
            met: Some(median < Duration::from_secs(target_secs)),
            ratio: None,
        });
    }
    Ok(())
}

/// Groups of a topic, a subscription, a queue and its dead-letter queue. 500 resources fit in `TemplateBody`.
fn template(count: usize) -> String {
    let mut resources = Map::new();
    for group in 0..count / 4 {
        let id = |prefix: &str| format!("{prefix}{group}");
        let arn = |prefix: &str| json!({"Fn::GetAtt": format!("{prefix}{group}.Arn")});
        let queue =
            json!({"RedrivePolicy": {"deadLetterTargetArn": arn("D"), "maxReceiveCount": 3}});
        let subscription =
            json!({"TopicArn": {"Ref": id("T")}, "Protocol": "sqs", "Endpoint": arn("Q")});
        resources.extend([
            (id("D"), json!({"Type": "AWS::SQS::Queue"})),
            (
                id("Q"),
                json!({"Type": "AWS::SQS::Queue", "Properties": queue}),
            ),
            (id("T"), json!({"Type": "AWS::SNS::Topic"})),
            (
                id("S"),
                json!({"Type": "AWS::SNS::Subscription", "Properties": subscription}),
            ),
        ]);
    }
    json!({"Resources": resources}).to_string()
}

async fn create(address: &str, name: &str, resources: usize) -> Result<Duration, String> {
    let request = |parameters: &str| {
        let body = format!("Version=2010-05-15&StackName={name}&{parameters}");
        format!(
            "POST / HTTP/1.1\r\nHost: {address}\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )
    };
    let create = request(&format!(
        "Action=CreateStack&TemplateBody={}",
        encoded(&template(resources))
    ));
    let describe = request("Action=DescribeStacks");
    let mut connection = Connection::open(address)
        .await
        .map_err(|error| error.to_string())?;
    let start = Instant::now();
    connection
        .call(create.as_bytes())
        .await
        .map_err(|error| error.to_string())?;
    loop {
        let response = connection
            .call(describe.as_bytes())
            .await
            .map_err(|error| error.to_string())?;
        let response = String::from_utf8_lossy(response);
        if response.contains(">CREATE_COMPLETE<") {
            return Ok(start.elapsed());
        }
        if !response.contains(">CREATE_IN_PROGRESS<") || start.elapsed() > TIMEOUT {
            return Err(format!("failed to create the stack: {response}"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
