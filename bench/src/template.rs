//! Pre-encoded requests whose 20-digit fields are overwritten in place before each send.
//!
//! A message's fields are, in order: the timestamp at the start of its body, and for FIFO queues its group and
//! deduplication ID. A record's fields are the timestamp at the start of its base64 data, and its partition key.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_client::sign::Credentials;

use crate::http::{self, Api};

/// The placeholder of a field that has not been set.
const BLANK: &str = "@@@@@@@@@@@@@@@@@@@@";

/// The width of a zero-padded `u64`.
pub(crate) const FIELD_DIGITS: usize = BLANK.len();

/// An encoded request, and the offsets of its fields.
#[derive(Clone)]
pub(crate) struct Template {
    bytes: Vec<u8>,
    fields: Vec<usize>,
}

impl Template {
    fn new(host: &str, api: Api, action: &str, body: &str) -> Self {
        Self::from_bytes(http::request(host, api, action, body))
    }

    fn from_bytes(bytes: Vec<u8>) -> Self {
        let fields = memchr::memmem::find_iter(&bytes, BLANK).collect();
        Self { bytes, fields }
    }

    /// SendMessage with a body of `bytes` that begins with a field.
    pub(crate) fn send(host: &str, queue: &str, bytes: usize, fifo: bool) -> Self {
        let body = format!(
            "{{\"QueueUrl\":\"{}\",{}}}",
            queue_url(host, queue),
            message(bytes, fifo)
        );
        Self::new(host, Api::Sqs, "SendMessage", &body)
    }

    /// SendMessageBatch of `count` such messages.
    pub(crate) fn send_batch(
        host: &str,
        queue: &str,
        bytes: usize,
        fifo: bool,
        count: usize,
    ) -> Self {
        let entries: Vec<String> = (0..count)
            .map(|index| format!("{{\"Id\":\"{index}\",{}}}", message(bytes, fifo)))
            .collect();
        let url = queue_url(host, queue);
        let body = format!(
            "{{\"QueueUrl\":\"{url}\",\"Entries\":[{}]}}",
            entries.join(",")
        );
        Self::new(host, Api::Sqs, "SendMessageBatch", &body)
    }

    /// ReceiveMessage: no fields.
    pub(crate) fn receive(host: &str, queue: &str, count: usize, wait_s: u64) -> Self {
        let url = queue_url(host, queue);
        let body = format!(
            "{{\"QueueUrl\":\"{url}\",\"MaxNumberOfMessages\":{count},\"WaitTimeSeconds\":{wait_s}}}"
        );
        Self::new(host, Api::Sqs, "ReceiveMessage", &body)
    }

    /// Publish with a message of `bytes` that begins with a field, and the additional form fields `more`.
    pub(crate) fn publish(host: &str, topic: &str, bytes: usize, more: &[(&str, &str)]) -> Self {
        let (arn, body) = (topic_arn(topic), body(bytes));
        let mut fields = vec![("TopicArn", arn.as_str()), ("Message", body.as_str())];
        fields.extend_from_slice(more);
        Self::from_bytes(http::form(host, "Publish", &fields))
    }

    /// PutEvents with one event, whose detail has a text of `bytes` that begins with a field.
    pub(crate) fn put_event(host: &str, bus: &str, bytes: usize) -> Self {
        let detail =
            serde_json::json!({"tenant": "t0", "total": 1, "text": body(bytes)}).to_string();
        let entry = serde_json::json!({"EventBusName": bus, "Source": "bench", "DetailType": "order", "Detail": detail});
        Self::new(
            host,
            Api::Events,
            "PutEvents",
            &format!(r#"{{"Entries":[{entry}]}}"#),
        )
    }

    /// PutRecord with data of `bytes` whose base64 begins with a field.
    pub(crate) fn put(host: &str, stream: &str, bytes: usize) -> Self {
        let body = format!("{{\"StreamName\":\"{stream}\",{}}}", record(bytes));
        Self::new(host, Api::Kinesis, "PutRecord", &body)
    }

    /// PutRecords of `count` such records.
    pub(crate) fn put_batch(host: &str, stream: &str, bytes: usize, count: usize) -> Self {
        let records: Vec<String> = (0..count)
            .map(|_| format!("{{{}}}", record(bytes)))
            .collect();
        let records = records.join(",");
        let body = format!("{{\"StreamName\":\"{stream}\",\"Records\":[{records}]}}");
        Self::new(host, Api::Kinesis, "PutRecords", &body)
    }

    /// Signs the request in its current state. Its fields can no longer be changed.
    pub(crate) fn signed(&self, api: Api, key: &Credentials) -> Self {
        Self {
            bytes: http::signed(&self.bytes, api.scope(), key),
            fields: Vec::new(),
        }
    }

    /// Adds the headers with which SDKs identify each invocation. The result has no fields.
    pub(crate) fn with_invocation_id(&self, id: u64) -> Self {
        let id = id % (1 << 48);
        let headers = format!(
            "amz-sdk-invocation-id: 00000000-0000-4000-8000-{id:012x}\r\namz-sdk-request: attempt=1; max=3\r\n"
        );
        let line_end = memchr::memchr(b'\n', &self.bytes).map_or(0, |end| end + 1);
        let (line, rest) = self.bytes.split_at(line_end);
        Self {
            bytes: [line, headers.as_bytes(), rest].concat(),
            fields: Vec::new(),
        }
    }

    /// Overwrites field number `index`, unless the request is signed.
    pub(crate) fn set_field(&mut self, index: usize, mut value: u64) {
        let Some(at) = self.fields.get(index).copied() else {
            return;
        };
        for digit in self.bytes[at..at + FIELD_DIGITS].iter_mut().rev() {
            *digit = b'0' + u8::try_from(value % 10).unwrap_or(0);
            value /= 10;
        }
    }

    /// The encoded request.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

/// The URL of a queue on this host.
pub(crate) fn queue_url(host: &str, queue: &str) -> String {
    format!("http://{host}/000000000000/{queue}")
}

/// The ARN of a topic.
pub(crate) fn topic_arn(topic: &str) -> String {
    format!("arn:aws:sns:us-east-1:000000000000:{topic}")
}

/// The ARN of a queue.
pub(crate) fn queue_arn(queue: &str) -> String {
    format!("arn:aws:sqs:us-east-1:000000000000:{queue}")
}

/// A body that begins with a field.
fn body(bytes: usize) -> String {
    let filler = "x".repeat(bytes.saturating_sub(FIELD_DIGITS));
    format!("{BLANK}{filler}")
}

fn message(bytes: usize, fifo: bool) -> String {
    let body = format!("\"MessageBody\":\"{}\"", body(bytes));
    if fifo {
        format!("{body},\"MessageGroupId\":\"g{BLANK}\",\"MessageDeduplicationId\":\"d{BLANK}\"")
    } else {
        body
    }
}

/// The number of data bytes that a record's field encodes. Decimal digits are valid base64, so the field is written and
/// read without encoding.
const FIELD_DECODED_BYTES: usize = FIELD_DIGITS / 4 * 3;

fn record(bytes: usize) -> String {
    let filler = random_base64(bytes.saturating_sub(FIELD_DECODED_BYTES));
    format!("\"Data\":\"{BLANK}{filler}\",\"PartitionKey\":\"{BLANK}\"")
}

/// The base64 of `bytes` random bytes. Levada compresses the records of a request, so repeated data would bypass most
/// of its storage costs.
pub(crate) fn random_base64(bytes: usize) -> String {
    let mut data = vec![0_u8; bytes];
    rand::fill(&mut data[..]);
    BASE64_STANDARD.encode(data)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_set_in_order() {
        let mut template = Template::send_batch("h:1", "q.fifo", 1024, true, 2);
        for (index, value) in [1, 2, 3, 4, 5, u64::MAX].into_iter().enumerate() {
            template.set_field(index, value);
        }
        let text = String::from_utf8(template.bytes().to_vec()).unwrap();
        let (_, body) = text.split_once("\r\n\r\n").unwrap();
        let body: serde_json::Value = serde_json::from_str(body).unwrap();
        let entry = &body["Entries"][1];
        assert!(
            entry["MessageBody"]
                .as_str()
                .unwrap()
                .starts_with("00000000000000000004xxx")
        );
        assert_eq!(entry["MessageBody"].as_str().unwrap().len(), 1024);
        assert_eq!(entry["MessageGroupId"], "g00000000000000000005");
        assert_eq!(entry["MessageDeduplicationId"], "d18446744073709551615");
        assert!(!text.contains('@'));
    }

    #[test]
    fn a_standard_message_has_one_field() {
        assert_eq!(Template::send("h:1", "q", 100, false).fields.len(), 1);
        assert_eq!(Template::receive("h:1", "q", 10, 1).fields.len(), 0);
    }

    #[test]
    fn record_data_is_base64_of_the_requested_length_starting_with_the_timestamp() {
        for bytes in 1_022..1_025 {
            let mut template = Template::put_batch("h:1", "s", bytes, 2);
            for (index, value) in [7, 8, 9, u64::MAX].into_iter().enumerate() {
                template.set_field(index, value);
            }
            let text = String::from_utf8(template.bytes().to_vec()).unwrap();
            let (_, body) = text.split_once("\r\n\r\n").unwrap();
            let body: serde_json::Value = serde_json::from_str(body).unwrap();
            let record = &body["Records"][1];
            assert_eq!(record["PartitionKey"], u64::MAX.to_string());
            let data = record["Data"].as_str().unwrap();
            assert!(data.starts_with("00000000000000000009"));
            let decoded = BASE64_STANDARD.decode(data).unwrap();
            assert_eq!(decoded.len(), bytes);
            assert_eq!(
                BASE64_STANDARD.encode(decoded),
                data,
                "the base64 round-trips"
            );
        }
        assert_eq!(Template::put("h:1", "s", 1_024).fields.len(), 2);
    }

    #[test]
    fn a_batch_of_records_is_incompressible() {
        let template = Template::put_batch("h:1", "s", 1_024, 10);
        let compressed = lz4_flex::block::compress(template.bytes());
        assert!(compressed.len() > template.bytes().len() * 7 / 8);
    }
}
