//! Platform application events: endpoint changes and delivery failures are published to the topics that the application
//! specifies.
//!
//! Source: "Amazon SNS application event notifications". `DeliveryFailure` has the format that was recorded from AWS.
//! The other events omit the failure fields; their format is not verified against AWS.

use levada_host::Failure;
use levada_types::Timestamp;
use levada_types::limits::SUBJECT_LEN_MAX;
use serde_json::{Value, json};
use tracing::debug;

use super::context::Context;
use super::publish_common;
use crate::codec::{
    self, MessageAttributeMap, PlatformApplicationAttributeName as Name, PlatformEndpointArn,
    TopicArn, timestamp,
};
use crate::platform_store::Attributes;
use crate::publisher::Message;
use crate::topic::attributes_for_publishing;

/// An event of a platform endpoint.
#[derive(Clone, Copy, Debug)]
pub(super) enum Event<'a> {
    Created,
    Deleted,
    Updated,
    /// A message that was published directly to the endpoint cannot be delivered.
    Failed {
        message_id: &'a str,
        why: PushFailure<'a>,
    },
}

/// The reason for a permanent delivery failure.
#[derive(Clone, Copy, Debug)]
pub(super) enum PushFailure<'a> {
    /// The endpoint is disabled.
    Disabled,
    /// The platform reported that the app was uninstalled.
    Uninstalled,
    /// The platform rejected the message. Its `FailureType` is not verified against AWS.
    Rejected(&'a str),
}

impl PushFailure<'_> {
    const fn type_and_message(&self) -> (&'static str, &str) {
        match self {
            Self::Disabled => ("EndpointDisabled", "Endpoint is disabled"),
            Self::Uninstalled => (
                "InvalidPlatformToken",
                "Platform token associated with the endpoint is not valid",
            ),
            Self::Rejected(why) => ("InvalidNotification", why),
        }
    }
}

impl Event<'_> {
    const fn kind(&self) -> (Name, &'static str) {
        match self {
            Self::Created => (Name::EventEndpointCreated, "EndpointCreated"),
            Self::Deleted => (Name::EventEndpointDeleted, "EndpointDeleted"),
            Self::Updated => (Name::EventEndpointUpdated, "EndpointUpdated"),
            Self::Failed { .. } => (Name::EventDeliveryFailure, "DeliveryFailure"),
        }
    }

    fn subject(&self, endpoint: &PlatformEndpointArn) -> String {
        let (kind, application_arn) = (self.kind().1, &endpoint.application);
        let subject = format!(
            "{kind} event for app {} ({})",
            application_arn.name, application_arn.platform
        );
        subject.chars().take(SUBJECT_LEN_MAX).collect()
    }

    fn text(&self, endpoint: &PlatformEndpointArn, now_ms: u64) -> String {
        let mut event = json!({
            "EndpointArn": endpoint.to_string(),
            "EventType": self.kind().1,
            "Resource": endpoint.application.to_string(),
            "Service": "SNS",
            "Time": timestamp(Timestamp::from_millis(now_ms)).to_string(),
        });
        if let (Self::Failed { message_id, why }, Value::Object(event)) = (self, &mut event) {
            let (kind, message) = why.type_and_message();
            event.insert("DeliveryAttempts".to_owned(), 1.into());
            event.insert("FailureMessage".to_owned(), message.into());
            event.insert("FailureType".to_owned(), kind.into());
            event.insert("MessageId".to_owned(), (*message_id).into());
        }
        event.to_string()
    }
}

/// Publishes an event to the application's topic for that event type, if it has one. A failure is only logged, because
/// the reported change has already happened.
pub(super) async fn publish_event(
    cx: &Context<'_>,
    application: &Attributes,
    endpoint: &PlatformEndpointArn,
    event: Event<'_>,
) {
    let topic = application.get(event.kind().0.as_str());
    let Some(topic) = topic.filter(|topic| !topic.is_empty()) else {
        return;
    };
    let (subject, text) = (
        event.subject(endpoint),
        event.text(endpoint, cx.host.now_ms()),
    );
    // Boxed, so that the future of every `Publish` does not contain a second one.
    if let Err(failure) = Box::pin(publish(cx, topic, &subject, &text)).await {
        debug!(
            ?failure,
            topic, "failed to publish a platform endpoint event"
        );
    }
}

/// Publishes as the application's owner. A topic in another account must allow the owner's account.
async fn publish(
    cx: &Context<'_>,
    topic_arn: &str,
    subject: &str,
    text: &str,
) -> Result<(), Failure> {
    let arn = TopicArn::parse(topic_arn, "TopicArn")?;
    let topic = cx.topic(&arn, "Publish").await?;
    let properties = attributes_for_publishing(&topic.row).properties();
    let none = MessageAttributeMap::new();
    let outgoing = codec::Outgoing {
        message: text,
        subject: Some(subject),
        structure: None,
        attributes: &none,
        deduplication_id: None,
        group_id: None,
        needs_default: false,
    };
    // Fails for a FIFO topic, which requires a message group. Events have none.
    outgoing.check_against(&properties)?;
    let message = Message::new(outgoing, &properties, cx.host.now_ms())?;
    publish_common::publish(cx, &arn, topic, &[message])
        .await
        .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(name: &str) -> PlatformEndpointArn {
        let arn = format!("arn:aws:sns:us-east-1:000000000001:endpoint/APNS/{name}/3f08fd15");
        PlatformEndpointArn::parse(&arn, "EndpointArn").unwrap()
    }

    /// The expected fields are from an event that AWS sent.
    #[test]
    fn delivery_failure_event_matches_aws_recording() {
        let failed = Event::Failed {
            message_id: "4e658b3c",
            why: PushFailure::Uninstalled,
        };
        let endpoint = endpoint("com.some.app");
        assert_eq!(
            failed.subject(&endpoint),
            "DeliveryFailure event for app com.some.app (APNS)"
        );
        assert_eq!(
            failed.text(&endpoint, 1_524_763_768_732),
            r#"{"DeliveryAttempts":1,"EndpointArn":"arn:aws:sns:us-east-1:000000000001:endpoint/APNS/com.some.app/3f08fd15","EventType":"DeliveryFailure","FailureMessage":"Platform token associated with the endpoint is not valid","FailureType":"InvalidPlatformToken","MessageId":"4e658b3c","Resource":"arn:aws:sns:us-east-1:000000000001:app/APNS/com.some.app","Service":"SNS","Time":"2018-04-26T17:29:28.732Z"}"#
        );
    }

    #[test]
    fn event_subject_stays_within_length_limit() {
        let subject = Event::Created.subject(&endpoint(&"n".repeat(200)));
        assert_eq!(subject.len(), SUBJECT_LEN_MAX);
        let text = Event::Created.text(&endpoint("shop"), 0);
        assert!(text.contains(r#""EventType":"EndpointCreated""#) && !text.contains("Failure"));
    }
}
