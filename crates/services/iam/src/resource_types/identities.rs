//! `AWS::IAM::Role`, `AWS::IAM::User` and `AWS::IAM::Group`.

use levada_host::Failure;
use levada_host::stacks::{JsonText, Physical, ResourceType, Schema, StackContext, TagList};
use serde::Deserialize;
use serde_json::json;

use super::entity::{Entity, Grant, Grants, update_grants};

const NAME_LEN_MAX: usize = 64;
const SESSION_SECS_DEFAULT: i64 = 3_600;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct InlinePolicy {
    policy_name: String,
    policy_document: JsonText,
}

fn grants<'a>(
    entity: Entity<'a>,
    inline: &'a [InlinePolicy],
    managed: &'a [String],
    groups: &'a [String],
) -> Grants<'a> {
    let inline = inline.iter().map(|policy| Grant::Inline {
        name: &policy.policy_name,
        document: &policy.policy_document,
    });
    let managed = managed.iter().map(|arn| Grant::Managed { arn });
    let groups = groups.iter().map(|group| Grant::Membership { group });
    inline
        .chain(managed)
        .chain(groups)
        .map(|grant| (entity, grant))
        .collect()
}

fn non_empty(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Role {
    role_name: Option<String>,
    path: Option<String>,
    #[serde(default)]
    policies: Vec<InlinePolicy>,
    #[serde(default)]
    managed_policy_arns: Vec<String>,
    assume_role_policy_document: JsonText,
    #[serde(default)]
    description: String,
    max_session_duration: Option<i64>,
    #[serde(default)]
    permissions_boundary: String,
    #[serde(default)]
    tags: TagList,
}

impl Role {
    fn grants<'a>(&'a self, entity: Entity<'a>) -> Grants<'a> {
        grants(entity, &self.policies, &self.managed_policy_arns, &[])
    }
}

impl ResourceType for Role {
    const SCHEMA: Schema = Schema {
        name_property: Some("RoleName"),
        tags_property: Some("Tags"),
        replacing: &["Path"],
        attributes: &["Arn", "RoleId"],
        ..Schema::new("AWS::IAM::Role")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = cx.name(self.role_name.as_deref(), NAME_LEN_MAX);
        Entity::new("Role", &name).get(cx).await.map(Some)
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let name = cx.name(self.role_name.as_deref(), NAME_LEN_MAX);
        let input = json!({
            "AssumeRolePolicyDocument": self.assume_role_policy_document,
            "Description": self.description,
            "MaxSessionDuration": self.max_session_duration,
            "Path": self.path,
            "PermissionsBoundary": non_empty(&self.permissions_boundary),
            "Tags": self.tags.pairs(),
        });
        Entity::new("Role", &name).create(cx, input).await
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let entity = Entity::new("Role", &physical.id);
        if let Some(old) = old {
            if self.assume_role_policy_document != old.assume_role_policy_document {
                let input = json!({"PolicyDocument": self.assume_role_policy_document});
                entity.call(cx, "UpdateAssumeRolePolicy", input).await?;
            }
            if self.description != old.description
                || self.max_session_duration != old.max_session_duration
            {
                let secs = self.max_session_duration.unwrap_or(SESSION_SECS_DEFAULT);
                let input = json!({"Description": self.description, "MaxSessionDuration": secs});
                entity.call(cx, "UpdateRole", input).await?;
            }
            if self.permissions_boundary != old.permissions_boundary {
                entity.set_boundary(cx, &self.permissions_boundary).await?;
            }
            entity.update_tags(cx, &old.tags, &self.tags).await?;
        }
        let old_grants = old.map(|old| old.grants(entity)).unwrap_or_default();
        update_grants(cx, old_grants, self.grants(entity)).await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        let entity = Entity::new("Role", &physical.id);
        entity.delete(cx, self.grants(entity)).await
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct User {
    user_name: Option<String>,
    path: Option<String>,
    #[serde(default)]
    policies: Vec<InlinePolicy>,
    #[serde(default)]
    managed_policy_arns: Vec<String>,
    #[serde(default)]
    groups: Vec<String>,
    #[serde(default)]
    permissions_boundary: String,
    #[serde(default)]
    tags: TagList,
}

impl User {
    fn grants<'a>(&'a self, entity: Entity<'a>) -> Grants<'a> {
        grants(
            entity,
            &self.policies,
            &self.managed_policy_arns,
            &self.groups,
        )
    }
}

impl ResourceType for User {
    const SCHEMA: Schema = Schema {
        name_property: Some("UserName"),
        tags_property: Some("Tags"),
        ignored: &["LoginProfile"],
        attributes: &["Arn"],
        ..Schema::new("AWS::IAM::User")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = cx.name(self.user_name.as_deref(), NAME_LEN_MAX);
        Entity::new("User", &name).get(cx).await.map(Some)
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let name = cx.name(self.user_name.as_deref(), NAME_LEN_MAX);
        let input = json!({
            "Path": self.path,
            "PermissionsBoundary": non_empty(&self.permissions_boundary),
            "Tags": self.tags.pairs(),
        });
        Entity::new("User", &name).create(cx, input).await
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let name = physical.id.clone();
        let entity = Entity::new("User", &name);
        if old.is_some_and(|old| old.path != self.path) {
            *physical = entity.set_path(cx, self.path.as_deref()).await?;
        }
        if let Some(old) = old {
            if self.permissions_boundary != old.permissions_boundary {
                entity.set_boundary(cx, &self.permissions_boundary).await?;
            }
            entity.update_tags(cx, &old.tags, &self.tags).await?;
        }
        let old_grants = old.map(|old| old.grants(entity)).unwrap_or_default();
        update_grants(cx, old_grants, self.grants(entity)).await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        let entity = Entity::new("User", &physical.id);
        entity.delete(cx, self.grants(entity)).await
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Group {
    group_name: Option<String>,
    path: Option<String>,
    #[serde(default)]
    policies: Vec<InlinePolicy>,
    #[serde(default)]
    managed_policy_arns: Vec<String>,
}

impl Group {
    fn grants<'a>(&'a self, entity: Entity<'a>) -> Grants<'a> {
        grants(entity, &self.policies, &self.managed_policy_arns, &[])
    }
}

impl ResourceType for Group {
    const SCHEMA: Schema = Schema {
        name_property: Some("GroupName"),
        attributes: &["Arn"],
        ..Schema::new("AWS::IAM::Group")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = cx.name(self.group_name.as_deref(), NAME_LEN_MAX);
        Entity::new("Group", &name).get(cx).await.map(Some)
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let name = cx.name(self.group_name.as_deref(), NAME_LEN_MAX);
        let input = json!({"Path": self.path});
        Entity::new("Group", &name).create(cx, input).await
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let name = physical.id.clone();
        let entity = Entity::new("Group", &name);
        if old.is_some_and(|old| old.path != self.path) {
            *physical = entity.set_path(cx, self.path.as_deref()).await?;
        }
        let old_grants = old.map(|old| old.grants(entity)).unwrap_or_default();
        update_grants(cx, old_grants, self.grants(entity)).await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        let entity = Entity::new("Group", &physical.id);
        entity.delete(cx, self.grants(entity)).await
    }
}
