//! The stored form of a published message, and its conversion to an SNS notification at delivery.
//!
//! All subscriptions share one [`StoredMessage`] with the text, the attributes and the other notification fields. For a
//! subscription that receives the JSON notification, its ARN is appended to the shared bytes. A message for a thousand
//! queues is therefore stored only once.

use bytes::Bytes;
use levada_types::Timestamp;
use prost::Message as _;

use super::{Notification, Signature};
use crate::message::{Md5, MessageAttributeMap, StoredMessage, StoredNotification};

/// The protobuf key of [`StoredMessage::topic_position`]: its tag and the 64-bit wire type.
const POSITION_KEY: u8 = 11 << 3 | 1;
/// The encoding of [`StoredMessage::is_replayed`] set to true.
const REPLAYED: [u8; 2] = [12 << 3, 1];

impl StoredNotification {
    fn notification<'a>(
        &'a self,
        message: &'a str,
        attributes: &'a MessageAttributeMap,
        sequence_number: Option<&'a str>,
    ) -> Notification<'a> {
        Notification {
            message_id: &self.message_id,
            sequence_number,
            topic_arn: &self.topic_arn,
            subject: self.subject.as_deref(),
            message,
            time: Timestamp::from_millis(self.time_ms),
            is_replayed: false,
            attributes,
        }
    }

    /// The string to sign, which is the same for both signature versions.
    pub fn string_to_sign(&self, message: &str) -> String {
        let none = MessageAttributeMap::new();
        self.notification(message, &none, None).string_to_sign()
    }

    /// The signature, if it is signed.
    pub fn signature(&self) -> Option<Signature<'_>> {
        let version = u8::try_from(self.signature_version).ok()?;
        (version != 0 && !self.signature.is_empty()).then_some(Signature {
            version,
            signature: &self.signature,
            signing_cert_url: &self.signing_cert_url,
        })
    }
}

impl StoredMessage {
    /// The payload suffix for a subscription that receives the JSON notification. If `numbered` is set, the caller must
    /// append the topic position as eight little-endian bytes.
    pub fn document_suffix(subscription_arn: &str, numbered: bool) -> Bytes {
        let suffix = Self {
            subscription_arn: Bytes::copy_from_slice(subscription_arn.as_bytes()),
            ..Self::default()
        };
        let mut suffix = suffix.encode_to_vec();
        suffix.extend(numbered.then_some(POSITION_KEY));
        suffix.into()
    }

    /// Converts a payload suffix to the one for a replay from the archive. A raw message has no replay marker.
    pub fn replayed_suffix(suffix: &Bytes) -> Bytes {
        if suffix.is_empty() {
            return Bytes::new();
        }
        // The marker goes first, because the topic position may have to follow the suffix.
        [&REPLAYED, &suffix[..]].concat().into()
    }

    /// Converts the message to the form that its receiver gets: the JSON notification, or the unchanged raw message.
    pub fn into_delivered(self) -> Self {
        let Some(notification) = &self.notification else {
            return self;
        };
        if self.subscription_arn.is_empty() {
            return self;
        }
        let sequence_number =
            (self.topic_position != 0).then(|| crate::sns::sequence_number(self.topic_position));
        let attributes = self.attribute_map();
        let document = notification
            .notification(text(&self.body), &attributes, sequence_number.as_deref())
            .with_replayed(self.is_replayed)
            .envelope(&notification.base_url, notification.signature().as_ref())
            .body(text(&self.subscription_arn));
        Self {
            body_md5: Bytes::copy_from_slice(&Md5::compute(&document).0),
            body: document.into(),
            sender_id: self.sender_id,
            trace_header: self.trace_header,
            group_id: self.group_id,
            deduplication_id: self.deduplication_id,
            ..Self::default()
        }
    }
}

/// The text was valid UTF-8 when it was stored, and the storage layer's checksum has protected it since.
fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap_or("")
}
