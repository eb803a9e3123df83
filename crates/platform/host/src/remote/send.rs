//! Sends records to a remote queue, topic or stream. A record counts as delivered only if the response confirms its entry.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures::future::join_all;
use levada_client::xml::Element;
use levada_types::limits::{MESSAGE_BYTES_MAX, RECORDS_BYTES_MAX};
use levada_wire::message::MessageAttributeValue;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::Instant;

use super::Resource;
use super::client::Traffic;
use crate::delivery::{DeliveryError, DeliveryResult, ErrorKind, Record};

/// The smallest limits of the three batch actions. A larger record is sent alone.
const BATCH_RECORDS_MAX: usize = 10;
const BATCH_BYTES_MAX: usize = 256 * 1024;
/// Estimated bytes of a request's headers, and of an entry or an attribute besides its data.
const REQUEST_OVERHEAD: usize = 800;
const ENTRY_OVERHEAD: usize = 100;

/// The result of a request, and that of each entry.
type BatchResult = Result<Vec<DeliveryResult>, DeliveryError>;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct MessageEntry<'a> {
    id: String,
    message_body: &'a str,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    message_attributes: BTreeMap<&'a str, BTreeMap<&'static str, String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message_group_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message_deduplication_id: Option<&'a str>,
}

impl<'a> MessageEntry<'a> {
    fn all(records: &'a [Record]) -> Result<Vec<Self>, DeliveryError> {
        let entry = |(id, record): (usize, &'a Record)| {
            let parameters = record.parameters.as_deref();
            Ok(Self {
                id: id.to_string(),
                message_body: str::from_utf8(&record.body)
                    .map_err(|_| ErrorKind::Invalid.error("The record is not UTF-8 text."))?,
                message_attributes: record
                    .attributes
                    .iter()
                    .map(|(name, value)| (name.as_str(), attribute_members(value)))
                    .collect(),
                message_group_id: parameters.and_then(|parameters| parameters.group_id.as_deref()),
                message_deduplication_id: parameters
                    .and_then(|parameters| parameters.deduplication_id.as_deref()),
            })
        };
        records.iter().enumerate().map(entry).collect()
    }
}

/// The estimated size of a record in a request.
fn size(record: &Record) -> usize {
    let attributes = record.attributes.iter().map(|(name, value)| {
        let text = value.string_value.as_ref().map_or(0, String::len);
        ENTRY_OVERHEAD + name.len() + text + value.binary_value.as_ref().map_or(0, Bytes::len)
    });
    ENTRY_OVERHEAD + record.body.len() + attributes.sum::<usize>()
}

fn attribute_members(attribute: &MessageAttributeValue) -> BTreeMap<&'static str, String> {
    let value = match &attribute.binary_value {
        Some(bytes) => ("BinaryValue", BASE64_STANDARD.encode(bytes)),
        None => (
            "StringValue",
            attribute.string_value.clone().unwrap_or_default(),
        ),
    };
    BTreeMap::from([("DataType", attribute.data_type.clone()), value])
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct BatchResponse {
    successful: Vec<EntryResponse>,
    failed: Vec<EntryResponse>,
    /// Kinesis lists all entries in order.
    records: Vec<EntryResponse>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct EntryResponse {
    id: String,
    sequence_number: Option<String>,
    sender_fault: bool,
    #[serde(alias = "ErrorCode")]
    code: String,
    #[serde(alias = "ErrorMessage")]
    message: String,
}

impl Resource<'_> {
    /// Returns a result for each record. They can arrive in any order.
    pub(crate) async fn send(&self, records: &[Record]) -> Vec<DeliveryResult> {
        let bytes_max = self.link.sends.request_size().min(BATCH_BYTES_MAX);
        let (mut count, mut bytes) = (0, 0);
        let batches = Vec::from_iter(records.chunk_by(|last, next| {
            (count, bytes) = (count + 1, bytes + size(last));
            let fits = count < BATCH_RECORDS_MAX && bytes + size(next) <= bytes_max;
            if !fits {
                (count, bytes) = (0, 0);
            }
            fits
        }));
        let was_reduced = batches.len() > records.len().div_ceil(BATCH_RECORDS_MAX)
            && bytes_max < BATCH_BYTES_MAX;
        join_all(
            batches
                .into_iter()
                .map(|batch| self.send_batch(batch, was_reduced)),
        )
        .await
        .concat()
    }

    async fn send_batch(&self, records: &[Record], was_reduced: bool) -> Vec<DeliveryResult> {
        match self.request_in_window(records, was_reduced).await {
            Ok(results) => results,
            // One record can make the endpoint reject the whole request.
            Err(error) if !error.is_outage() && records.len() > 1 => {
                let singles = records
                    .chunks(1)
                    .map(|record| self.request_in_window(record, false));
                join_all(singles)
                    .await
                    .into_iter()
                    .map(|result| result?.remove(0))
                    .collect()
            }
            Err(error) => vec![Err(error); records.len()],
        }
    }

    /// Waits for capacity on the link before it encodes the request.
    async fn request_in_window(&self, records: &[Record], was_reduced: bool) -> BatchResult {
        let bytes_max = if self.arn.service == "kinesis" {
            RECORDS_BYTES_MAX
        } else {
            MESSAGE_BYTES_MAX
        };
        // A server may close the connection during such a request, which looks like an outage.
        if records.iter().any(|record| record.body.len() > bytes_max) {
            return Err(
                ErrorKind::Invalid.error(format!("The record is larger than {bytes_max} bytes."))
            );
        }
        let (window, mut timeout) = (&self.link.sends, self.link.timeout.subscribe());
        let bytes = REQUEST_OVERHEAD + records.iter().map(size).sum::<usize>();
        let stopped = || {
            ErrorKind::Unavailable
                .error("The node is shutting down.")
                .at_remote()
        };
        let _permit = tokio::select! {
            biased;
            _ = timeout.changed() => return Err(self.link.timeout.borrow().clone().unwrap_or_else(stopped)),
            permit = window.permits.acquire(Some(self.account), bytes) => permit,
            () = self.host.broker().shutdown().started() => return Err(stopped()),
        };
        let start = Instant::now();
        let results = self.request(records).await?;
        window.adapt(bytes, start.elapsed(), was_reduced);
        Ok(results)
    }

    async fn request(&self, records: &[Record]) -> BatchResult {
        match self.arn.service {
            "sqs" => {
                self.call_queue_batch(
                    Traffic::Send,
                    "SendMessageBatch",
                    &MessageEntry::all(records)?,
                )
                .await
            }
            "sns" => self.publish(&MessageEntry::all(records)?).await,
            _ => self.put_records(records).await,
        }
    }

    /// The ID of each entry must be its index.
    pub(super) async fn call_queue_batch(
        &self,
        traffic: Traffic,
        action: &str,
        entries: &[impl Serialize + Sync],
    ) -> BatchResult {
        let response = self
            .call(
                traffic,
                action,
                json!({"QueueUrl": self.queue_url(), "Entries": entries}),
            )
            .await?;
        Ok(self.results(&response, entries.len()))
    }

    fn entry_error(&self, entry: &EntryResponse) -> DeliveryError {
        self.error(200, entry.sender_fault, &entry.code, &entry.message)
    }

    fn results(&self, response: &BatchResponse, count: usize) -> Vec<DeliveryResult> {
        let result = |id: String| match response.failed.iter().find(|entry| entry.id == id) {
            Some(entry) => Err(self.entry_error(entry)),
            None if response.successful.iter().any(|entry| entry.id == id) => Ok(None),
            None => Err(self.unexpected_response()),
        };
        (0..count).map(|index| result(index.to_string())).collect()
    }

    async fn publish(&self, entries: &[MessageEntry<'_>]) -> BatchResult {
        let body = self
            .post(
                Traffic::Send,
                &[("content-type", "application/x-www-form-urlencoded")],
                publish_form(&self.native_arn(), entries).into(),
            )
            .await?;
        let xml = Element::parse(&String::from_utf8_lossy(&body)).unwrap_or_default();
        let [successful, failed] = ["Successful", "Failed"].map(|name| {
            let members = xml
                .all(name)
                .into_iter()
                .flat_map(|list| list.all("member"));
            members
                .map(|member| {
                    let [id, code, message] =
                        ["Id", "Code", "Message"].map(|name| member.text(name).unwrap_or_default());
                    EntryResponse {
                        id,
                        code,
                        message,
                        sequence_number: None,
                        sender_fault: member.text("SenderFault").as_deref() == Some("true"),
                    }
                })
                .collect()
        });
        Ok(self.results(
            &BatchResponse {
                successful,
                failed,
                records: Vec::new(),
            },
            entries.len(),
        ))
    }

    async fn put_records(&self, records: &[Record]) -> BatchResult {
        let entries: Vec<_> = records.iter().map(|record| json!({"Data": BASE64_STANDARD.encode(&record.body), "PartitionKey": record.key})).collect();
        let response: BatchResponse = self
            .call(
                Traffic::Send,
                "PutRecords",
                json!({"StreamARN": self.native_arn(), "Records": entries}),
            )
            .await?;
        if response.records.len() != records.len() {
            return Err(self.unexpected_response());
        }
        let result = |entry: EntryResponse| {
            entry
                .sequence_number
                .as_ref()
                .map(|_| None)
                .ok_or_else(|| self.entry_error(&entry))
        };
        Ok(response.records.into_iter().map(result).collect())
    }
}

fn publish_form(topic_arn: &str, entries: &[MessageEntry<'_>]) -> String {
    let mut form = form_urlencoded::Serializer::new(String::new());
    form.extend_pairs([
        ("Action", "PublishBatch"),
        ("Version", "2010-03-31"),
        ("TopicArn", topic_arn),
    ]);
    for (entry, number) in entries.iter().zip(1_usize..) {
        let mut add = |name: &str, value: Option<&str>| {
            form.extend_pairs(value.map(|value| {
                (
                    format!("PublishBatchRequestEntries.member.{number}.{name}"),
                    value,
                )
            }));
        };
        add("Id", Some(&entry.id));
        add("Message", Some(entry.message_body));
        add("MessageGroupId", entry.message_group_id);
        add("MessageDeduplicationId", entry.message_deduplication_id);
        for ((name, members), number) in entry.message_attributes.iter().zip(1_usize..) {
            add(
                &format!("MessageAttributes.entry.{number}.Name"),
                Some(name),
            );
            for (member, value) in members {
                add(
                    &format!("MessageAttributes.entry.{number}.Value.{member}"),
                    Some(value),
                );
            }
        }
    }
    form.finish()
}
