//! `AWS::Lambda::Version`, `AWS::Lambda::Alias` and `AWS::Lambda::LayerVersion`.

use std::collections::BTreeMap;

use levada_host::Failure;
use levada_host::stacks::{Output, Physical, ResourceType, Schema, StackContext, encode};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::requests::function_path;
use crate::model::name::ResourceKey;
use crate::model::{rows_under, version};

/// The last component of a version's ARN.
fn version_number(arn: &str) -> &str {
    arn.rsplit(':').next().unwrap_or_default()
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Version {
    function_name: String,
    code_sha256: Option<String>,
    description: Option<String>,
}

impl Version {
    fn physical(arn: &str) -> Physical {
        Physical::new(arn)
            .with("FunctionArn", arn)
            .with("Version", version_number(arn))
    }
}

impl ResourceType for Version {
    const SCHEMA: Schema = Schema {
        replacing: &["CodeSha256", "Description", "FunctionName"],
        ignored: &["ProvisionedConcurrencyConfig", "RuntimePolicy"],
        attributes: &["FunctionArn", "Version"],
        is_versioned: true,
        ..Schema::new("AWS::Lambda::Version")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let function = cx
            .rest(
                "GET",
                &function_path(&self.function_name, "/configuration"),
                Value::Null,
            )
            .await?;
        let key = ResourceKey::new(cx.account, cx.region, &function.text("/FunctionName")?);
        let versions: Vec<version::Version> = rows_under(cx.host.broker(), &key);
        let latest = versions.iter().map(|version| version.number).max();
        Ok(latest.map(|number| Self::physical(&format!("{}:{number}", key.arn()))))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let output = cx
            .rest(
                "POST",
                &function_path(&self.function_name, "/versions"),
                json!(self),
            )
            .await?;
        Ok(Self::physical(&output.text("/FunctionArn")?))
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        cx.rest("DELETE", &function_path(&physical.id, ""), Value::Null)
            .await
            .map(drop)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Alias {
    function_name: String,
    name: String,
    function_version: String,
    #[serde(default)]
    description: String,
    #[serde(default)]
    routing_config: RoutingConfig,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct RoutingConfig {
    additional_version_weights: Vec<VersionWeight>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct VersionWeight {
    function_version: String,
    function_weight: f64,
}

impl Alias {
    fn path(&self) -> String {
        function_path(
            &self.function_name,
            &format!("/aliases/{}", encode(&self.name)),
        )
    }

    fn input(&self) -> Value {
        let weights = self.routing_config.additional_version_weights.iter();
        let weights: BTreeMap<_, _> = weights
            .map(|weight| (&weight.function_version, weight.function_weight))
            .collect();
        json!({
            "Name": self.name,
            "FunctionVersion": self.function_version,
            "Description": self.description,
            "RoutingConfig": {"AdditionalVersionWeights": weights},
        })
    }

    fn physical(output: &Output) -> Result<Physical, Failure> {
        let arn = output.text("/AliasArn")?;
        Ok(Physical::new(&arn).with("AliasArn", arn))
    }
}

impl ResourceType for Alias {
    const SCHEMA: Schema = Schema {
        replacing: &["FunctionName", "Name"],
        ignored: &["ProvisionedConcurrencyConfig"],
        attributes: &["AliasArn"],
        ..Schema::new("AWS::Lambda::Alias")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        Self::physical(&cx.rest("GET", &self.path(), Value::Null).await?).map(Some)
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let path = function_path(&self.function_name, "/aliases");
        Self::physical(&cx.rest("POST", &path, self.input()).await?)
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        _: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        if old.is_some() {
            cx.rest("PUT", &self.path(), self.input()).await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        cx.rest("DELETE", &self.path(), Value::Null).await.map(drop)
    }
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct LayerVersion {
    layer_name: Option<String>,
    content: Content,
    description: Option<String>,
    license_info: Option<String>,
    compatible_runtimes: Option<Vec<String>>,
    compatible_architectures: Option<Vec<String>>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Content {
    s3_bucket: Option<String>,
    s3_key: Option<String>,
    s3_object_version: Option<String>,
}

impl LayerVersion {
    /// As on AWS, the default name is the logical ID, so a replacement is the next version of the same layer.
    fn path(&self, cx: &StackContext<'_>) -> String {
        format!(
            "/2018-10-31/layers/{}/versions",
            encode(self.layer_name.as_deref().unwrap_or(cx.logical_id))
        )
    }

    fn physical(arn: String) -> Physical {
        Physical::new(&arn).with("LayerVersionArn", arn)
    }
}

impl ResourceType for LayerVersion {
    const SCHEMA: Schema = Schema {
        replacing: &["*"],
        attributes: &["LayerVersionArn"],
        is_versioned: true,
        ..Schema::new("AWS::Lambda::LayerVersion")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let newest_first = cx.rest("GET", &self.path(cx), Value::Null).await?;
        Ok(newest_first
            .text("/LayerVersions/0/LayerVersionArn")
            .ok()
            .map(Self::physical))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let output = cx.rest("POST", &self.path(cx), json!(self)).await?;
        output.text("/LayerVersionArn").map(Self::physical)
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        let path = format!("{}/{}", self.path(cx), version_number(&physical.id));
        cx.rest("DELETE", &path, Value::Null).await.map(drop)
    }
}
