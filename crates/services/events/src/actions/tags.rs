//! The tags of event buses and rules.

use levada_host::Failure;
use levada_host::auth::caller::NamedTag;
use levada_host::tags::{Tags, added, merge, removed};
use levada_wire::AwsError;

use super::call::{Call, Edit};
use crate::model::{BusKey, RuleKey};
use crate::shapes::{self, ErrorKind, Request, Tag};

/// The tags that a request sets or removes, for policy conditions.
pub(super) fn tags_in_request(request: &Request) -> Vec<NamedTag> {
    let tags = match request {
        Request::CreateEventBus(input) => input.tags.as_ref(),
        Request::PutRule(input) => input.tags.as_ref(),
        Request::TagResource(input) => Some(&input.tags),
        Request::UntagResource(input) => return removed(&input.tag_keys),
        _ => None,
    };
    added(tags.into_iter().flatten().map(|tag| (&tag.key, &tag.value)))
}

pub(super) fn extend(tags: &mut Tags, new: &[Tag]) -> Result<(), AwsError> {
    merge(
        tags,
        new.iter().map(|tag| (&tag.key, &tag.value)),
        "resource",
    )
    .map_err(|error| ErrorKind::Validation.error(error.to_string()))?;
    Ok(())
}

enum Resource {
    Bus(BusKey),
    Rule(RuleKey),
}

fn authorize(call: Call<'_>, arn: &str) -> Result<Resource, AwsError> {
    if let Some(key) = RuleKey::from_arn(arn) {
        call.rule(Some(&key.bus.arn()), &key.name, &[])
            .map(Resource::Rule)
    } else if BusKey::from_arn(arn).is_some() {
        call.bus(Some(arn)).map(Resource::Bus)
    } else {
        call.authorize_account()?;
        Err(ErrorKind::Validation.error("ResourceARN must be the ARN of an event bus or a rule."))
    }
}

async fn modify(call: Call<'_>, arn: &str, edit: Edit<'_, Tags>) -> Result<(), Failure> {
    match authorize(call, arn)? {
        Resource::Bus(key) => call.modify_bus(&key, &|bus| edit(&mut bus.tags)).await,
        Resource::Rule(key) => call.modify_rule(&key, &|rule| edit(&mut rule.tags)).await,
    }
}

pub(super) async fn add(
    call: Call<'_>,
    input: &shapes::TagResourceRequest,
) -> Result<shapes::TagResourceResponse, Failure> {
    modify(call, &input.resource_arn, &|tags| extend(tags, &input.tags)).await?;
    Ok(Default::default())
}

pub(super) async fn remove(
    call: Call<'_>,
    input: &shapes::UntagResourceRequest,
) -> Result<shapes::UntagResourceResponse, Failure> {
    modify(call, &input.resource_arn, &|tags| {
        tags.retain(|key, _| !input.tag_keys.contains(key));
        Ok(())
    })
    .await?;
    Ok(Default::default())
}

pub(super) async fn list(
    call: Call<'_>,
    input: &shapes::ListTagsForResourceRequest,
) -> Result<shapes::ListTagsForResourceResponse, Failure> {
    let tags = match authorize(call, &input.resource_arn)? {
        Resource::Bus(key) => call.read_bus(&key)?.tags,
        Resource::Rule(key) => call.read_rule(&key)?.tags,
    };
    let tags = tags.into_iter().map(|(key, value)| Tag { key, value });
    Ok(shapes::ListTagsForResourceResponse {
        tags: Some(tags.collect()),
    })
}
