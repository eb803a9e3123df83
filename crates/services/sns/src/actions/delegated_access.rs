//! Checks that a caller may pass roles to SNS, and may have a topic write to an endpoint on the caller's behalf.

use levada_broker::Topic;
use levada_host::Failure;
use levada_types::QueueArn;
use levada_wire::AwsError;

use super::context::Context;
use crate::codec::{ManagementRequest as Request, SnsError, SnsErrorKind, SubscriptionAttributes};
use crate::queue_policy::SENDER;

const SERVICE: &str = "sns.amazonaws.com";

fn denied(error: AwsError) -> Failure {
    SnsError::new(SnsErrorKind::AuthorizationError, error.message).into()
}

/// Checks that the caller may pass the roles in the request's attributes.
pub(super) fn check_roles(cx: &Context<'_>, request: &Request) -> Result<(), Failure> {
    let check = |name: &str, value: Option<&str>| {
        let is_role = name.ends_with("RoleArn") || name == "DeliveryStatusIAMRole";
        let role = value.filter(|_| is_role).unwrap_or_default();
        let passed = cx.host.on_behalf_of(cx.caller).pass_role(role, SERVICE);
        passed.map_err(denied)
    };
    let attributes = match request {
        Request::SetTopicAttributes(r) => {
            return check(&r.attribute_name, r.attribute_value.as_deref());
        }
        Request::SetSubscriptionAttributes(r) => {
            return check(&r.attribute_name, r.attribute_value.as_deref());
        }
        Request::CreateTopic(r) => r.attributes(),
        Request::Subscribe(r) => r.attributes(),
        Request::CreatePlatformApplication(r) => &r.attributes,
        Request::SetPlatformApplicationAttributes(r) => &r.attributes,
        Request::SetSMSAttributes(r) => &r.attributes,
        _ => return Ok(()),
    };
    attributes
        .iter()
        .try_for_each(|(name, value)| check(name, Some(value)))
}

/// Checks that the caller may have the topic write to an endpoint.
pub(super) async fn check_endpoint(
    cx: &Context<'_>,
    topic: &Topic,
    endpoint: &str,
) -> Result<(), Failure> {
    // The policy of another account's queue is evaluated on each delivery instead.
    let queue = endpoint.parse::<QueueArn>();
    if queue.is_ok_and(|queue| queue.account != topic.account) {
        return Ok(());
    }
    match cx
        .host
        .authorize_route(
            cx.caller,
            &SENDER.route(topic.account, &topic.arn(), endpoint),
        )
        .await
    {
        Err(Failure::Aws(error)) => Err(denied(error)),
        other => other,
    }
}

/// Like `check_endpoint`, for the dead-letter queue in `attributes`, if any.
pub(super) async fn check_dead_letter_queue(
    cx: &Context<'_>,
    topic: &Topic,
    attributes: &SubscriptionAttributes,
) -> Result<(), Failure> {
    match &attributes.redrive_policy {
        Some(policy) => check_endpoint(cx, topic, &policy.dead_letter_target.to_string()).await,
        None => Ok(()),
    }
}
