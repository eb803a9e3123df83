//! The tags of delivery streams.

use levada_host::auth::caller::NamedTag;
use levada_host::tags::merge;
use levada_host::{Failure, tags};
use levada_types::limits::TAGS_MAX;

use super::call::Call;
use crate::shapes::{self, ErrorKind, Request, Tag};

pub(super) fn pair(tag: &Tag) -> (String, String) {
    (tag.key.clone(), tag.value.clone().unwrap_or_default())
}

/// The tags that a request sets or removes, for policy conditions.
pub(super) fn named_in(request: &Request) -> Vec<NamedTag> {
    match request {
        Request::CreateDeliveryStream(input) => tags::added(input.tags.iter().flatten().map(pair)),
        Request::TagDeliveryStream(input) => tags::added(input.tags.iter().map(pair)),
        Request::UntagDeliveryStream(input) => tags::removed(&input.tag_keys),
        _ => Vec::new(),
    }
}

pub(super) async fn add(
    call: &Call<'_>,
    input: shapes::TagDeliveryStreamInput,
) -> Result<shapes::TagDeliveryStreamOutput, Failure> {
    call.update(|row| {
        merge(
            &mut row.tags,
            input.tags.iter().map(pair),
            "delivery stream",
        )
        .map_err(|error| ErrorKind::LimitExceeded.error(error.to_string()))?;
        Ok(())
    })
    .await?;
    Ok(Default::default())
}

pub(super) async fn remove(
    call: &Call<'_>,
    input: shapes::UntagDeliveryStreamInput,
) -> Result<shapes::UntagDeliveryStreamOutput, Failure> {
    call.update(|row| {
        row.tags.retain(|key, _| !input.tag_keys.contains(key));
        Ok(())
    })
    .await?;
    Ok(Default::default())
}

pub(super) async fn list(
    call: &Call<'_>,
    input: shapes::ListTagsForDeliveryStreamInput,
) -> Result<shapes::ListTagsForDeliveryStreamOutput, Failure> {
    let limit = input.limit.map_or(TAGS_MAX, |limit| limit as usize);
    let tags = call.load().await?.tags.into_iter();
    let mut tags = tags
        .filter(|(key, _)| Some(key) > input.exclusive_start_tag_key.as_ref())
        .map(|(key, value)| Tag {
            key,
            value: Some(value),
        });
    Ok(shapes::ListTagsForDeliveryStreamOutput {
        tags: tags.by_ref().take(limit).collect(),
        has_more_tags: tags.next().is_some(),
    })
}
