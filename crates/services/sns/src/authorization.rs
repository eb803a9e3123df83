//! Authorization before dispatch: request tags, and account-level actions.

use levada_host::auth::caller::NamedTag;
use levada_host::{Context, tags};
use levada_wire::AwsError;

use crate::codec::{self, ManagementRequest as Management};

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
        codec::Request::Management(Management::CreateTopic(r)) => {
            caller.regional_arn("sns", &r.name)
        }
        // `TargetArn` can name a topic as well.
        codec::Request::Publish(r)
            if r.topic_arn.is_some()
                || matches!(r.target(), Ok(codec::PublishTarget::Topic(_))) =>
        {
            return Ok(());
        }
        _ if is_topic_action(request.action()) => return Ok(()),
        _ => "*".to_owned(),
    };
    let action = format!("SNS:{}", request.action().name());
    cx.host
        .access
        .permit_new(caller, &action, &resource, "SNS:TagResource")
}

/// Whether the action's handler authorizes it against a topic.
const fn is_topic_action(action: codec::Action) -> bool {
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
    let codec::Request::Management(request) = request else {
        return Vec::new();
    };
    let tags = match request {
        Management::CreateTopic(r) => r.tags.as_deref().unwrap_or_default(),
        Management::TagResource(r) => &r.tags,
        Management::UntagResource(r) => return tags::removed(&r.tag_keys),
        _ => return Vec::new(),
    };
    tags::added(tags.iter().map(|tag| (&tag.key, &tag.value)))
}
