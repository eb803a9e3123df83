//! Tags of video streams.

use levada_host::Failure;
use levada_host::tags::{Tags, added, merge, removed};

use super::call::Call;
use crate::shapes::ErrorKind;

impl Call<'_> {
    pub(super) async fn tag(
        &self,
        name: Option<String>,
        arn: Option<String>,
        tags: Vec<(String, String)>,
    ) -> Result<(), Failure> {
        self.caller.set_request_tags(added(tags.clone()));
        let changed = self.change(self.find(name, arn).await?, None, |row| {
            merge(&mut row.tags, tags.clone(), "stream").map_err(|error| {
                ErrorKind::TagsPerResourceExceededLimit.error(error.to_string())
            })?;
            Ok(())
        });
        changed.await.map(drop)
    }

    pub(super) async fn untag(
        &self,
        name: Option<String>,
        arn: Option<String>,
        keys: &[String],
    ) -> Result<(), Failure> {
        self.caller.set_request_tags(removed(keys));
        let changed = self.change(self.find(name, arn).await?, None, |row| {
            row.tags.retain(|key, _| !keys.contains(key));
            Ok(())
        });
        changed.await.map(drop)
    }

    pub(super) async fn tags(
        &self,
        name: Option<String>,
        arn: Option<String>,
    ) -> Result<Tags, Failure> {
        self.broker.catch_up_catalog().await?;
        let (_, row) = self.find(name, arn).await?;
        Ok(row.tags)
    }
}
