//! A message from a delivery queue, and its conversion to the format of its protocol.

use std::sync::Arc;

use bytes::Bytes;
use levada_broker::{Broker, RouteError, Topic};
use levada_engine::Subscription;
use levada_host::delivery::Buffer;
use levada_outbound::{Invocation, Report};
use levada_types::{SpanContext, Timestamp};
use levada_wire::message::StoredMessage;

use super::outbox::EntryInfo;
use crate::codec::{
    PlatformEndpointArn, Signature, StoredNotification, SubscriptionProtocol, phone_number,
    unsubscribe_url,
};
use crate::document_signer::DocumentSigner;
use crate::platform_store::{PlatformEndpoint, find_platform_endpoint};
use crate::sms::sms_sender_id;
use crate::subscription_arn;
use crate::transport::{
    FunctionEvent, Mail, Outbound, Post, PostKind, PushCredentials, PushMessage, PushText,
    TextMessage,
};

/// The subject of confirmation emails.
const CONFIRMATION_SUBJECT: &str = "AWS Notification - Subscription Confirmation";
/// The documented maximum length of the topic's display name at the start of an SMS message.
const SMS_DISPLAY_NAME_LEN_MAX: usize = 10;

/// A message, and the subscription that it is for.
pub(super) struct OutboundMessage {
    pub(super) topic: Arc<Topic>,
    pub(super) row: Arc<Subscription>,
    /// The content type of HTTP posts.
    pub(super) content_type: String,
    /// The stored message. Its memory permit also covers the converted message.
    pub(super) payload: Buffer<Bytes>,
    pub(super) span: Option<SpanContext>,
}

/// A message in the format of its transport. A push message comes with its platform endpoint, which the platform's
/// response may disable or update.
pub(super) type PreparedMessage = (Outbound, Option<PlatformEndpoint>);

/// A message whose payload was decoded.
struct DecodedMessage<'a> {
    message: &'a OutboundMessage,
    stored: StoredMessage,
    notification: StoredNotification,
}

/// Whether a payload is a subscription confirmation.
pub(super) fn is_confirmation_payload(payload: &Bytes) -> bool {
    let stored = StoredMessage::from_payload(payload.clone()).ok();
    let notification = stored.and_then(|stored| stored.notification);
    notification.is_some_and(|notification| !notification.subscribe_url.is_empty())
}

/// Whether the protocol delivers the signature. Messages for other protocols are not signed.
fn includes_signature(protocol: SubscriptionProtocol) -> bool {
    use SubscriptionProtocol as P;
    match protocol {
        P::Http | P::Https | P::EmailJson | P::Lambda => true,
        P::Email | P::Sms | P::Application | P::Firehose | P::Sqs => false,
    }
}

impl OutboundMessage {
    /// Converts the message for its transport, or returns the outcome if no attempt is to be made.
    pub(super) async fn prepare(
        &self,
        broker: &Broker,
        signer: &DocumentSigner,
    ) -> Result<PreparedMessage, Report> {
        let stored = StoredMessage::from_payload(self.payload.clone());
        let mut stored = stored.map_err(|error| Report::permanent_failure(None, error))?;
        // None for a protocol that only a newer version knows.
        let protocol = SubscriptionProtocol::from_name(&self.row.protocol);
        if protocol.is_some_and(includes_signature) {
            signer.sign(&mut stored).await;
        }
        let notification = stored.notification.clone();
        let notification = notification.ok_or_else(|| {
            Report::permanent_failure(None, "the stored message has no SNS notification metadata")
        })?;
        let decoded = DecodedMessage {
            message: self,
            stored,
            notification,
        };
        if decoded.is_confirmation() && self.row.is_confirmed() {
            return Err(Report::delivered(
                None,
                "the subscription is already confirmed",
            ));
        }
        let protocol = protocol
            .ok_or_else(|| Report::permanent_failure(None, "unknown subscription protocol"))?;
        let outbound = match protocol {
            SubscriptionProtocol::Http | SubscriptionProtocol::Https => decoded.post(),
            SubscriptionProtocol::Email => decoded.mail(),
            SubscriptionProtocol::EmailJson => decoded.json_mail(),
            SubscriptionProtocol::Sms => decoded.text_message(broker).await?,
            SubscriptionProtocol::Lambda => decoded.invocation(),
            SubscriptionProtocol::Application => return decoded.push(broker).await,
            SubscriptionProtocol::Firehose | SubscriptionProtocol::Sqs => decoded.record(),
        };
        Ok((outbound, None))
    }

    /// Returns the message's metadata for an outbox entry.
    pub(super) fn entry_info(&self) -> EntryInfo {
        let stored = StoredMessage::from_payload(self.payload.clone()).ok();
        let notification = stored.and_then(|stored| stored.notification);
        let notification = notification.unwrap_or_default();
        let protocol = SubscriptionProtocol::from_name(&self.row.protocol);
        let is_mail = matches!(
            protocol,
            Some(SubscriptionProtocol::Email | SubscriptionProtocol::EmailJson)
        );
        let is_confirmation = !notification.subscribe_url.is_empty();
        let arn = subscription_arn::from_row(&self.topic, &self.row);
        EntryInfo {
            protocol: (*self.row.protocol).to_owned(),
            to: (*self.row.endpoint).to_owned(),
            subscription: self.row.number,
            unsubscribe_url: (is_mail && !is_confirmation)
                .then(|| unsubscribe_url(&notification.base_url, &arn)),
            confirm_url: is_confirmation.then_some(notification.subscribe_url),
            topic_arn: Some(notification.topic_arn),
            message_id: notification.message_id,
        }
    }
}

impl DecodedMessage<'_> {
    fn is_confirmation(&self) -> bool {
        !self.notification.subscribe_url.is_empty()
    }

    fn arn(&self) -> String {
        subscription_arn::from_row(&self.message.topic, &self.message.row)
    }

    fn endpoint(&self) -> String {
        (*self.message.row.endpoint).to_owned()
    }

    /// The text, as published.
    fn text(&self) -> &str {
        std::str::from_utf8(&self.stored.body).unwrap_or_default()
    }

    /// Returns the JSON envelope, or only the text for raw delivery.
    fn document(&self) -> Bytes {
        self.stored.clone().into_delivered().body
    }

    fn display_name(&self) -> Option<&str> {
        let name = self.message.topic.row.attributes.get("DisplayName");
        name.map(String::as_str).filter(|name| !name.is_empty())
    }

    fn unsubscribe_url(&self) -> String {
        unsubscribe_url(&self.notification.base_url, &self.arn())
    }

    fn post(&self) -> Outbound {
        let is_confirmation = self.is_confirmation();
        let ended = &self.notification.ended_subscription_arn;
        Outbound::Http(Post {
            url: self.endpoint(),
            kind: match (is_confirmation, ended.is_empty()) {
                (true, true) => PostKind::SubscriptionConfirmation,
                (true, false) => PostKind::UnsubscribeConfirmation,
                (false, _) => PostKind::Notification,
            },
            message_id: self.notification.message_id.clone(),
            topic_arn: self.notification.topic_arn.clone(),
            subscription_arn: if is_confirmation {
                Some(ended.clone()).filter(|arn| !arn.is_empty())
            } else {
                Some(self.arn())
            },
            raw: !is_confirmation && self.stored.subscription_arn.is_empty(),
            content_type: self.message.content_type.clone(),
            body: self.document(),
        })
    }

    fn mail(&self) -> Outbound {
        let to = self.endpoint();
        let name = self.display_name();
        let notification = &self.notification;
        let mail = if self.is_confirmation() {
            Mail::confirmation(
                &to,
                name,
                &notification.topic_arn,
                &notification.subscribe_url,
            )
        } else {
            let link = self.unsubscribe_url();
            Mail::notification(
                &to,
                name,
                notification.subject.as_deref(),
                self.text(),
                &link,
            )
        };
        Outbound::Mail(mail.with_id(self.mail_id()))
    }

    /// Returns an ID that is unique per message and subscription, so that a mailbox with two subscriptions gets both
    /// emails.
    fn mail_id(&self) -> String {
        let arn = self.arn();
        let subscription = arn.rsplit(':').next().unwrap_or_default();
        format!("{}.{subscription}", self.notification.message_id)
    }

    fn json_mail(&self) -> Outbound {
        let subject = if self.is_confirmation() {
            Some(CONFIRMATION_SUBJECT)
        } else {
            self.notification.subject.as_deref()
        };
        let document = self.document();
        let document = String::from_utf8_lossy(&document);
        let mail = Mail::json(&self.endpoint(), self.display_name(), subject, &document);
        Outbound::Mail(mail.with_id(self.mail_id()))
    }

    async fn text_message(&self, broker: &Broker) -> Result<Outbound, Report> {
        let (topic, attributes) = (&self.message.topic, self.stored.attribute_map());
        let sender = sms_sender_id(broker, topic.account, &topic.region, &attributes);
        let name = self.display_name().map(|name| {
            let prefix: String = name.chars().take(SMS_DISPLAY_NAME_LEN_MAX).collect();
            prefix + "> "
        });
        let endpoint = self.endpoint();
        Ok(Outbound::Sms(TextMessage {
            to: phone_number(&endpoint).map_or(endpoint.clone(), Into::into),
            message: name.unwrap_or_default() + self.text(),
            sender: sender.await.map_err(lookup_failed)?,
        }))
    }

    fn invocation(&self) -> Outbound {
        let attributes = self.stored.attribute_map();
        let unsigned = Signature {
            version: 1,
            signature: "",
            signing_cert_url: "",
        };
        let event = FunctionEvent {
            subscription_arn: &self.arn(),
            message_id: &self.notification.message_id,
            topic_arn: &self.notification.topic_arn,
            subject: self.notification.subject.as_deref(),
            message: self.text(),
            time: Timestamp::from_millis(self.notification.time_ms),
            signature: self.notification.signature().unwrap_or(unsigned),
            unsubscribe_url: &self.unsubscribe_url(),
            attributes: &attributes,
        };
        Outbound::Lambda(Invocation {
            function_arn: self.endpoint(),
            payload: event.payload().into(),
        })
    }

    /// Builds a Firehose record: the envelope as one line of JSON, or the unchanged raw message.
    fn record(&self) -> Outbound {
        let mut data = self.document().to_vec();
        if !self.stored.subscription_arn.is_empty() {
            data = minify_json(&data);
            data.push(b'\n');
        }
        Outbound::Firehose { data: data.into() }
    }

    async fn push(&self, broker: &Broker) -> Result<PreparedMessage, Report> {
        let arn = PlatformEndpointArn::parse(&self.message.row.endpoint, "Endpoint")
            .map_err(|error| Report::permanent_failure(None, error.message))?;
        let found = find_platform_endpoint(broker, &arn).await;
        let endpoint = found.map_err(lookup_failed)?.ok_or_else(|| {
            Report::permanent_failure(None, "the platform endpoint no longer exists")
        })?;
        if !endpoint.is_enabled {
            return Err(Report::permanent_failure(None, "the endpoint is disabled"));
        }
        let message = push_message(
            &endpoint,
            self.text().to_owned(),
            self.notification.is_platform_payload,
            self.stored.attribute_map(),
            self.notification.message_id.clone(),
            Timestamp::from_millis(self.notification.time_ms),
        );
        Ok((Outbound::Push(message), Some(endpoint)))
    }
}

/// Removes the whitespace outside strings from a JSON document.
fn minify_json(document: &[u8]) -> Vec<u8> {
    let (mut is_text, mut is_escaped) = (false, false);
    let mut output = document.to_vec();
    output.retain(|byte| {
        let is_retained = is_text || !byte.is_ascii_whitespace();
        if *byte == b'"' && !is_escaped {
            is_text = !is_text;
        }
        is_escaped = is_text && *byte == b'\\' && !is_escaped;
        is_retained
    });
    output
}

/// The outcome of a failed lookup, which is retried without counting an attempt.
fn lookup_failed(error: RouteError) -> Report {
    Report::not_tried(error)
}

/// Builds a mobile push message.
pub(super) fn push_message(
    endpoint: &PlatformEndpoint,
    text: String,
    is_platform_payload: bool,
    attributes: crate::codec::MessageAttributeMap,
    message_id: String,
    time: Timestamp,
) -> PushMessage {
    let attribute = |name: &str| endpoint.application.get(name).cloned().unwrap_or_default();
    PushMessage {
        platform: endpoint.arn.application.platform.to_string(),
        credentials: Arc::new(PushCredentials {
            principal: attribute("PlatformPrincipal"),
            credential: attribute("PlatformCredential"),
            team_id: attribute("ApplePlatformTeamID"),
            bundle_id: attribute("ApplePlatformBundleID"),
        }),
        token: endpoint.token.clone(),
        text: if is_platform_payload {
            PushText::Structured(text)
        } else {
            PushText::Plain(text)
        },
        attributes: Arc::new(attributes),
        message_id,
        time,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whitespace_is_removed_only_outside_strings() {
        let document = "{\n  \"a b\" : \"c \\\" \\\\\",\n  \"d\" : { }\n}";
        let line = r#"{"a b":"c \" \\","d":{}}"#;
        assert_eq!(minify_json(document.as_bytes()), line.as_bytes());
    }
}
