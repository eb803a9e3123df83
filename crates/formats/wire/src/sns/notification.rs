//! The JSON documents that SNS sends to subscribers: notifications and confirmation requests.
//!
//! The deliveries of one message differ only in the subscription ARN in `UnsubscribeURL`. [`Notification::envelope`]
//! therefore encodes the bytes before and after that ARN once, and [`Envelope::body`] joins the three. SQS, HTTP and
//! `email-json` receive the same document. Its layout matches AWS's, including whitespace, because some receivers parse
//! it by hand.
//!
//! The caller does the signing. `string_to_sign` returns the input.

use std::fmt;

use base64::display::Base64Display;
use base64::prelude::BASE64_STANDARD;
use levada_types::Timestamp;
use levada_types::calendar::utc;

use super::MessageAttributeMap;

/// A document's signature and the URL of its certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signature<'a> {
    /// 1: SHA1withRSA. 2: SHA256withRSA.
    pub version: u8,
    /// The signature in base64.
    pub signature: &'a str,
    /// The URL of the signing certificate.
    pub signing_cert_url: &'a str,
}

/// A message published to a topic.
#[derive(Clone, Copy, Debug)]
pub struct Notification<'a> {
    /// The message ID.
    pub message_id: &'a str,
    /// The sequence number, for FIFO topics.
    pub sequence_number: Option<&'a str>,
    /// The topic.
    pub topic_arn: &'a str,
    /// The subject, if any.
    pub subject: Option<&'a str>,
    /// The message text for the subscriber's protocol.
    pub message: &'a str,
    /// When it was published.
    pub time: Timestamp,
    /// Whether the message is replayed from the topic's archive. AWS does not document the position of this field.
    pub is_replayed: bool,
    /// Its attributes.
    pub attributes: &'a MessageAttributeMap,
}

/// A document without the subscription's ARN.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The bytes before the ARN.
    pub prefix: Box<[u8]>,
    /// The bytes after the ARN.
    pub tail: Box<[u8]>,
}

impl Envelope {
    /// Builds the document for a subscription. Levada generated the ARN, so it needs no escaping.
    pub fn body(&self, subscription_arn: &str) -> Vec<u8> {
        let parts: [&[u8]; 3] = [&self.prefix, subscription_arn.as_bytes(), &self.tail];
        parts.concat()
    }
}

impl Notification<'_> {
    /// Returns the notification with `is_replayed` replaced.
    pub(super) fn with_replayed(self, is_replayed: bool) -> Self {
        Self {
            is_replayed,
            ..self
        }
    }

    /// The string to sign, which is the same for both signature versions.
    pub fn string_to_sign(&self) -> String {
        let time = timestamp(self.time).to_string();
        let mut pairs = vec![("Message", self.message), ("MessageId", self.message_id)];
        pairs.extend(self.subject.map(|subject| ("Subject", subject)));
        pairs.extend([
            ("Timestamp", &*time),
            ("TopicArn", self.topic_arn),
            ("Type", "Notification"),
        ]);
        lines(&pairs)
    }

    /// The document for all subscriptions. `base_url` is the scheme and host that links begin with. AWS signs no
    /// messages of FIFO topics.
    pub fn envelope(&self, base_url: &str, signature: Option<&Signature<'_>>) -> Envelope {
        let mut out = Document::new(self.message.len() + 1024);
        out.text("Type", "Notification");
        out.text("MessageId", self.message_id);
        out.optional("SequenceNumber", self.sequence_number);
        out.text("TopicArn", self.topic_arn);
        out.optional("Subject", self.subject);
        out.text("Message", self.message);
        out.plain("Timestamp", timestamp(self.time));
        out.optional("Replayed", self.is_replayed.then_some("true"));
        if let Some(signature) = signature {
            out.signature(signature);
        }
        // The ARN is inside the string, so the closing quote belongs to the tail.
        out.text("UnsubscribeURL", &unsubscribe_url(base_url, ""));
        let mut prefix = out.0;
        prefix.pop();
        let mut tail = Document(vec![b'"']);
        tail.attributes(self.attributes);
        Envelope {
            prefix: prefix.into(),
            tail: tail.finish().into(),
        }
    }
}

/// The link that ends a subscription. `base_url` is the scheme and host that it begins with.
pub fn unsubscribe_url(base_url: &str, subscription_arn: &str) -> String {
    format!("{base_url}/?Action=Unsubscribe&SubscriptionArn={subscription_arn}")
}

/// The event that a confirmation request is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfirmationKind {
    /// The endpoint was subscribed.
    Subscription,
    /// The endpoint was unsubscribed through the link. The token resubscribes it.
    Unsubscribe,
}

/// A confirmation request to an endpoint.
#[derive(Clone, Copy, Debug)]
pub struct Confirmation<'a> {
    /// The event to confirm.
    pub kind: ConfirmationKind,
    /// The message ID.
    pub message_id: &'a str,
    /// The token for `ConfirmSubscription`.
    pub token: &'a str,
    /// The topic.
    pub topic_arn: &'a str,
    /// The subscription's ARN. Only an unsubscribe confirmation mentions it.
    pub subscription_arn: &'a str,
    /// When it is sent.
    pub time: Timestamp,
}

impl Confirmation<'_> {
    /// `Type`, and the value of `x-amz-sns-message-type`.
    pub const fn type_name(&self) -> &'static str {
        match self.kind {
            ConfirmationKind::Subscription => "SubscriptionConfirmation",
            ConfirmationKind::Unsubscribe => "UnsubscribeConfirmation",
        }
    }

    fn message(&self) -> String {
        match self.kind {
            ConfirmationKind::Subscription => format!(
                "You have chosen to subscribe to the topic {}.\nTo confirm the subscription, visit the SubscribeURL included in this message.",
                self.topic_arn
            ),
            ConfirmationKind::Unsubscribe => format!(
                "You have chosen to deactivate subscription {}.\nTo cancel this operation and restore the subscription, visit the SubscribeURL included in this message.",
                self.subscription_arn
            ),
        }
    }

    /// The link that confirms. `base_url` is the scheme and host that links begin with.
    pub fn subscribe_url(&self, base_url: &str) -> String {
        format!(
            "{base_url}/?Action=ConfirmSubscription&TopicArn={}&Token={}",
            self.topic_arn, self.token
        )
    }

    /// The string to sign, which is the same for both signature versions.
    pub fn string_to_sign(&self, base_url: &str) -> String {
        lines(&[
            ("Message", &self.message()),
            ("MessageId", self.message_id),
            ("SubscribeURL", &self.subscribe_url(base_url)),
            ("Timestamp", &timestamp(self.time).to_string()),
            ("Token", self.token),
            ("TopicArn", self.topic_arn),
            ("Type", self.type_name()),
        ])
    }

    /// The document.
    pub fn body(&self, base_url: &str, signature: Option<&Signature<'_>>) -> Vec<u8> {
        let mut out = Document::new(2048);
        out.text("Type", self.type_name());
        out.text("MessageId", self.message_id);
        out.text("Token", self.token);
        out.text("TopicArn", self.topic_arn);
        out.text("Message", &self.message());
        out.text("SubscribeURL", &self.subscribe_url(base_url));
        out.plain("Timestamp", timestamp(self.time));
        if let Some(signature) = signature {
            out.signature(signature);
        }
        out.finish()
    }
}

/// Names and values, each on a line of its own.
fn lines(pairs: &[(&str, &str)]) -> String {
    let mut text = String::new();
    for (name, value) in pairs {
        text.push_str(name);
        text.push('\n');
        text.push_str(value);
        text.push('\n');
    }
    text
}

/// A builder for a JSON object in AWS's layout.
struct Document(Vec<u8>);

impl Document {
    fn new(size_hint: usize) -> Self {
        let mut out = Vec::with_capacity(size_hint);
        out.push(b'{');
        Self(out)
    }

    /// Writes a member name.
    fn name(&mut self, name: &str) {
        let comma = if self.0.last() == Some(&b'{') {
            ""
        } else {
            ","
        };
        self.0
            .extend_from_slice(format!("{comma}\n  \"{name}\" : ").as_bytes());
    }

    /// Writes a JSON string.
    fn string(&mut self, text: &str) {
        if !text.is_ascii() && (text.contains('\u{FFFE}') || text.contains('\u{FFFF}')) {
            // JSON allows these two characters, but a queue's message does not.
            let json = serde_json::Value::from(text).to_string();
            let json = json.replace('\u{FFFE}', "\\ufffe");
            return self.0.extend(json.replace('\u{FFFF}', "\\uffff").bytes());
        }
        // Writing to a Vec does not fail.
        let _ = serde_json::to_writer(&mut self.0, text);
    }

    fn text(&mut self, name: &str, value: &str) {
        self.name(name);
        self.string(value);
    }

    fn optional(&mut self, name: &str, value: Option<&str>) {
        if let Some(value) = value {
            self.text(name, value);
        }
    }

    /// Writes a member whose value needs no escaping.
    fn plain(&mut self, name: &str, value: impl fmt::Display) {
        self.name(name);
        self.0.extend_from_slice(format!("\"{value}\"").as_bytes());
    }

    fn signature(&mut self, signature: &Signature<'_>) {
        self.plain("SignatureVersion", signature.version);
        self.text("Signature", signature.signature);
        self.text("SigningCertURL", signature.signing_cert_url);
    }

    fn attributes(&mut self, attributes: &MessageAttributeMap) {
        if attributes.is_empty() {
            return;
        }
        self.name("MessageAttributes");
        let mut separator = "{\n    ";
        for (name, value) in attributes {
            self.0.extend_from_slice(separator.as_bytes());
            separator = ",\n    ";
            self.string(name);
            self.0.extend_from_slice(b" : {\"Type\":");
            self.string(&value.data_type);
            self.0.extend_from_slice(b",\"Value\":");
            if value.is_binary() {
                let base64 = Base64Display::new(value.value_bytes(), &BASE64_STANDARD);
                self.0.extend_from_slice(format!("\"{base64}\"").as_bytes());
            } else {
                self.string(value.string_value.as_deref().unwrap_or(""));
            }
            self.0.push(b'}');
        }
        self.0.extend_from_slice(b"\n  }");
    }

    fn finish(mut self) -> Vec<u8> {
        self.0.extend_from_slice(b"\n}");
        self.0
    }
}

/// A time as SNS writes it: `2012-05-02T00:54:06.655Z`.
pub fn timestamp(time: Timestamp) -> impl fmt::Display {
    let time = utc(time.as_millis().try_into().unwrap_or(i64::MAX));
    fmt::from_fn(move |f| write!(f, "{time:.3}Z"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::MessageAttributeValue;

    const TOPIC: &str = "arn:aws:sns:us-west-2:123456789012:MyTopic";
    const SUBSCRIPTION: &str =
        "arn:aws:sns:us-west-2:123456789012:MyTopic:c9135db0-26c4-47ec-8998-413945fb5a96";
    const BASE: &str = "https://sns.us-west-2.amazonaws.com";
    const SIGNATURE: Signature<'_> = Signature {
        version: 1,
        signature: "EXAMPLEw6JRN",
        signing_cert_url: "https://sns.us-west-2.amazonaws.com/cert.pem",
    };
    /// 2012-05-02T00:54:06.655Z
    const TIME: Timestamp = Timestamp::from_millis(1_335_920_046_655);

    fn notification<'a>(attributes: &'a MessageAttributeMap) -> Notification<'a> {
        Notification {
            message_id: "22b80b92-fdea-4c2c-8f9d-bdfb0c7bf324",
            sequence_number: None,
            topic_arn: TOPIC,
            subject: Some("My First Message"),
            message: "Hello world!",
            time: TIME,
            is_replayed: false,
            attributes,
        }
    }

    fn text(bytes: Vec<u8>) -> String {
        String::from_utf8(bytes).unwrap()
    }

    /// The example of AWS's documentation.
    #[test]
    fn notification_layout_matches_aws_documentation() {
        let none = MessageAttributeMap::new();
        let envelope = notification(&none).envelope(BASE, Some(&SIGNATURE));
        assert_eq!(
            text(envelope.body(SUBSCRIPTION)),
            r#"{
  "Type" : "Notification",
  "MessageId" : "22b80b92-fdea-4c2c-8f9d-bdfb0c7bf324",
  "TopicArn" : "arn:aws:sns:us-west-2:123456789012:MyTopic",
  "Subject" : "My First Message",
  "Message" : "Hello world!",
  "Timestamp" : "2012-05-02T00:54:06.655Z",
  "SignatureVersion" : "1",
  "Signature" : "EXAMPLEw6JRN",
  "SigningCertURL" : "https://sns.us-west-2.amazonaws.com/cert.pem",
  "UnsubscribeURL" : "https://sns.us-west-2.amazonaws.com/?Action=Unsubscribe&SubscriptionArn=arn:aws:sns:us-west-2:123456789012:MyTopic:c9135db0-26c4-47ec-8998-413945fb5a96"
}"#
        );
        assert!(envelope.prefix.ends_with(b"&SubscriptionArn="));
        assert_eq!(&*envelope.tail, b"\"\n}");
    }

    #[test]
    fn attributes_come_last_and_fifo_messages_are_not_signed() {
        let binary = MessageAttributeValue {
            data_type: "Binary".into(),
            binary_value: Some(vec![2, 3, 4].into()),
            ..MessageAttributeValue::default()
        };
        let attributes = MessageAttributeMap::from([
            (
                "attr1".to_owned(),
                MessageAttributeValue::string("a \"b\"\n"),
            ),
            ("attr2".to_owned(), binary),
        ]);
        let fifo = Notification {
            sequence_number: Some("10000000000000003000"),
            subject: None,
            ..notification(&attributes)
        };
        assert_eq!(
            text(fifo.envelope(BASE, None).body(SUBSCRIPTION)),
            r#"{
  "Type" : "Notification",
  "MessageId" : "22b80b92-fdea-4c2c-8f9d-bdfb0c7bf324",
  "SequenceNumber" : "10000000000000003000",
  "TopicArn" : "arn:aws:sns:us-west-2:123456789012:MyTopic",
  "Message" : "Hello world!",
  "Timestamp" : "2012-05-02T00:54:06.655Z",
  "UnsubscribeURL" : "https://sns.us-west-2.amazonaws.com/?Action=Unsubscribe&SubscriptionArn=arn:aws:sns:us-west-2:123456789012:MyTopic:c9135db0-26c4-47ec-8998-413945fb5a96",
  "MessageAttributes" : {
    "attr1" : {"Type":"String","Value":"a \"b\"\n"},
    "attr2" : {"Type":"Binary","Value":"AgME"}
  }
}"#
        );
    }

    #[test]
    fn special_characters_round_trip_through_notification() {
        let message = "ö§a1\"_!?,. £$- \\ \u{8}\t\r\n 🦀 {\"a\":1}";
        let attributes =
            MessageAttributeMap::from([("a".to_owned(), MessageAttributeValue::string(message))]);
        let sent = Notification {
            message,
            subject: Some(message),
            ..notification(&attributes)
        };
        let body = sent.envelope(BASE, Some(&SIGNATURE)).body(SUBSCRIPTION);
        let read: serde_json::Value = serde_json::from_slice(&body).unwrap();
        assert_eq!(read["Message"], message);
        assert_eq!(read["Subject"], message);
        assert_eq!(read["MessageAttributes"]["a"]["Value"], message);
        let url = format!("{BASE}/?Action=Unsubscribe&SubscriptionArn={SUBSCRIPTION}");
        assert_eq!(read["UnsubscribeURL"], url);
    }

    #[test]
    fn string_to_sign_contains_the_documented_fields() {
        let none = MessageAttributeMap::new();
        assert_eq!(
            notification(&none).string_to_sign(),
            "Message\nHello world!\nMessageId\n22b80b92-fdea-4c2c-8f9d-bdfb0c7bf324\nSubject\nMy First Message\n\
             Timestamp\n2012-05-02T00:54:06.655Z\nTopicArn\narn:aws:sns:us-west-2:123456789012:MyTopic\n\
             Type\nNotification\n"
        );
        let without = Notification {
            subject: None,
            ..notification(&none)
        };
        assert!(!without.string_to_sign().contains("Subject"));
    }

    fn confirmation(kind: ConfirmationKind) -> Confirmation<'static> {
        Confirmation {
            kind,
            message_id: "165545c9-2a5c-472c-8df2-7ff2be2b3b1b",
            token: "2336412f37",
            topic_arn: TOPIC,
            subscription_arn: SUBSCRIPTION,
            time: TIME,
        }
    }

    #[test]
    fn confirmation_layout_matches_aws_documentation() {
        let subscribed = confirmation(ConfirmationKind::Subscription);
        assert_eq!(
            text(subscribed.body(BASE, Some(&SIGNATURE))),
            r#"{
  "Type" : "SubscriptionConfirmation",
  "MessageId" : "165545c9-2a5c-472c-8df2-7ff2be2b3b1b",
  "Token" : "2336412f37",
  "TopicArn" : "arn:aws:sns:us-west-2:123456789012:MyTopic",
  "Message" : "You have chosen to subscribe to the topic arn:aws:sns:us-west-2:123456789012:MyTopic.\nTo confirm the subscription, visit the SubscribeURL included in this message.",
  "SubscribeURL" : "https://sns.us-west-2.amazonaws.com/?Action=ConfirmSubscription&TopicArn=arn:aws:sns:us-west-2:123456789012:MyTopic&Token=2336412f37",
  "Timestamp" : "2012-05-02T00:54:06.655Z",
  "SignatureVersion" : "1",
  "Signature" : "EXAMPLEw6JRN",
  "SigningCertURL" : "https://sns.us-west-2.amazonaws.com/cert.pem"
}"#
        );
        let ended = confirmation(ConfirmationKind::Unsubscribe);
        let read: serde_json::Value =
            serde_json::from_slice(&ended.body(BASE, Some(&SIGNATURE))).unwrap();
        assert_eq!(read["Type"], "UnsubscribeConfirmation");
        assert_eq!(
            read["Message"],
            format!(
                "You have chosen to deactivate subscription {SUBSCRIPTION}.\nTo cancel this operation and restore the subscription, visit the SubscribeURL included in this message."
            )
        );
        assert_eq!(
            ended.string_to_sign(BASE),
            format!(
                "Message\n{}\nMessageId\n{}\nSubscribeURL\n{}\nTimestamp\n2012-05-02T00:54:06.655Z\nToken\n2336412f37\nTopicArn\n{TOPIC}\nType\nUnsubscribeConfirmation\n",
                read["Message"].as_str().unwrap(),
                ended.message_id,
                read["SubscribeURL"].as_str().unwrap()
            )
        );
    }

    #[test]
    fn timestamps_are_formatted_as_iso_8601() {
        for (millis, expected) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_400_001, "2000-02-29T00:00:00.001Z"),
            (1_077_926_399_999, "2004-02-27T23:59:59.999Z"),
            (1_709_164_800_000, "2024-02-29T00:00:00.000Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
            (253_402_300_799_999, "9999-12-31T23:59:59.999Z"),
        ] {
            let time = timestamp(Timestamp::from_millis(millis));
            assert_eq!(time.to_string(), expected);
        }
        // An out-of-range time is still formatted.
        assert!(timestamp(Timestamp::NEVER).to_string().ends_with('Z'));
    }
}
