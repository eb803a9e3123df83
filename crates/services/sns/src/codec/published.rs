//! Converts a published message to its stored form.

use bytes::Bytes;
use levada_wire::message::{Md5, StoredAttribute, StoredMessage, StoredNotification, digest};

use super::Outgoing;

/// The stored form of a published message, with `text` as its body. `ReceiveMessage` returns `sender_id` and
/// `deduplication_id` as system attributes.
pub fn published(
    outgoing: &Outgoing<'_>,
    text: &str,
    sender_id: &'static str,
    deduplication_id: Option<&str>,
    notification: Option<StoredNotification>,
) -> StoredMessage {
    let bytes = |text: Option<&str>| {
        text.map_or_else(Bytes::new, |text| Bytes::copy_from_slice(text.as_bytes()))
    };
    let attributes = outgoing.attributes.clone().into_iter();
    let attributes_md5 = digest::of_attribute_map(outgoing.attributes);
    StoredMessage {
        body: bytes(Some(text)),
        body_md5: Bytes::copy_from_slice(&Md5::compute(text.as_bytes()).0),
        attributes: attributes.map(StoredAttribute::from_sent).collect(),
        attributes_md5: attributes_md5
            .map_or_else(Bytes::new, |md5| Bytes::copy_from_slice(&md5.0)),
        sender_id: Bytes::from_static(sender_id.as_bytes()),
        group_id: bytes(outgoing.group_id),
        deduplication_id: bytes(deduplication_id),
        notification,
        ..StoredMessage::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::MessageAttributeMap;
    use levada_wire::message::MessageAttributeValue;

    const TOPIC: &str = "arn:aws:sns:us-east-1:000000000001:orders.fifo";

    fn payload() -> Bytes {
        let attributes =
            MessageAttributeMap::from([("kind".into(), MessageAttributeValue::string("new"))]);
        let outgoing = Outgoing {
            message: "hello \"you\"",
            subject: Some("s"),
            structure: None,
            attributes: &attributes,
            deduplication_id: Some("d"),
            group_id: Some("g"),
            needs_default: true,
        };
        let notification = StoredNotification {
            message_id: "22b80b92-fdea-4c2c-8f9d-bdfb0c7bf324".into(),
            topic_arn: TOPIC.into(),
            subject: Some("s".into()),
            time_ms: 1_335_920_046_655,
            base_url: "http://127.0.0.1:4566".into(),
            signature_version: 2,
            signature: "c2ln".into(),
            signing_cert_url: "http://127.0.0.1:4566/c.pem".into(),
            ..StoredNotification::default()
        };
        published(
            &outgoing,
            outgoing.message,
            "SENDER",
            Some("d"),
            Some(notification),
        )
        .to_payload()
    }

    #[test]
    fn payload_with_subscription_suffix_is_delivered_as_envelope() {
        let raw = StoredMessage::from_payload(payload()).unwrap();
        let raw = raw.into_delivered();
        assert_eq!(
            (&raw.body[..], raw.attributes.len()),
            (&b"hello \"you\""[..], 1)
        );
        let suffix = StoredMessage::document_suffix("arn:of:subscription", true);
        let arrived = [&payload()[..], &suffix, &7_u64.to_le_bytes()].concat();
        let document = StoredMessage::from_payload(arrived.into()).unwrap();
        assert_eq!(document.topic_position, 7);
        let document = document.into_delivered();
        assert_eq!(document.body_digest(), Md5::compute(&document.body));
        assert!(document.attributes.is_empty() && document.attributes_md5.is_empty());
        assert_eq!(
            (&document.group_id[..], &document.deduplication_id[..]),
            (&b"g"[..], &b"d"[..])
        );
        let body: serde_json::Value = serde_json::from_slice(&document.body).unwrap();
        let sequence_number = crate::codec::sequence_number(7);
        for (name, value) in [
            ("Message", "hello \"you\""),
            ("Subject", "s"),
            ("TopicArn", TOPIC),
            ("SequenceNumber", &*sequence_number),
            ("Timestamp", "2012-05-02T00:54:06.655Z"),
            ("SignatureVersion", "2"),
            ("Signature", "c2ln"),
        ] {
            assert_eq!(body[name], value, "{name}");
        }
        assert_eq!(body["MessageAttributes"]["kind"]["Value"], "new");
        assert!(body.get("Replayed").is_none());
        let unsubscribe = body["UnsubscribeURL"].as_str().unwrap();
        assert!(unsubscribe.ends_with("&SubscriptionArn=arn:of:subscription"));
    }

    #[test]
    fn only_unsigned_envelope_needs_signature() {
        let mut document = StoredMessage::from_payload(payload()).unwrap();
        document.subscription_arn = Bytes::from_static(b"arn:of:subscription");
        assert!(!document.lacks_signature(), "it is signed");
        let notification = document.notification.as_mut().unwrap();
        notification.signature.clear();
        assert_eq!(notification.unsigned_version(), Some(2));
        let text = notification.string_to_sign("hello \"you\"");
        assert!(text.starts_with("Message\nhello \"you\"\nMessageId\n"));
        assert!(document.lacks_signature());
        document.subscription_arn = Bytes::new();
        assert!(!document.lacks_signature(), "it is raw");
    }

    #[test]
    fn replayed_envelope_is_marked_as_replayed() {
        let suffix = StoredMessage::document_suffix("arn:of:subscription", true);
        let suffix = StoredMessage::replayed_suffix(&suffix);
        let arrived = [&payload()[..], &suffix, &7_u64.to_le_bytes()].concat();
        let document = StoredMessage::from_payload(arrived.into()).unwrap();
        assert!(document.is_replayed && document.topic_position == 7);
        let document = document.into_delivered();
        let body: serde_json::Value = serde_json::from_slice(&document.body).unwrap();
        assert_eq!(body["Replayed"], "true");
        assert_eq!(StoredMessage::replayed_suffix(&Bytes::new()), Bytes::new());
    }

    #[test]
    fn standard_topic_envelope_has_no_sequence_number() {
        let suffix = StoredMessage::document_suffix("arn:of:subscription", false);
        let arrived = [&payload()[..], &suffix].concat();
        let document = StoredMessage::from_payload(arrived.into()).unwrap();
        let body: serde_json::Value =
            serde_json::from_slice(&document.into_delivered().body).unwrap();
        assert!(body.get("SequenceNumber").is_none());
    }
}
