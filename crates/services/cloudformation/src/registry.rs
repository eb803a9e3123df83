//! The available resource types, including the placeholders that deployment tools need.

use std::collections::BTreeMap;

use levada_host::Failure;
use levada_host::stacks::{Physical, Provider, ResourceType, Schema, StackContext};
use serde::Deserialize;

use crate::model::STACK_TYPE;

const REPOSITORY_NAME_LEN_MAX: usize = 256;

pub(crate) struct Registry(BTreeMap<&'static str, Provider>);

impl Registry {
    pub(crate) fn new(providers: &[Provider]) -> Self {
        let placeholders = [
            Provider::new::<CdkMetadata>(),
            Provider::new::<Repository>(),
        ];
        Self(
            providers
                .iter()
                .chain(&placeholders)
                .map(|provider| (provider.schema.name, *provider))
                .collect(),
        )
    }

    /// The provider of a resource type. `None` for custom resources, nested stacks and unsupported types.
    pub(crate) fn get(&self, type_name: &str) -> Option<&Provider> {
        self.0.get(type_name)
    }

    pub(crate) fn schema(&self, type_name: &str) -> Schema {
        if type_name == STACK_TYPE {
            return Schema {
                tags_property: Some("Tags"),
                ..Schema::new(STACK_TYPE)
            };
        }
        self.get(type_name)
            .map_or(Schema::new(""), |provider| provider.schema)
    }
}

pub(crate) fn is_custom(type_name: &str) -> bool {
    type_name == "AWS::CloudFormation::CustomResource" || type_name.starts_with("Custom::")
}

/// CDK's usage statistics, which have no effect on AWS either.
#[derive(Deserialize)]
struct CdkMetadata {
    #[serde(rename = "Analytics", alias = "Modules")]
    _analytics: Option<String>,
}

impl ResourceType for CdkMetadata {
    const SCHEMA: Schema = Schema::new("AWS::CDK::Metadata");

    async fn delete(&self, _: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        Ok(())
    }
}

/// The container repository in CDK's bootstrap stack. It stores no images.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Repository {
    repository_name: Option<String>,
}

impl ResourceType for Repository {
    const SCHEMA: Schema = Schema {
        replacing: &["RepositoryName"],
        ignored: &[
            "EmptyOnDelete",
            "EncryptionConfiguration",
            "ImageScanningConfiguration",
            "ImageTagMutability",
            "LifecyclePolicy",
            "RepositoryPolicyText",
            "Tags",
        ],
        attributes: &["Arn", "RepositoryUri"],
        ..Schema::new("AWS::ECR::Repository")
    };

    fn check(&self, findings: &mut levada_host::stacks::Findings) {
        findings
            .ignored
            .push("the repository is a placeholder".to_owned());
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let name = cx
            .name(self.repository_name.as_deref(), REPOSITORY_NAME_LEN_MAX)
            .to_lowercase();
        Ok(Physical::new(&name)
            .with("Arn", cx.arn("ecr", &format!("repository/{name}")))
            .with(
                "RepositoryUri",
                format!("{}.dkr.ecr.{}.invalid/{name}", cx.account, cx.region),
            ))
    }

    async fn delete(&self, _: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        Ok(())
    }
}
