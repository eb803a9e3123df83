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
        codec::Request::CreateQueue(r) => caller.regional_arn("sqs", &r.queue_name),
        codec::Request::ListQueues(_) => caller.regional_arn("sqs", ""),
        _ => return Ok(()),
    };
    let action = format!("sqs:{}", request.action().name().to_ascii_lowercase());
    cx.host
        .access
        .permit_new(caller, &action, &resource, "sqs:tagqueue")
}

/// The tags that a request sets or removes, for policy conditions.
fn named_tags(request: &codec::Request) -> Vec<NamedTag> {
    match request {
        codec::Request::CreateQueue(r) => tags::added(&r.tags),
        codec::Request::TagQueue(r) => tags::added(&r.tags),
        codec::Request::UntagQueue(r) => tags::removed(&r.tag_keys),
        _ => Vec::new(),
    }
}
