//! The requests of the flows that start at a bucket, a schedule and an alarm.

use serde_json::json;

use super::client::{Client, Request, json_rpc, request, sqs};
use super::events::events;
use super::resources::queue_url;

fn put_s3(path: &str, body: String) -> Request {
    request(
        "PUT",
        path,
        &[
            ("x-levada-service", "s3"),
            ("x-amz-skip-destination-validation", "true"),
        ],
        body,
    )
}

pub(super) fn put_object(bucket: &str, key: &str) -> Request {
    put_s3(&format!("/{bucket}/{key}"), "data".to_owned())
}

pub(super) fn notify_queue(bucket: &str, queue_arn: &str) -> Request {
    let rule = format!(
        "<QueueConfiguration><Queue>{queue_arn}</Queue><Event>s3:ObjectCreated:*</Event></QueueConfiguration>"
    );
    put_s3(
        &format!("/{bucket}?notification"),
        format!("<NotificationConfiguration>{rule}</NotificationConfiguration>"),
    )
}

/// Sets a policy that allows or denies the notifications of S3.
pub(super) fn set_queue_policy(queue: &str, effect: &str) -> Request {
    let statement = json!({ "Effect": effect, "Principal": { "Service": "s3.amazonaws.com" }, "Action": "sqs:SendMessage", "Resource": "*" });
    let attributes = json!({ "Policy": json!({ "Statement": [statement] }).to_string() });
    sqs(
        "SetQueueAttributes",
        json!({ "QueueUrl": queue_url(queue), "Attributes": attributes }),
    )
}

/// Creates a rule that sends `text` to a function every minute.
pub(super) fn schedule(rule: &str, text: &str, function_arn: &str) -> Vec<Request> {
    let target = json!({ "Id": "function", "Arn": function_arn, "Input": json!(text).to_string() });
    vec![
        events(
            "PutRule",
            json!({ "Name": rule, "ScheduleExpression": "rate(1 minute)" }),
        ),
        events("PutTargets", json!({ "Rule": rule, "Targets": [target] })),
    ]
}

/// Creates an alarm that invokes a function, and raises it with the reason `text`.
pub(super) fn raise_alarm(alarm: &str, text: &str, function_arn: &str) -> Vec<Request> {
    let settings = json!({
        "AlarmName": alarm, "AlarmActions": [function_arn], "TreatMissingData": "ignore",
        "Namespace": "test", "MetricName": "absent", "Statistic": "Sum", "Period": 10,
        "EvaluationPeriods": 1, "Threshold": 1, "ComparisonOperator": "GreaterThanThreshold",
    });
    let state = json!({ "AlarmName": alarm, "StateValue": "ALARM", "StateReason": text });
    [("PutMetricAlarm", settings), ("SetAlarmState", state)]
        .map(|(action, input)| {
            json_rpc(
                &format!("GraniteServiceVersion20100801.{action}"),
                "1.0",
                &input,
            )
        })
        .into()
}

impl Client {
    pub(super) async fn create_bucket(&mut self, bucket: &str) {
        self.call(put_s3(&format!("/{bucket}"), String::new()))
            .await;
    }

    pub(super) async fn has_messages(&mut self, queue: &str) -> bool {
        let input = json!({ "QueueUrl": queue_url(queue), "AttributeNames": ["All"] });
        self.call(sqs("GetQueueAttributes", input)).await["Attributes"]["ApproximateNumberOfMessages"]
            != "0"
    }
}
