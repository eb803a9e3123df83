//! The event that a subscribed function receives.

use serde_json::{Map, Value, json};

use crate::codec::{MessageAttributeMap, Signature, timestamp};

/// A message for a function.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FunctionEvent<'a> {
    /// The subscription.
    pub subscription_arn: &'a str,
    /// The message's id.
    pub message_id: &'a str,
    /// The topic.
    pub topic_arn: &'a str,
    /// The subject, if it has one.
    pub subject: Option<&'a str>,
    /// The message text for the `lambda` protocol.
    pub message: &'a str,
    /// When the message was published.
    pub time: levada_types::Timestamp,
    /// The notification's signature, which is the same for all protocols.
    pub signature: Signature<'a>,
    /// The link that ends the subscription.
    pub unsubscribe_url: &'a str,
    /// The message attributes.
    pub attributes: &'a MessageAttributeMap,
}

impl FunctionEvent<'_> {
    /// Encodes the event as JSON. As on AWS, two keys end in `Url`, whereas a notification uses `URL`.
    pub(crate) fn payload(&self) -> Vec<u8> {
        let attributes: Map<String, Value> = self
            .attributes
            .iter()
            .map(|(name, value)| {
                let text = match &value.binary_value {
                    Some(binary) if value.is_binary() => {
                        use base64::Engine as _;
                        base64::prelude::BASE64_STANDARD.encode(binary)
                    }
                    _ => value.string_value.clone().unwrap_or_default(),
                };
                let attribute = json!({"Type": value.data_type, "Value": text});
                (name.clone(), attribute)
            })
            .collect();
        let event = json!({"Records": [{
            "EventSource": "aws:sns",
            "EventVersion": "1.0",
            "EventSubscriptionArn": self.subscription_arn,
            "Sns": {
                "Type": "Notification",
                "MessageId": self.message_id,
                "TopicArn": self.topic_arn,
                "Subject": self.subject,
                "Message": self.message,
                "Timestamp": timestamp(self.time).to_string(),
                "SignatureVersion": self.signature.version.to_string(),
                "Signature": self.signature.signature,
                "SigningCertUrl": self.signature.signing_cert_url,
                "UnsubscribeUrl": self.unsubscribe_url,
                "MessageAttributes": attributes,
            },
        }]});
        event.to_string().into_bytes()
    }
}

#[cfg(test)]
mod tests {
    use crate::codec::MessageAttributeValue;
    use bytes::Bytes;
    use levada_types::Timestamp;

    use super::*;

    #[test]
    fn event_has_aws_field_names() {
        let mut attributes = MessageAttributeMap::new();
        attributes.insert("a".to_owned(), MessageAttributeValue::string("x"));
        attributes.insert(
            "b".to_owned(),
            MessageAttributeValue {
                data_type: "Binary".to_owned(),
                binary_value: Some(Bytes::from_static(b"\0\x01")),
                ..MessageAttributeValue::default()
            },
        );
        let event = FunctionEvent {
            subscription_arn: "arn:s",
            message_id: "id",
            topic_arn: "arn:t",
            subject: None,
            message: "hello",
            time: Timestamp::from_millis(1_335_920_046_655),
            signature: Signature {
                version: 1,
                signature: "sig",
                signing_cert_url: "https://c",
            },
            unsubscribe_url: "https://u",
            attributes: &attributes,
        };
        let expected = json!({"Records": [{
            "EventSource": "aws:sns", "EventVersion": "1.0", "EventSubscriptionArn": "arn:s",
            "Sns": {
                "Type": "Notification", "MessageId": "id", "TopicArn": "arn:t", "Subject": null,
                "Message": "hello", "Timestamp": "2012-05-02T00:54:06.655Z", "SignatureVersion": "1",
                "Signature": "sig", "SigningCertUrl": "https://c", "UnsubscribeUrl": "https://u",
                "MessageAttributes": {
                    "a": {"Type": "String", "Value": "x"},
                    "b": {"Type": "Binary", "Value": "AAE="},
                },
            },
        }]});
        let payload: Value = serde_json::from_slice(&event.payload()).unwrap();
        assert_eq!(payload, expected);
    }
}
