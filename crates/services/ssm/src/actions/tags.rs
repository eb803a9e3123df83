//! The tags of parameters.

use levada_host::Failure;
use levada_host::auth::caller::NamedTag;
use levada_host::tags::{Tags, added, merge, removed};
use levada_wire::AwsError;

use super::call::Call;
use crate::model::ParameterRow;
use crate::shapes::{self, ErrorKind, Request, ResourceTypeForTagging, Tag};

/// The tags that a request sets or removes, for policy conditions.
pub(super) fn tags_in_request(request: &Request) -> Vec<NamedTag> {
    let tags = match request {
        Request::PutParameter(input) => input.tags.as_ref(),
        Request::AddTagsToResource(input) => Some(&input.tags),
        Request::RemoveTagsFromResource(input) => return removed(&input.tag_keys),
        _ => None,
    };
    added(tags.into_iter().flatten().map(|tag| (&tag.key, &tag.value)))
}

pub(super) fn extend(tags: &mut Tags, new: &[Tag]) -> Result<(), AwsError> {
    merge(
        tags,
        new.iter().map(|tag| (&tag.key, &tag.value)),
        "parameter",
    )
    .map_err(|error| ErrorKind::TooManyTagsError.error(error.to_string()))?;
    Ok(())
}

fn invalid_resource_error() -> AwsError {
    ErrorKind::InvalidResourceId.error("The parameter does not exist.")
}

fn find(call: Call<'_>, kind: ResourceTypeForTagging, id: &str) -> Result<ParameterRow, AwsError> {
    let row = call.authorize(call.name(id), &[])?;
    if kind != ResourceTypeForTagging::Parameter {
        return Err(
            ErrorKind::InvalidResourceType.error("The only supported ResourceType is Parameter.")
        );
    }
    row.ok_or_else(invalid_resource_error)
}

pub(super) async fn add(
    call: Call<'_>,
    input: &shapes::AddTagsToResourceRequest,
) -> Result<shapes::AddTagsToResourceResult, Failure> {
    let name = find(call, input.resource_type, &input.resource_id)?.name;
    call.update_row(&name, &|row| {
        let mut row = row.ok_or_else(invalid_resource_error)?;
        extend(&mut row.tags, &input.tags)?;
        Ok(Some(row))
    })
    .await?;
    Ok(Default::default())
}

pub(super) async fn remove(
    call: Call<'_>,
    input: &shapes::RemoveTagsFromResourceRequest,
) -> Result<shapes::RemoveTagsFromResourceResult, Failure> {
    let name = find(call, input.resource_type, &input.resource_id)?.name;
    call.update_row(&name, &|row| {
        let mut row = row.ok_or_else(invalid_resource_error)?;
        row.tags.retain(|key, _| !input.tag_keys.contains(key));
        Ok(Some(row))
    })
    .await?;
    Ok(Default::default())
}

pub(super) fn list(
    call: Call<'_>,
    input: &shapes::ListTagsForResourceRequest,
) -> Result<shapes::ListTagsForResourceResult, AwsError> {
    let tags = find(call, input.resource_type, &input.resource_id)?
        .tags
        .into_iter();
    Ok(shapes::ListTagsForResourceResult {
        tag_list: Some(tags.map(|(key, value)| Tag { key, value }).collect()),
    })
}
