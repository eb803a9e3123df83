//! Delivers messages that are published directly to a phone, without a topic.

use std::fmt::Display;

use levada_outbound::{EndpointAction, EndpointHealth, Report, Verdict};
use levada_types::Timestamp;
use tracing::warn;

use super::egress::Egress;
use super::outbound_message::push_message;
use super::outbox::EntryInfo;
use crate::codec::{MessageAttributeMap, SubscriptionProtocol};
use crate::platform_store::PlatformEndpoint;
use crate::transport::{Outbound, TextMessage};

/// A message for one phone.
#[derive(Clone, Debug)]
pub(crate) enum PhoneMessage {
    /// An SMS message.
    Text {
        /// The phone number, in E.164 format.
        to: String,
        /// The text.
        message: String,
        /// The sender's name or number, if one was chosen.
        sender: Option<String>,
        /// The message's id.
        message_id: String,
    },
    /// A mobile push notification.
    App {
        /// The platform endpoint.
        endpoint: Box<PlatformEndpoint>,
        /// The text.
        message: String,
        /// Whether the text is a platform-specific JSON payload.
        is_platform_payload: bool,
        /// The message's attributes.
        attributes: MessageAttributeMap,
        /// The message's id.
        message_id: String,
        /// When the message was published.
        time: Timestamp,
    },
}

/// The result of an attempt to send an SMS message or push notification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PushOutcome {
    /// The SMS gateway or push platform accepted the message.
    Accepted,
    /// The attempt failed, and a retry may succeed.
    Retryable(String),
    /// The attempt failed permanently.
    Rejected(String),
    /// The app was uninstalled; the endpoint was disabled.
    Disabled,
}

pub(super) async fn send(egress: &Egress, message: PhoneMessage) -> PushOutcome {
    let entry_info =
        |protocol: SubscriptionProtocol, to: &dyn Display, message_id: &str| EntryInfo {
            protocol: protocol.as_str().to_owned(),
            to: to.to_string(),
            message_id: message_id.to_owned(),
            ..EntryInfo::default()
        };
    let (outbound, endpoint, entry_info) = match message {
        PhoneMessage::Text {
            to,
            message,
            sender,
            message_id,
        } => {
            let entry_info = entry_info(SubscriptionProtocol::Sms, &to, &message_id);
            let text = TextMessage {
                to,
                message,
                sender,
            };
            (Outbound::Sms(text), None, entry_info)
        }
        PhoneMessage::App {
            endpoint,
            message,
            is_platform_payload,
            attributes,
            message_id,
            time,
        } => {
            let entry_info = entry_info(
                SubscriptionProtocol::Application,
                &endpoint.arn,
                &message_id,
            );
            let push = push_message(
                &endpoint,
                message,
                is_platform_payload,
                attributes,
                message_id,
                time,
            );
            (Outbound::Push(push), Some(endpoint), entry_info)
        }
    };
    let (endpoint, entry_info) = (endpoint.as_deref(), || entry_info.clone());
    let report = egress.attempt(&outbound, endpoint, EndpointHealth::Healthy, entry_info);
    outcome(report.await)
}

fn outcome(report: Report) -> PushOutcome {
    match (report.verdict, report.endpoint_action) {
        (Verdict::Delivered, _) => PushOutcome::Accepted,
        // The message may have been sent. Report success, because an error would make the publisher's SDK resend it up
        // to four times.
        (Verdict::InDoubt, _) => {
            warn!(
                detail = report.detail,
                "the result of an SMS or push delivery is unknown; not retrying, to avoid a duplicate"
            );
            PushOutcome::Accepted
        }
        (_, EndpointAction::Disable) => PushOutcome::Disabled,
        (Verdict::PermanentFailure, _) => PushOutcome::Rejected(report.detail),
        (Verdict::Retry | Verdict::NotTried, _) => PushOutcome::Retryable(report.detail),
    }
}
