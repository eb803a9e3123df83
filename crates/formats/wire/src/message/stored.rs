//! The format of a message in the log. The layers below the gateway treat it as opaque bytes.
//!
//! Protobuf, with fields that are never renumbered. Decoding from `Bytes` copies nothing: every field
//! is a slice of the payload.

use bytes::Bytes;
use prost::Message as _;

use super::{Md5, MessageAttributeMap, MessageAttributeValue};

/// A message as stored in the log. Text fields are `Bytes`, so that decoding does not copy them.
#[derive(Clone, PartialEq, prost::Message)]
pub struct StoredMessage {
    /// The body, UTF-8.
    #[prost(bytes = "bytes", tag = "1")]
    pub body: Bytes,
    /// MD5 of the body, 16 bytes.
    #[prost(bytes = "bytes", tag = "2")]
    pub body_md5: Bytes,
    /// The attributes, sorted by name.
    #[prost(message, repeated, tag = "3")]
    pub attributes: Vec<StoredAttribute>,
    /// MD5 of all attributes, 16 bytes; empty if there are none.
    #[prost(bytes = "bytes", tag = "4")]
    pub attributes_md5: Bytes,
    /// `AWSTraceHeader`, the only system attribute that a sender may set; empty if it did not.
    #[prost(bytes = "bytes", tag = "5")]
    pub trace_header: Bytes,
    /// `SenderId`.
    #[prost(bytes = "bytes", tag = "6")]
    pub sender_id: Bytes,
    /// `MessageGroupId`; empty if there is none.
    #[prost(bytes = "bytes", tag = "7")]
    pub group_id: Bytes,
    /// `MessageDeduplicationId`, given or computed; empty on a standard queue.
    #[prost(bytes = "bytes", tag = "8")]
    pub deduplication_id: Bytes,
    /// For a message published to a topic: the remaining fields of its SNS notification.
    #[prost(message, optional, tag = "9")]
    pub notification: Option<StoredNotification>,
    /// The subscription that receives the JSON notification. If empty, the raw message is delivered. This field and the
    /// next are encoded after the bytes that all subscriptions share.
    #[prost(bytes = "bytes", tag = "10")]
    pub subscription_arn: Bytes,
    /// For FIFO topics: the message's position in the topic.
    #[prost(fixed64, tag = "11")]
    pub topic_position: u64,
    /// Whether the message is replayed from the topic's archive. Like the previous two fields, it is encoded after the
    /// shared bytes.
    #[prost(bool, tag = "12")]
    pub is_replayed: bool,
}

/// One attribute of a stored message.
#[derive(Clone, PartialEq, prost::Message)]
pub struct StoredAttribute {
    /// The name, ASCII.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    /// The type with its suffix.
    #[prost(bytes = "bytes", tag = "2")]
    pub data_type: Bytes,
    /// Whether the value is bytes rather than text.
    #[prost(bool, tag = "3")]
    pub is_binary: bool,
    /// The value.
    #[prost(bytes = "bytes", tag = "4")]
    pub value: Bytes,
}

/// The fields of an SNS notification other than the message text and attributes.
#[derive(Clone, PartialEq, prost::Message)]
pub struct StoredNotification {
    /// The published message's id.
    #[prost(string, tag = "1")]
    pub message_id: String,
    /// The topic.
    #[prost(string, tag = "2")]
    pub topic_arn: String,
    /// The subject, if any.
    #[prost(string, optional, tag = "3")]
    pub subject: Option<String>,
    /// When it was published, in milliseconds since the epoch.
    #[prost(uint64, tag = "4")]
    pub time_ms: u64,
    /// The scheme and host of the links in the notification.
    #[prost(string, tag = "5")]
    pub base_url: String,
    /// 1 or 2, or 0 if unsigned. If the version is set and `signature` is empty, the notification is signed at
    /// delivery.
    #[prost(uint32, tag = "6")]
    pub signature_version: u32,
    /// The signature in base64.
    #[prost(string, tag = "7")]
    pub signature: String,
    /// The URL of the signing certificate.
    #[prost(string, tag = "8")]
    pub signing_cert_url: String,
    /// For a confirmation request: the confirmation link. The body is then the complete document.
    #[prost(string, tag = "9")]
    pub subscribe_url: String,
    /// Whether the text is a platform-specific payload rather than the default message.
    #[prost(bool, tag = "10")]
    pub is_platform_payload: bool,
    /// For an unsubscribe confirmation: the ARN of the ended subscription. The link resubscribes it.
    #[prost(string, tag = "11")]
    pub ended_subscription_arn: String,
}

impl StoredNotification {
    /// The signature version to use, if the notification still has to be signed.
    pub fn unsigned_version(&self) -> Option<u8> {
        let version = u8::try_from(self.signature_version).ok()?;
        (version != 0 && self.signature.is_empty()).then_some(version)
    }
}

/// The payload is not a valid stored message: it is corrupt, or a newer version wrote it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("failed to decode a stored message: {0}")]
pub struct MessageDecodeError(#[from] prost::DecodeError);

impl StoredMessage {
    /// Encodes the message as a log payload.
    pub fn to_payload(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// Decodes a log payload. The fields are slices of `payload`.
    pub fn from_payload(payload: Bytes) -> Result<Self, MessageDecodeError> {
        Ok(Self::decode(payload)?)
    }

    /// The body's digest.
    pub fn body_digest(&self) -> Md5 {
        Md5::from_slice(&self.body_md5).unwrap_or_else(|| Md5::compute(&self.body))
    }
}

impl StoredAttribute {
    /// Converts a validated attribute.
    pub fn from_sent((name, value): (String, MessageAttributeValue)) -> Self {
        let is_binary = value.is_binary();
        let bytes = if is_binary {
            value.binary_value
        } else {
            value.string_value.map(Bytes::from)
        };
        Self {
            name: Bytes::from(name),
            data_type: Bytes::from(value.data_type),
            is_binary,
            value: bytes.unwrap_or_default(),
        }
    }
}

impl StoredMessage {
    /// Whether the message is delivered as a notification that still has to be signed.
    pub fn lacks_signature(&self) -> bool {
        let notification = self.notification.as_ref();
        let is_unsigned = notification.is_some_and(|of| of.unsigned_version().is_some());
        is_unsigned && !self.subscription_arn.is_empty()
    }

    /// The attributes as they were sent.
    pub fn attribute_map(&self) -> MessageAttributeMap {
        self.attributes.iter().map(attribute).collect()
    }
}

fn attribute(stored: &StoredAttribute) -> (String, MessageAttributeValue) {
    let mut value = MessageAttributeValue {
        data_type: text(&stored.data_type).to_owned(),
        ..MessageAttributeValue::default()
    };
    if stored.is_binary {
        value.binary_value = Some(stored.value.clone());
    } else {
        value.string_value = Some(text(&stored.value).to_owned());
    }
    (text(&stored.name).to_owned(), value)
}

/// The text was valid UTF-8 when it was stored, and the storage layer's checksum has protected it since.
fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap_or("")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn bytes() -> impl Strategy<Value = Bytes> {
        prop::collection::vec(any::<u8>(), 0..64).prop_map(Bytes::from)
    }

    fn attribute() -> impl Strategy<Value = StoredAttribute> {
        (bytes(), bytes(), any::<bool>(), bytes()).prop_map(
            |(name, data_type, is_binary, value)| StoredAttribute {
                name,
                data_type,
                is_binary,
                value,
            },
        )
    }

    fn message() -> impl Strategy<Value = StoredMessage> {
        let texts = (
            bytes(),
            bytes(),
            bytes(),
            bytes(),
            bytes(),
            bytes(),
            bytes(),
        );
        (texts, prop::collection::vec(attribute(), 0..4)).prop_map(|(t, attributes)| {
            StoredMessage {
                body: t.0,
                body_md5: t.1,
                attributes,
                attributes_md5: t.2,
                trace_header: t.3,
                sender_id: t.4,
                group_id: t.5,
                deduplication_id: t.6,
                ..StoredMessage::default()
            }
        })
    }

    #[test]
    fn decoding_does_not_copy_the_body() {
        let message = StoredMessage {
            body: Bytes::from("x".repeat(4_096)),
            ..StoredMessage::default()
        };
        let payload = message.to_payload();
        let range = payload.as_ptr_range();
        let decoded = StoredMessage::from_payload(payload).unwrap();
        assert_eq!(decoded, message);
        assert!(range.contains(&decoded.body.as_ptr()));
    }

    #[test]
    fn stored_format_is_stable() {
        let message = StoredMessage {
            body: Bytes::from_static(b"hi"),
            body_md5: Bytes::copy_from_slice(&Md5::compute(b"hi").0),
            attributes: vec![StoredAttribute {
                name: Bytes::from_static(b"n"),
                data_type: Bytes::from_static(b"Binary"),
                is_binary: true,
                value: Bytes::from_static(b"\xff"),
            }],
            attributes_md5: Bytes::from_static(&[1; 2]),
            trace_header: Bytes::from_static(b"t"),
            sender_id: Bytes::from_static(b"s"),
            group_id: Bytes::from_static(b"g"),
            deduplication_id: Bytes::from_static(b"d"),
            ..StoredMessage::default()
        };
        let expected = [
            b"\x0a\x02hi\x12\x10".as_slice(),
            &Md5::compute(b"hi").0,
            b"\x1a\x10\x0a\x01n\x12\x06Binary\x18\x01\x22\x01\xff\x22\x02\x01\x01\x2a\x01t\x32\x01s\x3a\x01g\x42\x01d",
        ]
        .concat();
        assert_eq!(&*message.to_payload(), &*expected);
    }

    proptest! {
        #[test]
        fn message_round_trips_through_payload(message in message()) {
            prop_assert_eq!(StoredMessage::from_payload(message.to_payload()).unwrap(), message);
        }

        #[test]
        fn decoding_arbitrary_bytes_never_panics(payload in prop::collection::vec(any::<u8>(), 0..256)) {
            let _ = StoredMessage::from_payload(payload.into());
        }
    }
}
