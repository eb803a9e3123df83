//! Creates and reads the resources that the tests of several services use.

mod metrics;
mod queue;
mod stream;
mod user;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

pub(crate) use metrics::Metric;
pub(crate) use queue::Queue;
pub(crate) use stream::{Stream, StreamQueue, Subscription};
pub(crate) use user::{User, policy};

use crate::harness::{Client, TestResult, eventually};

/// A role that need not exist, unless the node enforces permissions.
pub(crate) const ROLE: &str = "arn:aws:iam::000000000000:role/app";

/// Returns the ARN of a new topic.
pub(crate) async fn create_topic(client: &Client, name: &str) -> TestResult<String> {
    let created = client.sns("CreateTopic", json!({"Name": name})).await?;
    Ok(text(&created["TopicArn"]))
}

/// Receives batches until it has at least `count` items. It pauses only after an empty batch.
pub(crate) async fn receive_at_least(
    count: usize,
    receive_batch: impl AsyncFn() -> TestResult<Vec<Value>>,
) -> TestResult<Vec<Value>> {
    let mut received = Vec::new();
    eventually(async || {
        loop {
            let batch = receive_batch().await?;
            let is_empty = batch.is_empty();
            received.extend(batch);
            if is_empty || received.len() >= count {
                return Ok(received.len() >= count);
            }
        }
    })
    .await?;
    Ok(received)
}

#[track_caller]
pub(crate) fn text(value: &Value) -> String {
    let text = value.as_str().map(str::to_owned);
    text.unwrap_or_else(|| panic!("{value} is not a string"))
}

/// Returns the items of a list, which a response omits or leaves empty if there are none.
pub(crate) fn items(value: &Value) -> Vec<Value> {
    value.as_array().cloned().unwrap_or_default()
}

/// Returns a string member of each item.
pub(crate) fn texts(items: &[Value], member: &str) -> Vec<String> {
    items.iter().map(|item| text(&item[member])).collect()
}

/// Parses a string that contains JSON.
#[track_caller]
pub(crate) fn document(value: &Value) -> Value {
    serde_json::from_str(&text(value)).unwrap()
}

/// Returns an object with the members of both.
pub(crate) fn merged(mut base: Value, overrides: &Value) -> Value {
    for (name, value) in overrides.as_object().unwrap() {
        base[name] = value.clone();
    }
    base
}

pub(crate) fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

pub(crate) fn from_base64(value: &Value) -> String {
    String::from_utf8(BASE64_STANDARD.decode(text(value)).unwrap()).unwrap()
}

pub(crate) fn sorted<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    items.sort();
    items
}
