//! Tags of alarms and dashboards.

use levada_host::Failure;
use levada_host::auth::caller::NamedTag;
use levada_host::tags::{self, Tags, check_count};
use levada_wire::AwsError;

use super::call::{Call, NOT_FOUND, Resource};
use crate::model::{Alarm, Dashboard};
use crate::shapes::{
    Action, ErrorKind, ListTagsForResourceInput, ListTagsForResourceOutput, Request, Tag,
    TagResourceInput, TagResourceOutput, UntagResourceInput, UntagResourceOutput,
};

/// The tags that a request sets or removes, for policy conditions.
pub(super) fn in_request(request: &Request) -> Vec<NamedTag> {
    let added = match request {
        Request::PutCompositeAlarm(input) => input.tags.as_ref(),
        Request::PutDashboard(input) => input.tags.as_ref(),
        Request::PutMetricAlarm(input) => input.tags.as_ref(),
        Request::TagResource(input) => Some(&input.tags),
        Request::UntagResource(input) => return tags::removed(&input.tag_keys),
        _ => None,
    };
    let added = added.into_iter().flatten();
    tags::added(added.map(|tag| (&tag.key, &tag.value)))
}

/// The tags of a new resource. Setting any also requires the permission `TagResource`.
pub(super) fn for_creation(
    call: &Call<'_>,
    arn: &str,
    tags: Option<Vec<Tag>>,
) -> Result<Tags, Failure> {
    let tags = to_map(tags.unwrap_or_default());
    if !tags.is_empty() {
        call.authorize_action(Action::TagResource, arn, &[])?;
    }
    Ok(tags)
}

fn to_map(tags: Vec<Tag>) -> Tags {
    tags.into_iter().map(|tag| (tag.key, tag.value)).collect()
}

pub(super) async fn add(
    call: &Call<'_>,
    input: TagResourceInput,
) -> Result<TagResourceOutput, Failure> {
    let added = to_map(input.tags);
    let extend = |tags: &mut Tags| tags.extend(added.clone());
    update(call, &input.resource_arn, &extend).await?;
    Ok(TagResourceOutput {})
}

pub(super) async fn remove(
    call: &Call<'_>,
    input: UntagResourceInput,
) -> Result<UntagResourceOutput, Failure> {
    let retain = |tags: &mut Tags| tags.retain(|key, _| !input.tag_keys.contains(key));
    update(call, &input.resource_arn, &retain).await?;
    Ok(UntagResourceOutput {})
}

/// Lists a resource's tags. As on AWS, a resource that does not exist has none.
pub(super) fn list(
    call: &Call<'_>,
    input: &ListTagsForResourceInput,
) -> Result<ListTagsForResourceOutput, Failure> {
    let resource = authorize_resource(call, &input.resource_arn)?;
    let tags = call.tags(resource).into_iter().flatten();
    Ok(ListTagsForResourceOutput {
        tags: Some(tags.map(|(key, value)| Tag { key, value }).collect()),
    })
}

fn authorize_resource<'a>(call: &Call<'_>, arn: &'a str) -> Result<Resource<'a>, Failure> {
    call.authorize(arn)?;
    call.resource(arn).ok_or_else(|| {
        let message = format!("{arn} is not an alarm or a dashboard of this account and region.");
        ErrorKind::InvalidParameterValue.error(message).into()
    })
}

async fn update(
    call: &Call<'_>,
    arn: &str,
    change: &(dyn Fn(&mut Tags) + Sync),
) -> Result<(), Failure> {
    let apply = |tags: Option<&mut Tags>| -> Result<(), AwsError> {
        let tags = tags.ok_or_else(|| ErrorKind::ResourceNotFoundException.error(NOT_FOUND))?;
        change(tags);
        check_count(tags, "resource")
            .map_err(|error| ErrorKind::InvalidParameterValue.error(error.to_string()))?;
        Ok(())
    };
    match authorize_resource(call, arn)? {
        Resource::Alarm(name) => {
            let edit =
                |mut row: Option<Alarm>| apply(row.as_mut().map(|row| &mut row.tags)).map(|()| row);
            call.alarms.update(name, &edit).await.map(drop)
        }
        Resource::Dashboard(name) => {
            let edit = |mut row: Option<Dashboard>| {
                apply(row.as_mut().map(|row| &mut row.tags)).map(|()| row)
            };
            call.update_dashboard(name, edit).await
        }
    }
}
