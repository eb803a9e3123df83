//! Consumes a remote queue.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_types::boxed;
use levada_types::limits::RECEIVE_MESSAGES_MAX;
use levada_wire::message::MessageAttributeValue;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Resource;
use crate::delivery::DeliveryError;

/// A receive cannot be cancelled, so a longer poll would delay updates and shutdown.
const WAIT_SECS: u32 = 2;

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

impl Resource<'_> {
    /// Receives up to `max` messages, and hides them for `lease`.
    ///
    /// # Errors
    /// The request failed.
    #[boxed]
    pub async fn receive(
        &self,
        max: usize,
        lease: Duration,
    ) -> Result<Vec<Message>, DeliveryError> {
        let input = json!({
            "QueueUrl": self.queue_url(),
            "MaxNumberOfMessages": max,
            "VisibilityTimeout": lease.as_secs(),
            "WaitTimeSeconds": WAIT_SECS,
            "AttributeNames": ["All"],
            "MessageAttributeNames": ["All"],
        });
        let Received { messages } = self.call("ReceiveMessage", input).await?;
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
                self.call_queue_batch(action, &entries)
                    .await?
                    .into_iter()
                    .try_for_each(|entry| entry.map(drop)),
            );
        }
        result
    }
}
