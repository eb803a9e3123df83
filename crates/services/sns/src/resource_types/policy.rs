//! `AWS::SNS::TopicPolicy` and `AWS::SNS::TopicInlinePolicy`.

use levada_host::Failure;
use levada_host::stacks::{JsonText, Optional as _, Physical, ResourceType, Schema, StackContext};
use serde::Deserialize;

use super::topic::set_attribute;
use crate::codec::{TopicArn, default_policy};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct TopicPolicy {
    policy_document: JsonText,
    topics: Vec<String>,
}

impl ResourceType for TopicPolicy {
    const SCHEMA: Schema = Schema {
        attributes: &["Id"],
        policy_targets: Some("Topics"),
        ..Schema::new("AWS::SNS::TopicPolicy")
    };

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        physical.set("Id", physical.id.clone());
        for arn in &self.topics {
            set_attribute(cx, arn, "Policy", &self.policy_document.0).await?;
        }
        for arn in old.map_or(&[][..], |old| &old.topics) {
            if !self.topics.contains(arn) {
                reset_policy(cx, arn).await?;
            }
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        for arn in &self.topics {
            reset_policy(cx, arn).await?;
        }
        Ok(())
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct TopicInlinePolicy {
    policy_document: JsonText,
    topic_arn: String,
}

impl ResourceType for TopicInlinePolicy {
    const SCHEMA: Schema = Schema {
        replacing: &["TopicArn"],
        policy_targets: Some("TopicArn"),
        ..Schema::new("AWS::SNS::TopicInlinePolicy")
    };

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        _: Option<&Self>,
    ) -> Result<(), Failure> {
        physical.id.clone_from(&self.topic_arn);
        set_attribute(cx, &self.topic_arn, "Policy", &self.policy_document.0).await
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        reset_policy(cx, &self.topic_arn).await
    }
}

async fn reset_policy(cx: &StackContext<'_>, arn: &str) -> Result<(), Failure> {
    let Ok(topic) = TopicArn::parse(arn, "TopicArn") else {
        return Ok(());
    };
    set_attribute(cx, arn, "Policy", &default_policy(&topic))
        .await
        .optional()
        .map(drop)
}
