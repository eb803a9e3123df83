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
    let name = match request {
        codec::Request::CreateTable(r) => r.table_name.as_deref().unwrap_or_default(),
        codec::Request::ListTables(_) => "*",
        _ => return Ok(()),
    };
    let resource = caller.regional_arn("dynamodb", &format!("table/{name}"));
    let action = format!("dynamodb:{}", request.action().name());
    cx.host
        .access
        .permit_new(caller, &action, &resource, "dynamodb:TagResource")
}

/// The tags that a request sets or removes, for policy conditions.
fn named_tags(request: &codec::Request) -> Vec<NamedTag> {
    let tags = match request {
        codec::Request::CreateTable(r) => &r.tags,
        codec::Request::TagResource(r) => &r.tags,
        codec::Request::UntagResource(r) => return tags::removed(r.tag_keys.iter().flatten()),
        _ => return Vec::new(),
    };
    let tags = tags.iter().flatten();
    tags::added(tags.map(|tag| {
        (
            tag.key.as_deref().unwrap_or_default(),
            tag.value.as_deref().unwrap_or_default(),
        )
    }))
}
