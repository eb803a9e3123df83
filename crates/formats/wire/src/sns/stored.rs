//! A published message as it is kept, and the document that is made of it where it arrives.
//!
//! What is kept is a [`StoredMessage`] of SQS, the same for all subscriptions: the text, the attributes, and what the
//! document around them says besides. A copy that is to be the document has the subscription's ARN behind the bytes that
//! it shares with the others, so that a message that goes to a thousand queues is written down once.

use bytes::Bytes;
use levada_types::Timestamp;
use prost::Message as _;

use super::{Notification, Signature};
use crate::message::{Md5, MessageAttributeMap, StoredMessage, StoredNotification};

/// The key of [`StoredMessage::topic_position`]: its tag, and that eight bytes follow.
const POSITION_KEY: u8 = 11 << 3 | 1;
/// [`StoredMessage::is_replayed`], set.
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

    /// What is signed of the document, in both versions.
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
    /// What follows a published message's payload where it arrives as the document for a subscription. With `numbered` the
    /// eight bytes of its position are to follow, the lowest first.
    pub fn document_suffix(subscription_arn: &str, numbered: bool) -> Bytes {
        let suffix = Self {
            subscription_arn: Bytes::copy_from_slice(subscription_arn.as_bytes()),
            ..Self::default()
        };
        let mut suffix = suffix.encode_to_vec();
        suffix.extend(numbered.then_some(POSITION_KEY));
        suffix.into()
    }

    /// What follows a published message's payload of an archive, from what followed it, or would have, at first. A message that
    /// arrives as it is has no place for a mark.
    pub fn replayed_suffix(suffix: &Bytes) -> Bytes {
        if suffix.is_empty() {
            return Bytes::new();
        }
        // Before it, as bytes of a number may have to follow.
        [&REPLAYED, &suffix[..]].concat().into()
    }

    /// The message as its receiver gets it: the document, if it is to be that, and otherwise what it is.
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
            .with_mark(self.is_replayed)
            .envelope(&notification.base_url, notification.signature().as_ref())
            .body(text(&self.subscription_arn));
        Self {
            body_md5: Bytes::copy_from_slice(&Md5::of(&document).0),
            body: document.into(),
            sender_id: self.sender_id,
            trace_header: self.trace_header,
            group_id: self.group_id,
            deduplication_id: self.deduplication_id,
            ..Self::default()
        }
    }
}

/// Text that was UTF-8 when it was stored; a checksum below us guards it since.
fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap_or("")
}
