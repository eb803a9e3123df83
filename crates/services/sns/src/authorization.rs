//! The part of authorization that precedes dispatch: request tags, and actions on the account.

use levada_host::auth::caller::NamedTag;
use levada_host::{Context, tags};
use levada_wire::{AwsError, sns as wire};

/// Authorizes the actions that name no existing resource. All others are authorized once their resource is found.
pub(crate) fn authorize_account_action(
    cx: Context<'_>,
    request: &wire::Request,
) -> Result<(), AwsError> {
    let caller = cx.caller;
    if caller.principal().is_none() {
        return Ok(());
    }
    caller.note_tags(named_tags(request));
    let resource = match request {
        wire::Request::CreateTopic(r) => caller.regional_arn("sns", &r.name),
        // `TargetArn` can name a topic as well.
        wire::Request::Publish(r)
            if r.topic_arn.is_some() || matches!(r.target(), Ok(wire::PublishTarget::Topic(_))) =>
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
const fn is_about_topic(action: wire::Action) -> bool {
    use wire::Action as A;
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
fn named_tags(request: &wire::Request) -> Vec<NamedTag> {
    match request {
        wire::Request::CreateTopic(r) => {
            tags::added(r.tags.iter().map(|tag| (&tag.key, &tag.value)))
        }
        wire::Request::TagResource(r) => {
            tags::added(r.tags.iter().map(|tag| (&tag.key, &tag.value)))
        }
        wire::Request::UntagResource(r) => tags::removed(&r.tag_keys),
        _ => Vec::new(),
    }
}
