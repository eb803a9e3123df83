//! `TagResource`, `UntagResource` and `ListTagsForResource`.

use levada_engine::proto::TopicRow;
use levada_host::Failure;
use levada_host::tags::merge;
use levada_wire::AwsError;

use super::context::Context;
use crate::codec::{
    ListTagsForResourceRequest, ListTagsForResourceResponse, SnsError, Tag, TagResourceRequest,
    TagResourceResponse, TopicArn, UntagResourceRequest, UntagResourceResponse,
};

pub(super) async fn tag(
    cx: &Context<'_>,
    request: TagResourceRequest,
) -> Result<TagResourceResponse, Failure> {
    change(cx, &request.topic()?, "TagResource", |row| {
        let tags = request.tags.iter();
        merge(
            &mut row.tags,
            tags.map(|tag| (&tag.key, &tag.value)),
            "topic",
        )
        .map_err(|_| SnsError::too_many_tags())?;
        Ok(())
    })
    .await?;
    Ok(TagResourceResponse {})
}

pub(super) async fn untag(
    cx: &Context<'_>,
    request: UntagResourceRequest,
) -> Result<UntagResourceResponse, Failure> {
    change(cx, &request.topic()?, "UntagResource", |row| {
        row.tags.retain(|key, _| !request.tag_keys.contains(key));
        Ok(())
    })
    .await?;
    Ok(UntagResourceResponse {})
}

pub(super) async fn list(
    cx: &Context<'_>,
    request: ListTagsForResourceRequest,
) -> Result<ListTagsForResourceResponse, Failure> {
    let arn = request.topic()?;
    let topic = cx.current_topic(&arn, "ListTagsForResource").await;
    let topic = topic.map_err(to_resource_error)?;
    let tags = topic.row.tags.iter();
    Ok(ListTagsForResourceResponse {
        tags: tags
            .map(|(key, value)| Tag {
                key: key.clone(),
                value: value.clone(),
            })
            .collect(),
    })
}

async fn change(
    cx: &Context<'_>,
    arn: &TopicArn,
    action: &str,
    edit: impl Fn(&mut TopicRow) -> Result<(), SnsError> + Send + Sync,
) -> Result<(), Failure> {
    let changed = cx.change_topic(arn, action, |_, row| edit(row)).await;
    changed.map_err(to_resource_error)?;
    Ok(())
}

/// Converts the error for a missing topic to the one that the tagging actions use.
fn to_resource_error(failure: Failure) -> Failure {
    match failure {
        Failure::Aws(AwsError { status: 404, .. }) => SnsError::resource_does_not_exist().into(),
        other => other,
    }
}
