//! IAM users, groups, roles and policies.

use percent_encoding::percent_decode_str;
use serde::Deserialize;

use crate::api::{IAM, Params};
use crate::documents::PageError;
use crate::view::View;

/// The largest page that IAM returns.
pub(crate) const ITEMS_MAX: &str = "1000";

/// A type of identity. IAM has parallel actions for each type, such as `AttachUserPolicy` and `AttachRolePolicy`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct IdentityType {
    /// The type's name in actions and parameters.
    pub(crate) api: &'static str,
    pub(crate) noun: &'static str,
    /// The path of the console's list.
    pub(crate) list: &'static str,
}

pub(crate) const USER: IdentityType = IdentityType {
    api: "User",
    noun: "user",
    list: "users",
};
pub(crate) const GROUP: IdentityType = IdentityType {
    api: "Group",
    noun: "group",
    list: "groups",
};
pub(crate) const ROLE: IdentityType = IdentityType {
    api: "Role",
    noun: "role",
    list: "roles",
};

/// A user, group, role or managed policy.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Entity {
    #[serde(
        alias = "UserName",
        alias = "GroupName",
        alias = "RoleName",
        alias = "PolicyName"
    )]
    pub(crate) name: String,
    #[serde(alias = "PolicyArn")]
    pub(crate) arn: String,
    pub(crate) create_date: String,
    pub(crate) assume_role_policy_document: Document,
    pub(crate) permissions_boundary: Option<Boundary>,
    pub(crate) default_version_id: String,
    pub(crate) attachment_count: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Boundary {
    pub(crate) permissions_boundary_arn: String,
}

/// A policy document. IAM returns it percent-encoded.
#[derive(Default, Deserialize)]
#[serde(from = "String")]
pub(crate) struct Document(pub(crate) String);

impl From<String> for Document {
    fn from(encoded: String) -> Self {
        Self(
            percent_decode_str(&encoded)
                .decode_utf8_lossy()
                .into_owned(),
        )
    }
}

/// A page of any list of entities.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Entities {
    #[serde(
        alias = "Users",
        alias = "Groups",
        alias = "Roles",
        alias = "Policies",
        alias = "AttachedPolicies"
    )]
    pub(crate) items: Vec<Entity>,
    pub(crate) marker: Option<String>,
}

#[derive(Deserialize)]
struct EntityResponse {
    #[serde(alias = "User", alias = "Group", alias = "Role", alias = "Policy")]
    entity: Entity,
}

#[derive(Deserialize)]
struct DocumentResponse {
    #[serde(alias = "Document", alias = "PolicyDocument")]
    document: Document,
}

impl IdentityType {
    /// The parameter that identifies an identity of this type.
    pub(crate) fn named(self, name: &str) -> Params {
        Params::of(&format!("{}Name", self.api), name)
    }

    pub(crate) fn action(self, verb: &str, object: &str) -> String {
        format!("{verb}{}{object}", self.api)
    }

    pub(crate) async fn get(self, view: &View<'_>, name: &str) -> Result<Entity, PageError> {
        let response: EntityResponse = IAM
            .call(view, &self.action("Get", ""), self.named(name))
            .await?;
        Ok(response.entity)
    }

    pub(crate) async fn inline_policy(
        self,
        view: &View<'_>,
        name: &str,
        policy: &str,
    ) -> Result<String, PageError> {
        let response: DocumentResponse = IAM
            .call(
                view,
                &self.action("Get", "Policy"),
                self.named(name).with("PolicyName", policy),
            )
            .await?;
        Ok(response.document.0)
    }
}

/// The ARN of an entity without a path, such as `policy/NAME`.
pub(crate) fn arn(view: &View<'_>, resource: &str) -> String {
    format!(
        "arn:{}:iam::{}:{resource}",
        view.scope.region.partition(),
        view.scope.account
    )
}

/// The ARN of the policy on this page. The query parameter `arn` supplies its owner and path, but cannot select another name.
pub(crate) fn policy_arn(view: &View<'_>, name: &str) -> String {
    let specified = view
        .query
        .get("arn")
        .filter(|arn| arn.rsplit('/').next() == Some(name));
    specified.map_or_else(|| arn(view, &format!("policy/{name}")), str::to_owned)
}

/// A managed policy and the document of its default version.
pub(crate) async fn managed_policy(
    view: &View<'_>,
    arn: &str,
) -> Result<(Entity, String), PageError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Response {
        policy_version: DocumentResponse,
    }
    let params = Params::of("PolicyArn", arn);
    let EntityResponse { entity } = IAM.call(view, "GetPolicy", params.clone()).await?;
    let response: Response = IAM
        .call(
            view,
            "GetPolicyVersion",
            params.with("VersionId", &entity.default_version_id),
        )
        .await?;
    Ok((entity, response.policy_version.document.0))
}
