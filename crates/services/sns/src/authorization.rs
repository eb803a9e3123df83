//! Authorization before dispatch: request tags, and account-level actions.

use levada_host::auth::caller::NamedTag;
use levada_host::{Context, tags};
use levada_wire::AwsError;

use crate::codec;

/// Authorizes the actions that name no existing resource. All others are authorized once their resource is found.
pub(crate) fn authorize_account_action(
    cx: Context<'_>,
    request: &codec::Request,
) -> Result<(), AwsError> {
    let caller = cx.caller;
    if caller.principal().is_none() {
        return Ok(());
    }
    caller.set_request_tags(named_tags(request));
    let resource = match request {
        codec::Request::CreateTopic(r) => caller.regional_arn("sns", &r.name),
        // `TargetArn` can name a topic as well.
        codec::Request::Publish(r)
            if r.topic_arn.is_some()
                || matches!(r.target(), Ok(codec::PublishTarget::Topic(_))) =>
        {
            return Ok(());
        }
        _ if is_about_topic(request.action()) => return Ok(()),
        _ => "*".to_owned(),
    };
    let action = format!("SNS:{}", request.action().name());
    cx.host
        .access
        .permit_new(caller, &action, &resource, "SNS:TagResource")
}

/// Whether the action's handler authorizes it against a topic.
const fn is_about_topic(action: codec::Action) -> bool {
    use codec::Action as A;
    matches!(
        action,
        A::AddPermission
            | A::ConfirmSubscription
            | A::DeleteTopic
            | A::GetDataProtectionPolicy
            | A::GetSubscriptionAttributes
            | A::GetTopicAttributes
            | A::ListSubscriptionsByTopic
            | A::ListTagsForResource
            | A::PublishBatch
            | A::PutDataProtectionPolicy
            | A::RemovePermission
            | A::SetSubscriptionAttributes
            | A::SetTopicAttributes
            | A::Subscribe
            | A::TagResource
            | A::Unsubscribe
            | A::UntagResource
    )
}

/// The tags that a request sets or removes, for policy conditions.
fn named_tags(request: &codec::Request) -> Vec<NamedTag> {
    match request {
        codec::Request::CreateTopic(r) => {
            tags::added(r.tags.iter().map(|tag| (&tag.key, &tag.value)))
        }
        codec::Request::TagResource(r) => {
            tags::added(r.tags.iter().map(|tag| (&tag.key, &tag.value)))
        }
        codec::Request::UntagResource(r) => tags::removed(&r.tag_keys),
        _ => Vec::new(),
    }
}
