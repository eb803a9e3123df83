//! The requests of the flow from a log group, through a subscription filter, to a function.

use serde_json::{Value, json};

use super::client::{Client, Request, json_rpc};

/// With several log streams, a batch can fail in part.
const STREAMS: u64 = 3;

fn logs(action: &str, input: Value) -> Request {
    json_rpc(&format!("Logs_20140328.{action}"), "1.1", &input)
}

pub(super) fn subscribe(group: &str, function_arn: &str) -> Request {
    let input = json!({
        "logGroupName": group, "filterName": "records",
        "filterPattern": "record", "destinationArn": function_arn,
    });
    logs("PutSubscriptionFilter", input)
}

pub(super) fn put(group: &str, record: u64, message: &str, now_ms: u64) -> Request {
    let input = json!({
        "logGroupName": group, "logStreamName": (record % STREAMS).to_string(),
        "logEvents": [{ "timestamp": now_ms, "message": message }],
    });
    logs("PutLogEvents", input)
}

impl Client {
    pub(super) async fn create_log_group(&mut self, group: &str) {
        self.call(logs("CreateLogGroup", json!({ "logGroupName": group })))
            .await;
        self.call(logs(
            "PutRetentionPolicy",
            json!({ "logGroupName": group, "retentionInDays": 1 }),
        ))
        .await;
        for stream in 0..STREAMS {
            let input = json!({ "logGroupName": group, "logStreamName": stream.to_string() });
            self.call(logs("CreateLogStream", input)).await;
        }
    }

    /// The cluster time at a random node; `None` if that node is down.
    pub(super) async fn cluster_time_ms(&mut self) -> Option<u64> {
        let access = &self.shared.access;
        let machine = self.random.index(access.machines());
        access
            .call_node(machine, |slot| Some(slot.services()?.now_ms()), |read| read)
            .await
    }
}
