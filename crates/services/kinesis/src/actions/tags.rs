//! The six tag actions. They address streams by name, and streams, consumers, queues and channels by ARN.

use std::collections::BTreeMap;

use levada_broker::Stream;
use levada_engine::proto::StreamRow;
use levada_host::Failure;
use levada_types::limits::{STREAM_TAG_KEYS_MAX, TAGS_MAX};

use super::consumers::{Resource, find_consumer_mut};
use super::context::{Context, reference_of, reference_to};
use super::queues::find_queue_mut;
use super::{channels, pages};
use crate::codec::{
    AddTagsToStreamRequest, ChannelArn, Empty, KinesisError, ListTagsForResourceRequest,
    ListTagsForResourceResponse, ListTagsForStreamRequest, ListTagsForStreamResponse,
    RemoveTagsFromStreamRequest, Tag, TagResourceRequest, UntagResourceRequest,
};

type Tags = BTreeMap<String, String>;

pub(super) async fn add(
    cx: &Context<'_>,
    request: AddTagsToStreamRequest,
) -> Result<Empty, Failure> {
    let tags = request.tags.clone().unwrap_or_default();
    let edit = |stream: &Stream| {
        let mut row = stream.row.clone();
        merge_tags(&mut row.tags, &tags, stream)?;
        Ok(row.into())
    };
    cx.change(&reference_of(&request)?, &edit).await?;
    Ok(Empty {})
}

pub(super) async fn remove(
    cx: &Context<'_>,
    request: RemoveTagsFromStreamRequest,
) -> Result<Empty, Failure> {
    let keys = request.tag_keys.clone().unwrap_or_default();
    let edit = |stream: &Stream| {
        let mut row = stream.row.clone();
        row.tags.retain(|key, _| !keys.contains(key));
        Ok(row.into())
    };
    cx.change(&reference_of(&request)?, &edit).await?;
    Ok(Empty {})
}

pub(super) async fn list(
    cx: &Context<'_>,
    request: ListTagsForStreamRequest,
) -> Result<ListTagsForStreamResponse, Failure> {
    let stream = cx.current(&reference_of(&request)?).await?;
    let after = request.exclusive_start_tag_key.as_deref();
    let tags = to_list(&stream.row.tags).into_iter();
    let tags = tags.filter(|tag| after.is_none_or(|after| tag.key.as_str() > after));
    let (tags, has_more_tags) =
        pages::take_page(tags, pages::size(request.limit, STREAM_TAG_KEYS_MAX));
    Ok(ListTagsForStreamResponse {
        tags,
        has_more_tags,
    })
}

pub(super) async fn tag(cx: &Context<'_>, request: TagResourceRequest) -> Result<Empty, Failure> {
    let tags = request.tags.clone().unwrap_or_default();
    if let Some(channel) = try_parse_channel_arn(request.resource_arn.as_deref()) {
        return channels::change_tags(cx, &channel, |of| of.extend(tags.clone())).await;
    }
    let resource = Resource::from_arn(request.resource_arn.as_deref())?;
    change_tags(cx, &resource, |stream, of| merge_tags(of, &tags, stream)).await
}

pub(super) async fn untag(
    cx: &Context<'_>,
    request: UntagResourceRequest,
) -> Result<Empty, Failure> {
    let keys = request.tag_keys.clone().unwrap_or_default();
    if let Some(channel) = try_parse_channel_arn(request.resource_arn.as_deref()) {
        let edit = |of: &mut Tags| of.retain(|key, _| !keys.contains(key));
        return channels::change_tags(cx, &channel, edit).await;
    }
    let resource = Resource::from_arn(request.resource_arn.as_deref())?;
    change_tags(cx, &resource, |_, of| {
        of.retain(|key, _| !keys.contains(key));
        Ok(())
    })
    .await
}

pub(super) async fn list_for_resource(
    cx: &Context<'_>,
    request: ListTagsForResourceRequest,
) -> Result<ListTagsForResourceResponse, Failure> {
    if let Some(channel) = try_parse_channel_arn(request.resource_arn.as_deref()) {
        let tags = to_list(&channels::tags(cx, &channel).await?);
        return Ok(ListTagsForResourceResponse { tags });
    }
    let resource = Resource::from_arn(request.resource_arn.as_deref())?;
    let (cx, stream) = resource.stream(cx).await?;
    let stream = cx.current(&reference_to(&stream)).await?;
    let mut row = stream.row.clone();
    Ok(ListTagsForResourceResponse {
        tags: to_list(tags_of(&stream, &mut row, &resource)?),
    })
}

/// Parses a channel ARN. Channels need separate handling, because they are not stored in a stream's row.
fn try_parse_channel_arn(arn: Option<&str>) -> Option<ChannelArn> {
    arn?.parse().ok()
}

/// Changes the tags of a stream, a consumer or a queue.
async fn change_tags(
    cx: &Context<'_>,
    resource: &Resource,
    change: impl Fn(&Stream, &mut Tags) -> Result<(), KinesisError> + Send + Sync,
) -> Result<Empty, Failure> {
    let edit = |stream: &Stream| {
        let mut row = stream.row.clone();
        change(stream, tags_of(stream, &mut row, resource)?)?;
        Ok(row.into())
    };
    let (cx, stream) = resource.stream(cx).await?;
    cx.change(&reference_to(&stream), &edit).await?;
    Ok(Empty {})
}

fn tags_of<'a>(
    stream: &Stream,
    row: &'a mut StreamRow,
    resource: &Resource,
) -> Result<&'a mut Tags, KinesisError> {
    Ok(match resource {
        Resource::Stream(_) => &mut row.tags,
        Resource::Consumer(arn) => &mut find_consumer_mut(stream, row, arn)?.tags,
        Resource::Queue(arn) => &mut find_queue_mut(row, arn)?.tags,
    })
}

fn merge_tags(of: &mut Tags, tags: &Tags, stream: &Stream) -> Result<(), KinesisError> {
    of.extend(tags.clone());
    if of.len() <= TAGS_MAX {
        return Ok(());
    }
    let (name, account) = (&stream.row.name, stream.account);
    Err(KinesisError::invalid_argument(format!(
        "Failed to add tags to stream {name} under account {account} because a given stream cannot have more than \
         {TAGS_MAX} tags associated with it."
    )))
}

fn to_list(tags: &Tags) -> Vec<Tag> {
    let listed = tags.iter().map(|(key, value)| Tag {
        key: key.clone(),
        value: Some(value.clone()),
    });
    listed.collect()
}
