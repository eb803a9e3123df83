//! Publishing to one phone number or platform endpoint, without a topic. Delivery is synchronous: after an error the
//! caller may retry, and a response with a message ID means that the SMS gateway or push platform has accepted the
//! message.

use levada_host::{Failure, random};
use levada_types::Timestamp;
use levada_wire::message::Uuid;

use super::context::Context;
use super::platform_events::{Event, PushFailure, publish_event};
use crate::codec::{PlatformEndpointArn, PublishRequest, PublishResponse, SnsError, SnsErrorKind};
use crate::deliver::{PhoneMessage, PushOutcome};
use crate::platform_store::find_platform_endpoint;
use crate::sms;

/// Sends an SMS message to a phone number.
pub(super) async fn publish_to_phone_number(
    cx: &Context<'_>,
    request: &PublishRequest,
    number: &str,
) -> Result<PublishResponse, Failure> {
    let outgoing = request.outgoing();
    let texts = outgoing.messages()?;
    let (account, region) = (cx.caller.account, &cx.caller.region);
    let sender = sms::sms_sender_id(cx.broker, account, region, outgoing.attributes);
    let id = random::uuid();
    let message = PhoneMessage::Text {
        to: number.to_owned(),
        message: texts.for_key("sms").to_owned(),
        sender: sender.await?,
        message_id: id.text().to_string(),
    };
    to_response(
        cx.state.deliveries.send_to_phone(cx.host, message).await,
        id,
        "PhoneNumber",
    )
}

/// Sends a push notification to a platform endpoint.
pub(super) async fn publish_to_platform_endpoint(
    cx: &Context<'_>,
    request: &PublishRequest,
    arn: &PlatformEndpointArn,
) -> Result<PublishResponse, Failure> {
    let application_arn = &arn.application;
    if application_arn.account != cx.caller.account || application_arn.region != cx.caller.region {
        return Err(SnsError::no_endpoint_for_target().into());
    }
    let found = find_platform_endpoint(cx.broker, arn).await?;
    let endpoint = found.ok_or_else(SnsError::no_endpoint_for_target)?;
    let application = endpoint.application.clone();
    let id = random::uuid();
    let id_text = id.text().to_string();
    let failed = |why| Event::Failed {
        message_id: &id_text,
        why,
    };
    if !endpoint.is_enabled {
        publish_event(cx, &application, arn, failed(PushFailure::Disabled)).await;
        return Err(SnsError::endpoint_disabled().into());
    }
    let outgoing = request.outgoing();
    let texts = outgoing.messages()?;
    let (message, is_platform_payload) = texts.require_platform_text(&application_arn.platform)?;
    let message = PhoneMessage::App {
        message: message.to_owned(),
        is_platform_payload,
        attributes: outgoing.attributes.clone(),
        message_id: id_text.clone(),
        time: Timestamp::from_millis(cx.host.now_ms()),
        endpoint: Box::new(endpoint),
    };
    let outcome = cx.state.deliveries.send_to_phone(cx.host, message).await;
    match &outcome {
        PushOutcome::Disabled => {
            // The platform reported that the app was uninstalled, so the endpoint is now disabled.
            publish_event(cx, &application, arn, failed(PushFailure::Uninstalled)).await;
            publish_event(cx, &application, arn, Event::Updated).await;
        }
        PushOutcome::Rejected(why) => {
            publish_event(cx, &application, arn, failed(PushFailure::Rejected(why))).await;
        }
        PushOutcome::Accepted | PushOutcome::Retryable(_) => {}
    }
    to_response(outcome, id, "TargetArn")
}

fn to_response(
    outcome: PushOutcome,
    id: Uuid,
    parameter: &str,
) -> Result<PublishResponse, Failure> {
    match outcome {
        PushOutcome::Accepted => Ok(PublishResponse {
            message_id: id.text().to_string(),
            sequence_number: None,
        }),
        PushOutcome::Disabled => Err(SnsError::endpoint_disabled().into()),
        PushOutcome::Rejected(why) => Err(SnsError::invalid_because(parameter, &why).into()),
        PushOutcome::Retryable(why) => {
            let why = format!("The message cannot be delivered now: {why}");
            Err(SnsError::new(SnsErrorKind::InternalError, why).into())
        }
    }
}
