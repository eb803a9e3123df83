//! `AWS::S3::BucketPolicy`.

use bytes::Bytes;
use levada_host::Failure;
use levada_host::stacks::{JsonText, Physical, ResourceType, Schema, StackContext};
use serde::Deserialize;

use super::request::send;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct BucketPolicy {
    bucket: String,
    policy_document: JsonText,
}

impl BucketPolicy {
    async fn put(&self, cx: &StackContext<'_>) -> Result<(), Failure> {
        send(
            cx,
            "PUT",
            &self.bucket,
            "?policy",
            self.policy_document.0.clone().into(),
        )
        .await
    }
}

impl ResourceType for BucketPolicy {
    const SCHEMA: Schema = Schema {
        replacing: &["Bucket"],
        ..Schema::new("AWS::S3::BucketPolicy")
    };

    /// Finds the bucket's existing policy, so that creation reports a conflict. Otherwise a rollback would delete it.
    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        send(cx, "GET", &self.bucket, "?policy", Bytes::new()).await?;
        Ok(Some(Physical::new(&self.bucket)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        self.put(cx).await?;
        Ok(Physical::new(&self.bucket))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        _: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        if old.is_some() {
            self.put(cx).await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        send(cx, "DELETE", &physical.id, "?policy", Bytes::new()).await
    }
}
