//! Calls AWS actions at random nodes.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde_json::Value;

use crate::random::Random;
use crate::trace::event;
use crate::workload::Shared;

pub(super) type Request = http::Request<Bytes>;

pub(super) fn request(method: &str, path: &str, headers: &[(&str, &str)], body: String) -> Request {
    let mut request = http::Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.body(body.into()).expect("the request is valid")
}

pub(super) fn json_rpc(target: &str, version: &str, input: &Value) -> Request {
    let content_type = format!("application/x-amz-json-{version}");
    let headers = [("x-amz-target", target), ("content-type", &content_type)];
    request("POST", "/", &headers, input.to_string())
}

pub(super) fn sqs(action: &str, input: Value) -> Request {
    json_rpc(&format!("AmazonSQS.{action}"), "1.0", &input)
}

pub(super) fn cloudformation(action: &str, input: Value) -> Request {
    json_rpc(&format!("CloudFormation.{action}"), "1.1", &input)
}

pub(super) fn kinesis(action: &str, input: Value) -> Request {
    json_rpc(&format!("Kinesis_20131202.{action}"), "1.1", &input)
}

pub(super) fn firehose(action: &str, input: Value) -> Request {
    json_rpc(&format!("Firehose_20150804.{action}"), "1.1", &input)
}

pub(super) fn lambda(method: &str, path: &str, input: Value) -> Request {
    request(
        method,
        path,
        &[("x-amz-invocation-type", "Event")],
        input.to_string(),
    )
}

pub(super) fn sns(action: &str, input: &[(&str, &str)]) -> Request {
    let mut form = form_urlencoded::Serializer::new(String::new());
    form.extend_pairs([("Action", action), ("Version", "2010-03-31")])
        .extend_pairs(input);
    request(
        "POST",
        "/",
        &[("content-type", "application/x-www-form-urlencoded")],
        form.finish(),
    )
}

/// A string member of a response.
pub(super) fn text(value: &Value) -> String {
    value.as_str().expect("the member is a string").to_owned()
}

pub(super) struct Client {
    pub(super) shared: Arc<Shared>,
    pub(super) random: Random,
}

impl Client {
    pub(super) fn new(shared: &Arc<Shared>, purpose: &str) -> Self {
        Self {
            shared: shared.clone(),
            random: Random::new(shared.seed, purpose),
        }
    }

    pub(super) async fn sleep(&mut self, ms: RangeInclusive<u64>) {
        tokio::time::sleep(Duration::from_millis(self.random.within(ms))).await;
    }

    /// Makes one attempt, which may take effect even if it fails. An XML response is returned as a string.
    pub(super) async fn try_call(&mut self, request: Request) -> Option<Value> {
        let (access, input) = (&self.shared.access, request.body().clone());
        let machine = self.random.index(access.machines());
        let call = access.call_node(
            machine,
            |slot| Some(slot.services()?.call(request)),
            |call| call,
        );
        let response = call.await?;
        event!(
            self.shared.trace,
            "machine {machine}: {input:?}: {response:?}"
        );
        let body = response.ok()?;
        Some(serde_json::from_str(&body).unwrap_or(Value::String(body)))
    }

    /// Retries a request until it succeeds.
    pub(super) async fn call(&mut self, request: Request) -> Value {
        loop {
            if let Some(response) = self.try_call(request.clone()).await {
                return response;
            }
            self.sleep(50..=200).await;
        }
    }
}
