//! Consumes a remote queue.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_capacity::Permit;
use levada_types::boxed;
use levada_types::limits::RECEIVE_MESSAGES_MAX;
use levada_wire::message::MessageAttributeValue;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::Resource;
use super::client::Traffic;
use super::link::{LATENCY_MAX, QueueState};
use crate::delivery::DeliveryError;

/// A receive cannot be cancelled, so a longer poll would delay updates and shutdown.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Limits the time that a lease allows for a transfer.
const TRANSFER_TIME_MAX: Duration = Duration::from_secs(120);

/// A received message. It reads SQS's format and that of a function's event, and writes the latter.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
#[expect(missing_docs, reason = "the fields are AWS's")]
pub struct Message {
    #[serde(alias = "MessageId")]
    pub message_id: String,
    #[serde(alias = "ReceiptHandle")]
    pub receipt_handle: String,
    #[serde(alias = "Body")]
    pub body: String,
    #[serde(alias = "Attributes")]
    pub attributes: BTreeMap<String, String>,
    #[serde(alias = "MessageAttributes")]
    pub message_attributes: BTreeMap<String, Attribute>,
    #[serde(alias = "MD5OfBody")]
    md5_of_body: String,
    event_source: String,
    #[serde(rename = "eventSourceARN")]
    event_source_arn: String,
    aws_region: String,
}

/// An attribute of a [`Message`].
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Attribute {
    #[serde(alias = "StringValue", skip_serializing_if = "Option::is_none")]
    string_value: Option<String>,
    #[serde(alias = "BinaryValue", skip_serializing_if = "Option::is_none")]
    binary_value: Option<String>,
    #[serde(alias = "DataType")]
    data_type: String,
}

impl From<Attribute> for MessageAttributeValue {
    fn from(attribute: Attribute) -> Self {
        Self {
            data_type: attribute.data_type,
            string_value: attribute.string_value,
            binary_value: attribute
                .binary_value
                .and_then(|text| BASE64_STANDARD.decode(text).ok())
                .map(Into::into),
            ..Self::default()
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Received {
    messages: Option<Vec<Message>>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ReceiptEntry<'a> {
    id: String,
    receipt_handle: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    visibility_timeout: Option<u64>,
}

/// Counts a receive as overdue until it is dropped.
struct Overdue<'a>(&'a watch::Sender<QueueState>);

impl Drop for Overdue<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|state| state.overdue -= 1);
    }
}

/// A permit for one receive.
pub struct ReceiveSlot {
    _permit: Permit,
    max: usize,
    /// Whether the window reduced `max`.
    was_reduced: bool,
    wait: Duration,
}

impl ReceiveSlot {
    /// The number of messages that the receive can return.
    pub const fn max(&self) -> usize {
        self.max
    }
}

impl Resource<'_> {
    /// Waits until a receive of up to `max` messages may start. It can be cancelled.
    ///
    /// A drained queue gets a long poll if the link has one to spare. Otherwise an empty queue is checked as often, but with
    /// short polls, so that it never waits for the long polls of others.
    #[boxed]
    pub async fn receive_slot(&self, max: usize) -> ReceiveSlot {
        let (link, owner) = (&*self.link, Some(self.account));
        let state = link.queues.get(self.arn.text);
        let QueueState {
            is_drained,
            empty_since,
            resume_at,
            ..
        } = *state.borrow();
        if let Some(at) = resume_at.max(empty_since.map(|since| since + POLL_INTERVAL))
            && at > Instant::now()
        {
            sleep_until(at).await;
        }
        let count = max.min(link.receives.request_size());
        let (permit, count, wait) =
            if is_drained && let Some(permit) = link.long_polls.try_acquire(owner, 1) {
                (permit, count, POLL_INTERVAL)
            } else if empty_since.is_some() {
                (link.short_polls.acquire(owner, 1).await, 1, Duration::ZERO)
            } else {
                (
                    link.receives.permits.acquire(owner, count).await,
                    count,
                    Duration::ZERO,
                )
            };
        ReceiveSlot {
            _permit: permit,
            max: count,
            was_reduced: count < max,
            wait,
        }
    }

    /// Receives messages, and hides them for `lease`, plus the time that they need on a slow link.
    ///
    /// # Errors
    /// The request failed.
    #[boxed]
    pub async fn receive_in(
        &self,
        slot: ReceiveSlot,
        lease: Duration,
    ) -> Result<Vec<Message>, DeliveryError> {
        let state = self.link.queues.get(self.arn.text);
        let _ = state.subscribe().wait_for(|state| state.overdue == 0).await;
        if state.borrow().resume_at > Some(Instant::now()) {
            return Ok(Vec::new());
        }
        let (start, extended) = (Instant::now(), lease + state.borrow().transfer_time * 2);
        let mut request = std::pin::pin!(self.request_messages(&slot, extended));
        let (result, overdue) = match timeout(slot.wait + LATENCY_MAX, &mut request).await {
            Ok(result) => (result, None),
            Err(_) => {
                state.send_modify(|state| state.overdue += 1);
                let overdue = Overdue(&state);
                (request.await, Some(overdue))
            }
        };
        let elapsed = start.elapsed().saturating_sub(slot.wait);
        let messages = result.inspect_err(|error| {
            state.send_modify(|state| {
                state.resume_at = state
                    .resume_at
                    .max(error.retry_after().map(|delay| Instant::now() + delay))
            });
        })?;
        state.send_modify(|state| {
            // The first empty receive after a backlog is repeated immediately, as a long poll if possible.
            state.empty_since = (messages.is_empty() && state.is_drained).then_some(start);
            state.is_drained = messages.len() < slot.max;
            if !messages.is_empty() {
                state.transfer_time = elapsed.min(TRANSFER_TIME_MAX);
            }
        });
        if !messages.is_empty() {
            self.link.receives.adapt(
                messages.len(),
                elapsed,
                slot.was_reduced && messages.len() == slot.max,
            );
        }
        if overdue.is_some() {
            let receipts = Vec::from_iter(
                messages
                    .iter()
                    .map(|message| message.receipt_handle.as_str()),
            );
            let renewal = self.hide_or_delete(&receipts, Some(extended)).await;
            // If this lease or that of a concurrent receive has expired, a pause lets the caller deliver and delete the messages.
            if renewal.is_err() || start.elapsed() + LATENCY_MAX > extended {
                state.send_modify(|state| state.resume_at = Some(Instant::now() + lease));
            }
        }
        Ok(messages)
    }

    async fn request_messages(
        &self,
        slot: &ReceiveSlot,
        lease: Duration,
    ) -> Result<Vec<Message>, DeliveryError> {
        let input = json!({
            "QueueUrl": self.queue_url(),
            "MaxNumberOfMessages": slot.max,
            "VisibilityTimeout": lease.as_secs(),
            "WaitTimeSeconds": slot.wait.as_secs(),
            "AttributeNames": ["All"],
            "MessageAttributeNames": ["All"],
        });
        let Received { messages } = self.call(Traffic::Receive, "ReceiveMessage", input).await?;
        let complete = |message| Message {
            event_source: "aws:sqs".to_owned(),
            event_source_arn: self.arn.text.to_owned(),
            aws_region: self.arn.region.to_string(),
            ..message
        };
        Ok(messages.into_iter().flatten().map(complete).collect())
    }

    /// Hides messages for `timeout`, or deletes them if there is none.
    ///
    /// # Errors
    /// A request or one of its entries failed.
    #[boxed]
    pub async fn hide_or_delete(
        &self,
        receipts: &[&str],
        timeout: Option<Duration>,
    ) -> Result<(), DeliveryError> {
        let action = timeout.map_or("DeleteMessageBatch", |_| "ChangeMessageVisibilityBatch");
        let mut result = Ok(());
        for batch in receipts.chunks(RECEIVE_MESSAGES_MAX as usize) {
            let entries: Vec<_> = batch
                .iter()
                .enumerate()
                .map(|(id, receipt_handle)| ReceiptEntry {
                    id: id.to_string(),
                    receipt_handle,
                    visibility_timeout: timeout.map(|timeout| timeout.as_secs()),
                })
                .collect();
            result = result.and(
                self.call_queue_batch(Traffic::Control, action, &entries)
                    .await?
                    .into_iter()
                    .try_for_each(|entry| entry.map(drop)),
            );
        }
        result
    }
}
