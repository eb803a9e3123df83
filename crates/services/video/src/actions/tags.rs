//! Tags of video streams.

use levada_host::Failure;
use levada_host::tags::{Tags, added, removed};

use super::call::Call;
use crate::limits::TAGS_MAX;
use crate::shapes::ErrorKind;

impl Call<'_> {
    pub(super) async fn tag(
        &self,
        name: Option<String>,
        arn: Option<String>,
        tags: Vec<(String, String)>,
    ) -> Result<(), Failure> {
        self.caller.note_tags(added(tags.clone()));
        let changed = self.change(self.find(name, arn).await?, None, |row| {
            row.tags.extend(tags.clone());
            if row.tags.len() > TAGS_MAX {
                let message = format!("A stream can have at most {TAGS_MAX} tags.");
                return Err(ErrorKind::TagsPerResourceExceededLimit
                    .error(message)
                    .into());
            }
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
        self.caller.note_tags(removed(keys));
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
