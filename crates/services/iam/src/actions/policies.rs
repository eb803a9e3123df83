//! Managed policies, their versions, and the entities that use them.

use levada_identity::{
    Grants, Group, Holder, Page, Paging, Policy, PolicyRef, PolicyScope, Role, User,
};

use crate::call::{Call, Result, paging, path_or_root, tag_pairs};
use crate::shapes::{self, EntityType, PolicyScopeType, PolicyUsageType};
use crate::views::{self, View, paged};

pub(super) fn create(
    call: &mut Call,
    input: &shapes::CreatePolicyRequest,
) -> Result<shapes::CreatePolicyResponse> {
    let row = call.tx.create_policy(
        &input.policy_name,
        path_or_root(&input.path),
        &input.policy_document,
        input.description.as_deref(),
        &tag_pairs(&input.tags),
    )?;
    let reference = call.tx.ref_of(&row);
    let policy = Some(views::policy(call, &reference, row, View::Create));
    Ok(shapes::CreatePolicyResponse { policy })
}

pub(super) fn get(
    call: &Call,
    input: &shapes::GetPolicyRequest,
) -> Result<shapes::GetPolicyResponse> {
    let reference = PolicyRef::parse(&input.policy_arn)?;
    let row = call.tx.policy_with_usage(&input.policy_arn)?;
    let policy = Some(views::policy(call, &reference, row, View::Get));
    Ok(shapes::GetPolicyResponse { policy })
}

pub(super) fn list(
    call: &Call,
    input: &shapes::ListPoliciesRequest,
) -> shapes::ListPoliciesResponse {
    let scope = match input.scope {
        Some(PolicyScopeType::Aws) => PolicyScope::Builtin,
        Some(PolicyScopeType::Local) => PolicyScope::Own,
        Some(PolicyScopeType::All) | None => PolicyScope::All,
    };
    let matches = |policy: &Policy| {
        let (is_attached, is_boundary) = (policy.attachments > 0, policy.boundaries > 0);
        let has_usage = match input.policy_usage_filter {
            Some(PolicyUsageType::PermissionsBoundary) => is_boundary,
            _ if input.only_attached == Some(true) => is_attached,
            Some(PolicyUsageType::PermissionsPolicy) => is_attached || !is_boundary,
            None => true,
        };
        has_usage && policy.path.starts_with(path_or_root(&input.path_prefix))
    };
    let page = call.tx.policies(scope, &matches, paging!(input));
    let page = page.map(|(reference, row)| views::policy(call, &reference, row, View::List));
    paged!(ListPoliciesResponse.policies, page)
}

pub(super) fn create_version(
    call: &mut Call,
    input: &shapes::CreatePolicyVersionRequest,
) -> Result<shapes::CreatePolicyVersionResponse> {
    let (arn, document) = (&input.policy_arn, &input.policy_document);
    let is_default = input.set_as_default == Some(true);
    let version = call.tx.create_version(arn, document, is_default)?;
    let policy_version = Some(views::policy_version(version, View::Create));
    Ok(shapes::CreatePolicyVersionResponse { policy_version })
}

pub(super) fn get_version(
    call: &Call,
    input: &shapes::GetPolicyVersionRequest,
) -> Result<shapes::GetPolicyVersionResponse> {
    let version = call.tx.version(&input.policy_arn, &input.version_id)?;
    let policy_version = Some(views::policy_version(version, View::Get));
    Ok(shapes::GetPolicyVersionResponse { policy_version })
}

pub(super) fn list_versions(
    call: &Call,
    input: &shapes::ListPolicyVersionsRequest,
) -> Result<shapes::ListPolicyVersionsResponse> {
    let policy = call.tx.policy(&input.policy_arn)?;
    let newest_first = policy.versions.into_iter().rev();
    let page = Page::from_sorted(newest_first, paging!(input), |(number, _)| {
        format!("{:010}", u32::MAX - number)
    });
    let page = page.map(|(number, version)| {
        let is_default = number == policy.default_version;
        views::policy_version((number, version, is_default), View::List)
    });
    Ok(paged!(ListPolicyVersionsResponse.versions, page))
}

pub(super) fn list_entities(
    call: &Call,
    input: &shapes::ListEntitiesForPolicyRequest,
) -> Result<shapes::ListEntitiesForPolicyResponse> {
    call.tx.policy(&input.policy_arn)?;
    let PolicyRef(policy) = PolicyRef::parse(&input.policy_arn)?;
    let matches = |path: &str, grants: &Grants| {
        let is_attached = grants.attached.contains(&policy);
        let is_boundary = grants.boundary.as_ref() == Some(&policy);
        let has_usage = match input.policy_usage_filter {
            Some(PolicyUsageType::PermissionsPolicy) => is_attached,
            Some(PolicyUsageType::PermissionsBoundary) => is_boundary,
            None => is_attached || is_boundary,
        };
        has_usage && path.starts_with(path_or_root(&input.path_prefix))
    };
    let groups = call.tx.all(
        |row: &Group| &row.name,
        |row| matches(&row.path, &row.grants),
        |row| (EntityType::Group, row.name, row.id),
    );
    let roles = call.tx.all(
        |row: &Role| &row.name,
        |row| matches(&row.path, &row.grants),
        |row| (EntityType::Role, row.name, row.id),
    );
    let users = call.tx.all(
        |row: &User| &row.name,
        |row| matches(&row.path, &row.grants),
        |row| (EntityType::User, row.name, row.id),
    );
    let entities = match input.entity_filter {
        Some(EntityType::Group) => groups,
        Some(EntityType::Role) => roles,
        Some(EntityType::User) => users,
        _ => [groups, roles, users].concat(),
    };
    let page = Page::from_sorted(entities, paging!(input), |(kind, name, _)| {
        format!("{kind}/{}", name.to_lowercase())
    });
    let of_type = |kind| {
        let entities = page.items.iter().filter(move |entity| entity.0 == kind);
        entities.map(|(_, name, id)| (Some(name.clone()), Some(id.clone())))
    };
    let group = |(group_name, group_id)| shapes::PolicyGroup {
        group_name,
        group_id,
    };
    let role = |(role_name, role_id)| shapes::PolicyRole { role_name, role_id };
    let user = |(user_name, user_id)| shapes::PolicyUser { user_name, user_id };
    Ok(shapes::ListEntitiesForPolicyResponse {
        policy_groups: Some(of_type(EntityType::Group).map(group).collect()),
        policy_roles: Some(of_type(EntityType::Role).map(role).collect()),
        policy_users: Some(of_type(EntityType::User).map(user).collect()),
        is_truncated: Some(page.marker.is_some()),
        marker: page.marker,
    })
}

pub(super) fn attached(
    call: &Call,
    holder: Holder,
    name: &str,
    prefix: &Option<String>,
    paging: Paging<'_>,
) -> Result<Page<shapes::AttachedPolicy>> {
    let prefix = path_or_root(prefix);
    let page = call.tx.attached(holder, name, prefix, paging)?;
    Ok(page.map(|policy| shapes::AttachedPolicy {
        policy_name: Some(policy.name().to_owned()),
        policy_arn: Some(policy.arn(call.partition())),
    }))
}
