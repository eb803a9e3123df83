//! Sends dead letters back: all of a queue by a task of the broker, or some of them one by one, edited if somebody wants.
//!
//! AWS's API moves all or nothing. Some are found by receiving, as a consumer of the dead-letter queue would: the others are let go at
//! once. Each is sent before it is deleted, so that a failure in between leaves it there twice, and never not at all.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Map, Value, json};

use crate::documents::Refusal;
use crate::view::View;
use crate::words::{list, text};

/// Receives by which some messages are looked for.
const ROUNDS_MAX: usize = 60;
/// For how long what is received is held, in seconds; longer than all of this takes.
const HELD_S: u64 = 60;
/// For how long all of this may take.
const TIME_MAX: Duration = Duration::from_secs(15);

/// What became of some messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SentBack {
    pub(crate) sent: usize,
    /// They were not found: somebody else has them in hand, or they are gone.
    pub(crate) missing: usize,
}

/// Has the broker move all messages of a dead-letter queue back to where they came from.
pub(crate) async fn all(view: &View<'_>, queue: &str, rate: Option<u64>) -> Result<(), Refusal> {
    let mut request = json!({ "SourceArn": view.queue_arn(queue) });
    if let Some(rate) = rate {
        request["MaxNumberOfMessagesPerSecond"] = json!(rate);
    }
    view.call("AmazonSQS.StartMessageMoveTask", request)
        .await
        .map(drop)
}

/// Ends such a task. What was moved stays moved.
pub(crate) async fn cancel(view: &View<'_>, task: &str) -> Result<(), Refusal> {
    let request = json!({ "TaskHandle": task });
    view.call("AmazonSQS.CancelMessageMoveTask", request)
        .await
        .map(drop)
}

/// Sends the messages of these ids back, each with another body if there is one.
pub(crate) async fn some(
    view: &View<'_>,
    queue: &str,
    wanted: BTreeMap<String, Option<String>>,
) -> Result<SentBack, Refusal> {
    let url = view.queue_url(queue);
    let mut left = wanted;
    let mut others = Vec::new();
    let mut done = SentBack::default();
    let begun = tokio::time::Instant::now();
    let mut failure = None;
    for _ in 0..ROUNDS_MAX {
        if left.is_empty() || failure.is_some() || begun.elapsed() > TIME_MAX {
            break;
        }
        let request = json!({
            "QueueUrl": url,
            "MaxNumberOfMessages": 10,
            "VisibilityTimeout": HELD_S,
            "MessageAttributeNames": ["All"],
            "MessageSystemAttributeNames": ["All"],
        });
        let received = view.call("AmazonSQS.ReceiveMessage", request).await?;
        if list(&received["Messages"]).next().is_none() {
            break;
        }
        for message in list(&received["Messages"]) {
            let handle = text(&message["ReceiptHandle"]);
            let Some(edited) = left.remove(&text(&message["MessageId"])) else {
                others.push(handle);
                continue;
            };
            match send(view, message, edited).await {
                Ok(()) => {
                    let request = json!({ "QueueUrl": url, "ReceiptHandle": handle });
                    let deleted = view.call("AmazonSQS.DeleteMessage", request).await;
                    failure = failure.or(deleted.err());
                    done.sent += 1;
                }
                Err(refusal) => {
                    others.push(handle);
                    failure = Some(refusal);
                }
            }
        }
    }
    for some in others.chunks(10) {
        let entries: Vec<Value> = some
            .iter()
            .enumerate()
            .map(|(n, handle)| json!({ "Id": n.to_string(), "ReceiptHandle": handle, "VisibilityTimeout": 0 }))
            .collect();
        let request = json!({ "QueueUrl": url, "Entries": entries });
        // If that fails they come back by themselves.
        let _ = view
            .call("AmazonSQS.ChangeMessageVisibilityBatch", request)
            .await;
    }
    done.missing = left.len();
    match failure {
        Some(refusal) => Err(Refusal {
            status: refusal.status,
            why: format!(
                "redrive failed (messages moved so far: {}): {}",
                done.sent, refusal.why
            ),
        }),
        None => Ok(done),
    }
}

/// Browsers submit every line ending as CRLF. An unchanged body keeps its bytes; an edited one keeps CRLF only if it used no other ending.
fn body_to_send(original: &str, edited: Option<String>) -> String {
    let with_lf = |text: &str| text.replace("\r\n", "\n").replace('\r', "\n");
    let before = with_lf(original);
    let uses_crlf = before != original && before.replace('\n', "\r\n") == original;
    match edited
        .map(|text| with_lf(&text))
        .filter(|text| *text != before)
    {
        None => original.to_owned(),
        Some(text) if uses_crlf => text.replace('\n', "\r\n"),
        Some(text) => text,
    }
}

/// Sends a received dead letter to the queue that it came from.
async fn send(view: &View<'_>, message: &Value, edited: Option<String>) -> Result<(), Refusal> {
    let about = &message["Attributes"];
    let source = text(&about["DeadLetterQueueSourceArn"]);
    let Some((_, source)) = source.rsplit_once(':') else {
        return Err(Refusal {
            status: 409,
            why:
                "the message's source queue is unknown; send the message to a queue with the AWS CLI command on its page"
                    .to_owned(),
        });
    };
    let body = body_to_send(message["Body"].as_str().unwrap_or_default(), edited);
    let mut request = json!({ "QueueUrl": view.queue_url(source), "MessageBody": body });
    let attributes = message["MessageAttributes"].as_object();
    if let Some(attributes) = attributes.filter(|attributes| !attributes.is_empty()) {
        let kept = attributes
            .iter()
            .map(|(name, attribute)| (name.clone(), attribute.clone()));
        request["MessageAttributes"] = Value::Object(kept.collect::<Map<_, _>>());
    }
    if let Some(trace) = about["AWSTraceHeader"].as_str() {
        request["MessageSystemAttributes"] =
            json!({ "AWSTraceHeader": { "DataType": "String", "StringValue": trace } });
    }
    if let Some(group) = about["MessageGroupId"].as_str() {
        request["MessageGroupId"] = json!(group);
        if source.ends_with(".fifo") {
            // The same id would be dropped for five minutes as one that was sent already.
            request["MessageDeduplicationId"] =
                json!(format!("{}-{}", text(&message["MessageId"]), view.now_ms));
        }
    }
    view.call("AmazonSQS.SendMessage", request).await.map(drop)
}
