//! Authorization before dispatch: request tags, and account-level actions.

use std::collections::BTreeMap;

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
    let arn = |kind: &str, name: Option<&str>| {
        caller.regional_arn("kinesis", &format!("{kind}/{}", name.unwrap_or_default()))
    };
    let resource = match request {
        codec::Request::CreateStream(r) => arn("stream", r.stream_name.as_deref()),
        codec::Request::CreateQueue(r) => arn("queue", r.queue_name.as_deref()),
        codec::Request::CreateChannel(r) => arn("channel", r.channel_name.as_deref()),
        _ if is_account_action(request.action()) => "*".to_owned(),
        _ => return Ok(()),
    };
    let tag_action = match request {
        codec::Request::CreateStream(_) => "kinesis:AddTagsToStream",
        _ => "kinesis:TagResource",
    };
    let action = format!("kinesis:{}", request.action().name());
    cx.host
        .access
        .permit_new(caller, &action, &resource, tag_action)
}

const fn is_account_action(action: codec::Action) -> bool {
    use codec::Action as A;
    matches!(
        action,
        A::DescribeAccountSettings
            | A::DescribeLimits
            | A::ListChannels
            | A::ListQueues
            | A::ListStreams
            | A::UpdateAccountSettings
    )
}

/// The tags that a request sets or removes, for policy conditions.
fn named_tags(request: &codec::Request) -> Vec<NamedTag> {
    use codec::Request as R;
    let map = |tags: &Option<BTreeMap<String, String>>| tags::added(tags.iter().flatten());
    match request {
        R::AddTagsToStream(r) => map(&r.tags),
        R::CreateChannel(r) => map(&r.tags),
        R::CreateQueue(r) => map(&r.tags),
        R::CreateStream(r) => map(&r.tags),
        R::RegisterStreamConsumer(r) => map(&r.tags),
        R::TagResource(r) => map(&r.tags),
        R::RemoveTagsFromStream(r) => tags::removed(r.tag_keys.iter().flatten()),
        R::UntagResource(r) => tags::removed(r.tag_keys.iter().flatten()),
        _ => Vec::new(),
    }
}
