//! Tags of functions, mappings and code signing configurations.

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_host::auth::resource::Arn;
use levada_host::tags::{TagChange, Taggable, Tagged, Tags, check_count};
use levada_host::{Caller, Failure, Host, Pending};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::actions::call::{Call, Edit};
use crate::error::{invalid, not_found, signing_config_not_found};
use crate::format::to_json;
use crate::model::function::Function;
use crate::model::mapping::Mapping;
use crate::model::rows_in;
use crate::model::signing::SigningConfig;
use crate::shapes::{ListTagsRequest, ListTagsResponse, TagResourceRequest, UntagResourceRequest};

pub(super) fn check_tag_count(tags: &Tags) -> Result<(), Failure> {
    check_count(tags, "resource")
        .map_err(|_| invalid("Number of tags exceeds resource tag limit."))?;
    Ok(())
}

/// Authorizes the action, edits a resource's tags and returns them. Nothing is written if they are unchanged.
async fn edit_tags(call: &Call<'_>, arn: &str, edit: Edit<'_, Tags>) -> Result<Tags, Failure> {
    let resource = arn.strip_prefix(&call.caller.regional_arn("lambda", ""));
    match resource.and_then(|resource| resource.split_once(':')) {
        Some(("event-source-mapping", id)) => {
            call.auth.resource(arn)?;
            let row = call
                .update::<Mapping>(call.key(id).to_string(), &|row| edit(&mut row.tags))
                .await?;
            Ok(row
                .ok_or_else(|| not_found(format!("Event source mapping not found: {arn}")))?
                .tags)
        }
        Some(("code-signing-config", id)) => {
            call.auth.resource(arn)?;
            let row = call
                .update::<SigningConfig>(call.key(id).to_string(), &|row| edit(&mut row.tags))
                .await?;
            Ok(row.ok_or_else(|| signing_config_not_found(arn))?.tags)
        }
        Some(("capacity-provider", _)) => {
            Err(not_found(format!("Capacity provider not found: {arn}")))
        }
        _ => {
            let target = call.authorize(arn, None)?;
            if target.qualifier.is_some() {
                return Err(invalid(
                    "Tags on function aliases and versions are not supported. Please specify a function ARN.",
                ));
            }
            let function = call
                .update_function(&target.key, &|function| {
                    let previous = function.tags.clone();
                    edit(&mut function.tags)?;
                    if function.tags != previous {
                        function.bump_revision(None);
                    }
                    Ok(())
                })
                .await?;
            Ok(function.tags)
        }
    }
}

pub(super) async fn list(
    call: &Call<'_>,
    input: ListTagsRequest,
) -> Result<ListTagsResponse, Failure> {
    let tags = edit_tags(call, &input.resource, &|_| Ok(())).await?;
    Ok(ListTagsResponse { tags: Some(tags) })
}

pub(super) async fn add(call: &Call<'_>, input: TagResourceRequest) -> Result<(), Failure> {
    if input.tags.is_empty() {
        return Err(invalid(
            "An error occurred and the request cannot be processed.",
        ));
    }
    edit_tags(call, &input.resource, &|tags| {
        tags.extend(input.tags.clone());
        check_tag_count(tags)
    })
    .await
    .map(drop)
}

pub(super) async fn remove(call: &Call<'_>, input: UntagResourceRequest) -> Result<(), Failure> {
    edit_tags(call, &input.resource, &|tags| {
        tags.retain(|key, _| !input.tag_keys.contains(key));
        Ok(())
    })
    .await
    .map(drop)
}

/// Functions in the Resource Groups Tagging API.
pub(crate) struct FunctionTags;

impl Taggable for FunctionTags {
    fn resource_type(&self) -> &'static str {
        "lambda:function"
    }

    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>> {
        Box::pin(async move {
            let functions = rows_in::<Function>(host.broker(), caller.account, &caller.region)
                .into_iter()
                .filter(|row| Some(&*row.name) > after)
                .map(|row| Tagged {
                    arn: caller.regional_arn("lambda", &format!("function:{}", row.name)),
                    name: row.name,
                    tags: row.tags,
                });
            Ok(functions.take(limit).collect())
        })
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        let escape = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
        let path = format!("/2017-03-31/tags/{}", escape(arn.text));
        let request = match change {
            TagChange::Add(tags) => {
                http::Request::post(path).body(to_json(&BTreeMap::from([("Tags", tags)])).into())
            }
            TagChange::Remove(keys) => {
                let keys: Vec<_> = keys
                    .iter()
                    .map(|key| format!("tagKeys={}", escape(key)))
                    .collect();
                http::Request::delete(format!("{path}?{}", keys.join("&"))).body(Bytes::new())
            }
        };
        request.ok()
    }
}
