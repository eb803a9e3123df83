//! Authorizes requests, and dispatches them to their handlers.

mod change;
mod search;

use levada_host::tags::{TagChange, Tags};
use levada_host::{Caller, Failure, Host, tags};

use crate::shapes::{
    GetTagKeysOutput, GetTagValuesOutput, Request, Response, TagResourcesOutput,
    UntagResourcesOutput,
};

pub(crate) async fn dispatch(
    host: &Host,
    caller: &Caller,
    request: Request,
) -> Result<Response, Failure> {
    match &request {
        Request::TagResources(input) => caller.set_request_tags(tags::added(&input.tags)),
        Request::UntagResources(input) => caller.set_request_tags(tags::removed(&input.tag_keys)),
        _ => {}
    }
    host.access
        .permit_account(caller, &format!("tag:{}", request.action()))?;
    Ok(match request {
        Request::GetResources(input) => {
            Response::GetResources(search::resources(host, caller, input).await?)
        }
        Request::GetTagKeys(input) => {
            let select = |tags: Tags| tags.into_keys().collect();
            let (keys, token) =
                search::distinct_strings(host, caller, input.pagination_token, select).await?;
            Response::GetTagKeys(GetTagKeysOutput {
                pagination_token: Some(token),
                tag_keys: Some(keys),
            })
        }
        Request::GetTagValues(input) => {
            let select = |mut tags: Tags| Vec::from_iter(tags.remove(&input.key));
            let (values, token) =
                search::distinct_strings(host, caller, input.pagination_token, select).await?;
            Response::GetTagValues(GetTagValuesOutput {
                pagination_token: Some(token),
                tag_values: Some(values),
            })
        }
        Request::TagResources(input) => {
            let change = TagChange::Add(input.tags);
            let failed = change::apply(host, caller, input.resource_arn_list, &change).await;
            Response::TagResources(TagResourcesOutput {
                failed_resources_map: Some(failed),
            })
        }
        Request::UntagResources(input) => {
            let change = TagChange::Remove(input.tag_keys);
            let failed = change::apply(host, caller, input.resource_arn_list, &change).await;
            Response::UntagResources(UntagResourcesOutput {
                failed_resources_map: Some(failed),
            })
        }
    })
}
