//! Tags of keys.

use levada_host::tags::{self, Tags, merge};
use levada_identity::Page;

use crate::call::{Call, Result, paging};
use crate::shapes::{self, ErrorKind, Tag};

pub(super) async fn tag(call: Call<'_>, input: shapes::TagResourceRequest) -> Result<()> {
    add_to_context(&call, &input.tags);
    let call = call.for_key(&input.key_id);
    call.update_key(&|key| add(&mut key.tags, &input.tags))
        .await?;
    Ok(())
}

pub(super) async fn untag(call: Call<'_>, input: shapes::UntagResourceRequest) -> Result<()> {
    call.caller.set_request_tags(tags::removed(&input.tag_keys));
    let call = call.for_key(&input.key_id);
    call.update_key(&|key| {
        key.tags.retain(|name, _| !input.tag_keys.contains(name));
        Ok(())
    })
    .await?;
    Ok(())
}

pub(super) async fn list(
    call: Call<'_>,
    input: shapes::ListResourceTagsRequest,
) -> Result<shapes::ListResourceTagsResponse> {
    let key = call.for_key(&input.key_id).read_key().await?;
    let paging = paging(&input.marker, input.limit);
    let page = Page::from_sorted(key.tags, paging, |(name, _)| name.clone());
    let page = page.map(|(tag_key, tag_value)| Tag { tag_key, tag_value });
    Ok(shapes::ListResourceTagsResponse {
        tags: Some(page.items),
        truncated: Some(page.marker.is_some()),
        next_marker: page.marker,
    })
}

/// Makes the tags visible to policy conditions. It must precede authorization.
pub(super) fn add_to_context(call: &Call<'_>, added: &[Tag]) {
    let pairs = added.iter().map(|tag| (&tag.tag_key, &tag.tag_value));
    call.caller.set_request_tags(tags::added(pairs));
}

/// Authorizes and validates the tags of a new key.
pub(super) fn validate_initial(call: &Call<'_>, added: &[Tag]) -> Result<Tags> {
    let mut tags = Tags::new();
    if !added.is_empty() {
        call.authorize_dependent("TagResource", "*")?;
        add(&mut tags, added)?;
    }
    Ok(tags)
}

fn add(tags: &mut Tags, added: &[Tag]) -> Result<()> {
    let error = |message| Err(ErrorKind::Tag.error(message).into());
    let pair = |tag: &Tag| (tag.tag_key.clone(), tag.tag_value.clone());
    let distinct: Tags = added.iter().map(pair).collect();
    if distinct.len() < added.len() {
        return error("Duplicate tag keys");
    }
    let is_reserved = |name: &String| name.to_ascii_lowercase().starts_with("aws:");
    if distinct.keys().any(is_reserved) {
        return error("Tags beginning with aws: are reserved");
    }
    merge(tags, distinct, "key").or_else(|_| error("Too many tags"))?;
    Ok(())
}
