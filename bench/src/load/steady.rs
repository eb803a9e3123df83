//! Measures the latency from send to receipt, while clients concurrently send or publish, receive and delete.
//!
//! Senders are limited to a window of messages that have not been received yet. The queue stays short, so the latency
//! is that of the broker and not of a backlog. Receives and deletes use batches.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::{Plan, ReconnectingClient, Recorder, Report, now_ns, pause_for, send};
use crate::http::{self, Api, CallError, has_failed_entry};
use crate::template::{FIELD_DIGITS, Template, queue_url};

/// The maximum number of messages per ReceiveMessage.
const RECEIVE_MAX: usize = 10;

/// The long-poll wait: long enough that an idle receiver costs nothing, and short enough not to delay the end of a
/// load.
const WAIT_S: u64 = 1;

/// Runs the plan to its end.
pub(crate) async fn run(plan: &Plan) -> Report {
    run_with_delay(plan, Duration::ZERO).await
}

/// Like [`run`], for a topic that delivers to each of these queues. The results and the window count one message per
/// queue. Each queue has the plan's number of receivers.
pub(crate) async fn fan_out(plan: &Plan, queues: &[String]) -> Report {
    flow(plan, queues, Duration::ZERO).await
}

/// As [`run`], with a pause after each send.
pub(crate) async fn run_with_delay(plan: &Plan, pause: Duration) -> Report {
    flow(plan, std::slice::from_ref(&plan.queue), pause).await
}

/// Receives and deletes `messages` messages from a backlog, or as many as the plan's time allows.
pub(crate) async fn consume(plan: &Plan, messages: u64) -> Report {
    let recorder = Arc::new(Recorder::start(plan));
    let mut tasks = JoinSet::new();
    for index in 0..plan.receivers {
        let (plan, recorder) = (plan.clone(), Arc::clone(&recorder));
        tasks.spawn(async move {
            receiver(&plan, index, &recorder, &Semaphore::new(0), messages).await
        });
    }
    recorder.finish(plan, tasks).await
}

async fn flow(plan: &Plan, queues: &[String], pause: Duration) -> Report {
    let recorder = Arc::new(Recorder::start(plan));
    let window = Arc::new(Semaphore::new(plan.window));
    let mut tasks = JoinSet::new();
    for index in 0..plan.connections {
        let (plan, recorder, window) = (plan.clone(), Arc::clone(&recorder), Arc::clone(&window));
        let receipts = plan.batch * queues.len();
        tasks.spawn(
            async move { sender(&plan, index, &recorder, (&window, receipts), pause).await },
        );
    }
    for queue in queues {
        let plan = Plan {
            queue: queue.clone(),
            ..plan.clone()
        };
        for index in 0..plan.receivers {
            let plan = plan.clone();
            let (recorder, window) = (Arc::clone(&recorder), Arc::clone(&window));
            tasks.spawn(async move { receiver(&plan, index, &recorder, &window, u64::MAX).await });
        }
    }
    recorder.finish(plan, tasks).await
}

/// Each request acquires one permit of the window for every delivery that it will cause.
async fn sender(
    plan: &Plan,
    index: usize,
    recorder: &Recorder,
    (window, receipts): (&Semaphore, usize),
    pause: Duration,
) {
    let endpoint = plan.endpoint(index);
    let mut line = ReconnectingClient::to(endpoint);
    let mut template = send::template(plan, endpoint);
    let receipts = u32::try_from(receipts).unwrap_or(u32::MAX);
    while recorder.take(plan.batch) {
        let Ok(permits) = window.acquire_many(receipts).await else {
            return;
        };
        send::fill_fields(&mut template, plan);
        if line.call(template.bytes(), recorder).await.is_some() {
            permits.forget();
        }
        pause_for(pause).await;
    }
}

async fn receiver(
    plan: &Plan,
    index: usize,
    recorder: &Recorder,
    window: &Semaphore,
    messages_max: u64,
) {
    let endpoint = plan.endpoint(index);
    let mut line = ReconnectingClient::to(endpoint);
    let receive = Template::receive(endpoint, &plan.queue, RECEIVE_MAX, WAIT_S);
    let url = queue_url(endpoint, &plan.queue);
    while recorder.running() && recorder.messages() < messages_max {
        let Some(response) = line.call(receive.bytes(), recorder).await else {
            continue;
        };
        let (received_ns, received) = (now_ns(), Instant::now());
        let messages = messages(response);
        if messages.is_empty() {
            continue;
        }
        for message in &messages {
            let latency = Duration::from_nanos(received_ns.saturating_sub(message.sent_ns()));
            recorder.latency(received, latency);
        }
        let count = messages.len();
        let request = delete_batch(endpoint, &url, &messages);
        window.add_permits(count);
        match line.call(&request, recorder).await {
            Some(response) if has_failed_entry(Api::Sqs, response) => {
                recorder.error(&CallError::FailedEntry)
            }
            Some(_) => recorder.count(Instant::now(), count),
            None => {}
        }
    }
    // Releases the senders that are still waiting.
    window.close();
}

/// The needed members of a received message.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Message<'a> {
    #[serde(borrow)]
    body: Cow<'a, str>,
    #[serde(borrow)]
    receipt_handle: Cow<'a, str>,
}

impl Message<'_> {
    /// The send time on this process's clock. It is at the start of the text, which may be wrapped in an SNS envelope
    /// or an event.
    fn sent_ns(&self) -> u64 {
        let document = self.body.split_once("\"Message\" : \"");
        document
            .or_else(|| self.body.strip_prefix('{')?.split_once("\"text\":\""))
            .map_or(&*self.body, |(_, text)| text)
            .get(..FIELD_DIGITS)
            .and_then(|digits| digits.parse().ok())
            .unwrap_or_default()
    }
}

/// The messages of a ReceiveMessage response. Empty if it has none or cannot be parsed.
pub(super) fn messages(response: &[u8]) -> Vec<Message<'_>> {
    #[derive(Deserialize)]
    struct Response<'a> {
        #[serde(borrow, rename = "Messages", default)]
        messages: Option<Vec<Message<'a>>>,
    }
    let response: Option<Response<'_>> = serde_json::from_slice(response).ok();
    response
        .and_then(|response| response.messages)
        .unwrap_or_default()
}

/// Encodes a DeleteMessageBatch request for the messages.
pub(super) fn delete_batch(endpoint: &str, url: &str, messages: &[Message<'_>]) -> Vec<u8> {
    #[derive(Serialize)]
    #[serde(rename_all = "PascalCase")]
    struct Request<'a> {
        queue_url: &'a str,
        entries: Vec<Entry<'a>>,
    }
    #[derive(Serialize)]
    #[serde(rename_all = "PascalCase")]
    struct Entry<'a> {
        id: String,
        receipt_handle: &'a str,
    }
    let handles = messages
        .iter()
        .map(|message| &*message.receipt_handle)
        .enumerate();
    let entries = handles
        .map(|(index, receipt_handle)| Entry {
            id: index.to_string(),
            receipt_handle,
        })
        .collect();
    // Strings and numbers always serialize.
    let body = serde_json::to_string(&Request {
        queue_url: url,
        entries,
    })
    .unwrap_or_default();
    http::request(endpoint, Api::Sqs, "DeleteMessageBatch", &body)
}
