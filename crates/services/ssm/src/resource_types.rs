//! The CloudFormation resource type of parameters.

use levada_host::Failure;
use levada_host::stacks::{Physical, Provider, ResourceType, Schema, StackContext, TagList};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::model::relative_name;
use crate::service::API;

/// The resource types that stacks can deploy.
pub static RESOURCE_TYPES: &[Provider] = &[Provider::new::<Parameter>()];

const GENERATED_NAME_LEN_MAX: usize = 128;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Parameter {
    name: Option<String>,
    r#type: String,
    value: String,
    #[serde(default)]
    description: String,
    #[serde(default)]
    allowed_pattern: String,
    data_type: Option<String>,
    tier: Option<String>,
    #[serde(default)]
    tags: TagList,
}

impl Parameter {
    fn name(&self, cx: &StackContext<'_>) -> String {
        cx.name(self.name.as_deref(), GENERATED_NAME_LEN_MAX)
    }

    fn input(&self, cx: &StackContext<'_>, overwrite: bool) -> Value {
        json!({
            "Name": self.name(cx),
            "Type": self.r#type,
            "Value": self.value,
            "Description": self.description,
            "AllowedPattern": self.allowed_pattern,
            "DataType": self.data_type,
            "Tier": self.tier,
            "Overwrite": overwrite,
            "Tags": self.tags.pairs().filter(|_| !overwrite),
        })
    }
}

impl ResourceType for Parameter {
    const SCHEMA: Schema = Schema {
        name_property: Some("Name"),
        tags_property: Some("Tags"),
        attributes: &["Arn", "Type", "Value"],
        ..Schema::new("AWS::SSM::Parameter")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        cx.call(&API, "GetParameter", json!({"Name": self.name(cx)}))
            .await?;
        Ok(Some(Physical::new(self.name(cx))))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        cx.call(&API, "PutParameter", self.input(cx, false)).await?;
        Ok(Physical::new(self.name(cx)))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let arn = cx.arn("ssm", &format!("parameter/{}", relative_name(&physical.id)));
        physical.set("Arn", arn.as_str());
        physical.set("Type", self.r#type.as_str());
        physical.set("Value", self.value.as_str());
        let Some(old) = old else { return Ok(()) };
        let input = self.input(cx, true);
        if input != old.input(cx, true) {
            cx.call(&API, "PutParameter", input).await?;
        }
        cx.update_tags(&arn, &old.tags, &self.tags).await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        cx.call(&API, "DeleteParameter", json!({"Name": physical.id}))
            .await
            .map(drop)
    }
}
