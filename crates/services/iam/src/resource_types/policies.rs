//! `AWS::IAM::Policy`, `AWS::IAM::RolePolicy` and `AWS::IAM::ManagedPolicy`.

use levada_host::Failure;
use levada_host::stacks::{
    JsonText, Output, Physical, ResourceType, Schema, StackContext, invalid,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::entity::{Entity, Grant, Grants, update_grants};
use crate::service::API;
use crate::shapes::ListPolicyVersionsResponse;

const NAME_LEN_MAX: usize = 128;
/// IAM's limit for the versions of a managed policy, minus the default version and a new one.
const OLD_VERSIONS_MAX: usize = 3;

fn grants<'a>(
    grant: Grant<'a>,
    roles: &'a [String],
    users: &'a [String],
    groups: &'a [String],
) -> Grants<'a> {
    let lists = [("Role", roles), ("User", users), ("Group", groups)];
    lists
        .into_iter()
        .flat_map(|(kind, names)| {
            names
                .iter()
                .map(move |name| (Entity::new(kind, name), grant))
        })
        .collect()
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Policy {
    policy_name: String,
    policy_document: JsonText,
    #[serde(default)]
    roles: Vec<String>,
    #[serde(default)]
    users: Vec<String>,
    #[serde(default)]
    groups: Vec<String>,
}

impl Policy {
    fn grants(&self) -> Grants<'_> {
        let grant = Grant::Inline {
            name: &self.policy_name,
            document: &self.policy_document,
        };
        grants(grant, &self.roles, &self.users, &self.groups)
    }
}

impl ResourceType for Policy {
    const SCHEMA: Schema = Schema {
        attributes: &["Id"],
        ..Schema::new("AWS::IAM::Policy")
    };

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let grants = self.grants();
        if grants.is_empty() {
            return Err(invalid(
                "At least one of Groups, Roles and Users must be non-empty.",
            ));
        }
        physical.set("Id", physical.id.clone());
        update_grants(cx, old.map(Self::grants).unwrap_or_default(), grants).await
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        update_grants(cx, self.grants(), Vec::new()).await
    }
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct RolePolicy {
    role_name: String,
    policy_name: String,
    policy_document: JsonText,
}

impl RolePolicy {
    async fn call(&self, cx: &StackContext<'_>, action: &str) -> Result<Physical, Failure> {
        cx.call(&API, action, json!(self)).await?;
        Ok(Physical::new(format!(
            "{}|{}",
            self.policy_name, self.role_name
        )))
    }
}

impl ResourceType for RolePolicy {
    const SCHEMA: Schema = Schema {
        replacing: &["PolicyName", "RoleName"],
        ..Schema::new("AWS::IAM::RolePolicy")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        self.call(cx, "GetRolePolicy").await.map(Some)
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        self.call(cx, "PutRolePolicy").await
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        _: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        if old.is_some() {
            self.create(cx).await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        self.call(cx, "DeleteRolePolicy").await.map(drop)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct ManagedPolicy {
    managed_policy_name: Option<String>,
    path: Option<String>,
    description: Option<String>,
    policy_document: JsonText,
    #[serde(default)]
    roles: Vec<String>,
    #[serde(default)]
    users: Vec<String>,
    #[serde(default)]
    groups: Vec<String>,
}

impl ManagedPolicy {
    fn grants<'a>(&'a self, arn: &'a str) -> Grants<'a> {
        grants(
            Grant::Managed { arn },
            &self.roles,
            &self.users,
            &self.groups,
        )
    }

    fn physical(output: &Output) -> Result<Physical, Failure> {
        let arn = output.text("/Policy/Arn")?;
        Ok(Physical::new(&arn)
            .with("PolicyArn", arn)
            .with("PolicyId", output.text("/Policy/PolicyId")?)
            .with("DefaultVersionId", output.text("/Policy/DefaultVersionId")?))
    }
}

/// Deletes all versions except the default and the newest `retained` others. IAM lists the newest first.
async fn prune_versions(cx: &StackContext<'_>, arn: &str, retained: usize) -> Result<(), Failure> {
    let listed: ListPolicyVersionsResponse = cx
        .call(&API, "ListPolicyVersions", json!({"PolicyArn": arn}))
        .await?
        .parse()?;
    let mut versions = listed.versions.unwrap_or_default();
    versions.retain(|version| version.is_default_version != Some(true));
    for version in versions.into_iter().skip(retained) {
        cx.call(
            &API,
            "DeletePolicyVersion",
            json!({"PolicyArn": arn, "VersionId": version.version_id}),
        )
        .await?;
    }
    Ok(())
}

impl ResourceType for ManagedPolicy {
    const SCHEMA: Schema = Schema {
        name_property: Some("ManagedPolicyName"),
        replacing: &["Description", "Path"],
        attributes: &["DefaultVersionId", "PolicyArn", "PolicyId"],
        ..Schema::new("AWS::IAM::ManagedPolicy")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = cx.name(self.managed_policy_name.as_deref(), NAME_LEN_MAX);
        let (partition, path) = (cx.region.partition(), self.path.as_deref().unwrap_or("/"));
        let arn = format!("arn:{partition}:iam::{}:policy{path}{name}", cx.account);
        Self::physical(
            &cx.call(&API, "GetPolicy", json!({"PolicyArn": arn}))
                .await?,
        )
        .map(Some)
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let input = json!({
            "PolicyName": cx.name(self.managed_policy_name.as_deref(), NAME_LEN_MAX),
            "Path": self.path,
            "Description": self.description,
            "PolicyDocument": self.policy_document,
        });
        Self::physical(&cx.call(&API, "CreatePolicy", input).await?)
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let arn = physical.id.clone();
        if old.is_some_and(|old| old.policy_document != self.policy_document) {
            prune_versions(cx, &arn, OLD_VERSIONS_MAX).await?;
            let input = json!({"PolicyArn": arn, "PolicyDocument": self.policy_document, "SetAsDefault": true});
            let output = cx.call(&API, "CreatePolicyVersion", input).await?;
            physical.set("DefaultVersionId", output.text("/PolicyVersion/VersionId")?);
        }
        let old_grants = old.map(|old| old.grants(&arn)).unwrap_or_default();
        update_grants(cx, old_grants, self.grants(&arn)).await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        let arn = &physical.id;
        update_grants(cx, self.grants(arn), Vec::new()).await?;
        prune_versions(cx, arn, 0).await?;
        cx.call(&API, "DeletePolicy", json!({"PolicyArn": arn}))
            .await
            .map(drop)
    }
}
