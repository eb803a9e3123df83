//! The requests of the flows through pipes, table streams, one-time schedules and API destinations.

use levada_host::remote::{Credentials, Remote};
use levada_types::AccountId;
use serde_json::{Value, json};

use super::client::{Client, Request, json_rpc, request, text};
use super::destinations::URL;
use super::events::events;
use super::ledger::Flow;
use super::resources::{ROLE, arn, create_function};

fn dynamodb(action: &str, input: Value) -> Request {
    json_rpc(&format!("DynamoDB_20120810.{action}"), "1.0", &input)
}

pub(super) fn put_item(table: &str, key: u64, text: &str) -> Request {
    dynamodb(
        "PutItem",
        json!({ "TableName": table, "Item": { "id": { "N": key.to_string() }, "text": { "S": text } } }),
    )
}

/// Creates a schedule that sends `text` to a function at a time.
pub(super) fn schedule_once(name: &str, text: &str, function_arn: &str, at_ms: u64) -> Request {
    let input = json!({
        "ScheduleExpression": format!("at({})", levada_host::clock::iso(at_ms).trim_end_matches('Z')),
        "FlexibleTimeWindow": { "Mode": "OFF" },
        "ActionAfterCompletion": "DELETE",
        "Target": { "Arn": function_arn, "RoleArn": ROLE, "Input": json!(text).to_string() },
    });
    request(
        "POST",
        &format!("/schedules/{name}"),
        &[],
        input.to_string(),
    )
}

/// A remote endpoint for each target of the forwarding flow.
pub(super) fn remotes() -> Vec<Remote> {
    let remote = |name: String| Remote {
        url: format!("{URL}/{name}"),
        credentials: Credentials {
            access_key: name.clone(),
            secret_key: name.clone(),
            session_token: None,
        }
        .into(),
        sts_url: None,
        accounts: vec![AccountId::DEFAULT],
        name,
    };
    [Flow::Forwarding.old_target(), Flow::Forwarding.new_target()]
        .map(remote)
        .into()
}

/// Creates (`POST`) or updates (`PUT`) the pipe of a flow.
pub(super) fn put_pipe(method: &str, flow: Flow, target: &str, mut input: Value) -> Request {
    input["RoleArn"] = json!(ROLE);
    input["Target"] = json!(match flow {
        Flow::Forwarding =>
            arn("sqs", "central.fifo").replace(":aws:", &format!(":aws-remote-{target}:")),
        _ => arn("lambda", &format!("function:{target}")),
    });
    request(
        method,
        &format!("/v1/pipes/{}", flow.name()),
        &[],
        input.to_string(),
    )
}

impl Client {
    pub(super) async fn create_pipe(&mut self, flow: Flow) {
        let input = if flow == Flow::Forwarding {
            let queue = flow.name() + ".fifo";
            self.create_queue(&queue).await;
            json!({ "Source": arn("sqs", &queue) })
        } else {
            for function in [flow.old_target(), flow.new_target()] {
                self.call(create_function(&function)).await;
            }
            let stream = json!({ "StartingPosition": "TRIM_HORIZON", "BatchSize": 4, "ParallelizationFactor": self.random.within(1..=3) });
            json!({ "Source": self.create_table(&flow.name()).await, "SourceParameters": { "DynamoDBStreamParameters": stream } })
        };
        self.call(put_pipe("POST", flow, &flow.old_target(), input))
            .await;
    }

    /// Returns the ARN of the table's stream.
    pub(super) async fn create_table(&mut self, name: &str) -> String {
        let input = json!({
            "TableName": name,
            "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
            "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "N" }],
            "BillingMode": "PAY_PER_REQUEST",
            "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "NEW_IMAGE" },
        });
        text(
            &self.call(dynamodb("CreateTable", input)).await["TableDescription"]["LatestStreamArn"],
        )
    }

    /// Returns its ARN.
    pub(super) async fn create_api_destination(&mut self, name: &str) -> String {
        let key =
            json!({ "ApiKeyAuthParameters": { "ApiKeyName": "key", "ApiKeyValue": "secret" } });
        let connection = self
            .call(events(
                "CreateConnection",
                json!({ "Name": name, "AuthorizationType": "API_KEY", "AuthParameters": key }),
            ))
            .await;
        let input = json!({
            "Name": name,
            "ConnectionArn": connection["ConnectionArn"],
            "InvocationEndpoint": URL,
            "HttpMethod": "POST",
            "InvocationRateLimitPerSecond": 10,
        });
        text(&self.call(events("CreateApiDestination", input)).await["ApiDestinationArn"])
    }
}
