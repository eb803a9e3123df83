//! `AWS::Kinesis::ResourcePolicy`.

use levada_host::Failure;
use levada_host::stacks::{JsonText, Physical, ResourceType, Schema, StackContext};
use serde::Deserialize;
use serde_json::json;

use crate::codec::API;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct ResourcePolicy {
    resource_arn: String,
    resource_policy: JsonText,
}

impl ResourcePolicy {
    async fn put(&self, cx: &StackContext<'_>) -> Result<(), Failure> {
        let input = json!({"ResourceARN": self.resource_arn, "Policy": self.resource_policy});
        cx.call(&API, "PutResourcePolicy", input).await.map(drop)
    }
}

impl ResourceType for ResourcePolicy {
    const SCHEMA: Schema = Schema {
        replacing: &["ResourceArn"],
        ..Schema::new("AWS::Kinesis::ResourcePolicy")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let output = cx
            .call(
                &API,
                "GetResourcePolicy",
                json!({"ResourceARN": self.resource_arn}),
            )
            .await?;
        Ok((output.text("/Policy")? != "{}").then(|| Physical::new(&self.resource_arn)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        self.put(cx).await?;
        Ok(Physical::new(&self.resource_arn))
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
        cx.call(
            &API,
            "DeleteResourcePolicy",
            json!({"ResourceARN": physical.id}),
        )
        .await
        .map(drop)
    }
}
