//! The requests of the flow from an event bus, through a rule, to a queue. Events are retried while that queue is deleted.

use serde_json::{Value, json};

use super::client::{Request, json_rpc};

pub(super) fn events(action: &str, input: Value) -> Request {
    json_rpc(&format!("AWSEvents.{action}"), "1.1", &input)
}

pub(super) fn create_rule(rule: &str) -> Request {
    let pattern = json!({ "source": [rule] }).to_string();
    events("PutRule", json!({ "Name": rule, "EventPattern": pattern }))
}

pub(super) fn set_target(rule: &str, queue_arn: &str) -> Request {
    let target = json!({ "Id": "queue", "Arn": queue_arn, "InputPath": "$.detail" });
    events("PutTargets", json!({ "Rule": rule, "Targets": [target] }))
}

pub(super) fn set_api_target(rule: &str, arn: &str) -> Request {
    let target = json!({ "Id": "api", "Arn": arn, "RoleArn": super::resources::ROLE });
    events("PutTargets", json!({ "Rule": rule, "Targets": [target] }))
}

pub(super) fn put(rule: &str, text: &str) -> Request {
    let detail = json!({ "text": text }).to_string();
    events(
        "PutEvents",
        json!({ "Entries": [{ "Source": rule, "DetailType": "test", "Detail": detail }] }),
    )
}
