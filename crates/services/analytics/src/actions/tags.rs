//! Tags of applications.

use levada_host::Failure;
use levada_host::tags::{added, merge, removed};
use levada_types::limits::TAGS_MAX;
use levada_wire::AwsError;

use super::call::Call;
use crate::model::Application;
use crate::shapes::{
    ErrorKind, ListTagsForResourceRequest, ListTagsForResourceResponse, Tag, TagResourceRequest,
    TagResourceResponse, UntagResourceRequest, UntagResourceResponse,
};

pub(super) fn pairs(tags: Vec<Tag>) -> Vec<(String, String)> {
    tags.into_iter()
        .map(|tag| (tag.key, tag.value.unwrap_or_default()))
        .collect()
}

pub(super) fn add(row: &mut Application, tags: &[(String, String)]) -> Result<(), AwsError> {
    merge(&mut row.tags, tags.iter().cloned(), "application").map_err(|_| {
        ErrorKind::TooManyTags.error(format!("An application can have at most {TAGS_MAX} tags."))
    })?;
    Ok(())
}

impl Call<'_> {
    pub(super) async fn list_tags(
        &self,
        input: ListTagsForResourceRequest,
    ) -> Result<ListTagsForResourceResponse, Failure> {
        let row = self.find(&self.authorize_arn(&input.resource_arn)?).await?;
        let tags = row.tags.into_iter().map(|(key, value)| Tag {
            key,
            value: Some(value),
        });
        Ok(ListTagsForResourceResponse {
            tags: Some(tags.collect()),
        })
    }

    pub(super) async fn tag(
        &self,
        input: TagResourceRequest,
    ) -> Result<TagResourceResponse, Failure> {
        let tags = pairs(input.tags);
        self.caller.set_request_tags(added(tags.clone()));
        let key = self.authorize_arn(&input.resource_arn)?;
        self.update_row(&key, |row| add(row, &tags)).await?;
        Ok(TagResourceResponse {})
    }

    pub(super) async fn untag(
        &self,
        input: UntagResourceRequest,
    ) -> Result<UntagResourceResponse, Failure> {
        self.caller.set_request_tags(removed(&input.tag_keys));
        let key = self.authorize_arn(&input.resource_arn)?;
        self.update_row(&key, |row| {
            row.tags.retain(|tag, _| !input.tag_keys.contains(tag));
            Ok(())
        })
        .await?;
        Ok(UntagResourceResponse {})
    }
}
