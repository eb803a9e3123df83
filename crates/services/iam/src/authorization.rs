//! Authorizes IAM requests. Source: "Actions, resources, and condition keys for AWS Identity and Access Management".
//!
//! Entities are looked up case-insensitively and without their path, so policies are evaluated against the stored entity's ARN.

use std::collections::BTreeMap;

use levada_host::auth::access::AccessRequest;
use levada_host::auth::caller::NamedTag;
use levada_host::tags;
use levada_identity::{Grants, PolicyRef, service_role};

use crate::call::{Call, Result, path_or_root, tag_pairs};
use crate::shapes::{CreateServiceLinkedRoleRequest, ErrorKind, Request};

/// The resource of an action, as the request identifies it.
#[derive(Clone, Copy)]
pub(crate) enum Target<'a> {
    /// The action has no resource-level permissions.
    Account,
    User(&'a str),
    UserOrCaller(&'a Option<String>),
    /// The user who owns an access key.
    KeyOwner(&'a str),
    Group(&'a str),
    Role(&'a str),
    Profile(&'a str),
    Policy(&'a str),
    Provider(&'a str),
    /// The ARN of a user, group, role or session.
    Principal(&'a str),
    /// The resource type, path and name of an entity to be created.
    New(&'static str, &'a Option<String>, &'a str),
    NewProvider(&'a str),
    NewServiceRole(&'a CreateServiceLinkedRoleRequest),
}

/// A target as policies see it.
#[derive(Default)]
struct Resource {
    arn: String,
    tags: BTreeMap<String, String>,
    boundary: Option<String>,
}

impl Resource {
    fn new(arn: impl Into<String>) -> Self {
        Self {
            arn: arn.into(),
            ..Self::default()
        }
    }
}

/// Checks the action's permission on `target`, and the further permissions that the request depends on.
pub(crate) fn authorize(call: &Call, request: &Request, target: Target<'_>) -> Result<()> {
    let (caller, access) = (call.caller, &call.host.access);
    let Some(principal) = caller.principal() else {
        return Ok(());
    };
    let targets_root =
        matches!(target, Target::UserOrCaller(name) if call.user_or_caller(name).is_none());
    if targets_root && !principal.is_root() {
        let message = "Must specify userName when calling with non-User credentials";
        return Err(ErrorKind::Validation.error(message).into());
    }
    let (action, resource) = (request.action().name(), resolve(call, target));
    let keys = condition_keys(call, request, target, &resource);
    let keys = keys
        .iter()
        .filter_map(|(key, value)| Some((*key, value.as_deref()?)));
    let check = AccessRequest {
        action: &format!("iam:{action}"),
        resource: &resource.arn,
        owner: caller.account,
        keys: &keys.collect::<Vec<_>>(),
        tags: Some(&resource.tags),
    };
    access.permit(caller, check)?;
    if let Some(entity) = action.strip_prefix("Create") {
        access.permit_tag_on_create(caller, &format!("iam:Tag{entity}"), &resource.arn)?;
    }
    if let Request::AddRoleToInstanceProfile(input) = request {
        let role = resolve(call, Target::Role(&input.role_name));
        call.host
            .on_behalf_of(caller)
            .pass_role(&role.arn, "ec2.amazonaws.com")?;
    }
    if let Some(resource) = &renamed_arn(call, request) {
        access.permit(caller, AccessRequest { resource, ..check })?;
    }
    Ok(())
}

fn resolve(call: &Call, target: Target<'_>) -> Resource {
    let tx = &*call.tx;
    let missing = |kind, name| Resource::new(call.arn(kind, "/", name));
    let stored = |kind, path: String, name: String, tags, grants: Grants| Resource {
        arn: call.arn(kind, &path, &name),
        tags,
        boundary: grants
            .boundary
            .map(|policy| PolicyRef(policy).arn(call.partition())),
    };
    match target {
        Target::Account => Resource::new("*"),
        Target::User(name) => match tx.user(name) {
            Ok(row) => stored("user", row.path, row.name, row.tags, row.grants),
            Err(_) => missing("user", name),
        },
        Target::Group(name) => match tx.group(name) {
            Ok(row) => Resource::new(call.arn("group", &row.path, &row.name)),
            Err(_) => missing("group", name),
        },
        Target::Role(name) => match tx.role(name) {
            Ok(row) => stored("role", row.path, row.name, row.tags, row.grants),
            Err(_) => missing("role", name),
        },
        Target::Profile(name) => match tx.instance_profile(name) {
            Ok(row) => Resource {
                tags: row.tags,
                ..Resource::new(call.arn("instance-profile", &row.path, &row.name))
            },
            Err(_) => missing("instance-profile", name),
        },
        Target::UserOrCaller(name) => {
            let user = call.user_or_caller(name);
            resolve(call, user.map_or(Target::Account, Target::User))
        }
        Target::KeyOwner(id) => {
            let owner = tx.key(id).ok().and_then(|key| key.user);
            resolve(call, Target::UserOrCaller(&owner))
        }
        Target::Policy(arn) => Resource {
            tags: tx.policy(arn).map(|row| row.tags).unwrap_or_default(),
            ..Resource::new(canonical_policy_arn(call, arn))
        },
        Target::Provider(arn) => match tx.provider(arn) {
            Ok(row) => Resource {
                arn: call.provider_arn(&row.url()),
                tags: row.tags,
                boundary: None,
            },
            Err(_) => Resource::new(arn),
        },
        Target::Principal(arn) => match principal_target(arn) {
            Some(target) => resolve(call, target),
            None => Resource::new(arn),
        },
        Target::New(kind, path, name) => Resource::new(call.arn(kind, path_or_root(path), name)),
        // A trailing slash must not evade a Deny: both spellings create the same provider.
        Target::NewProvider(url) => {
            let name = url.trim_start_matches("https://").trim_end_matches('/');
            Resource::new(call.provider_arn(name))
        }
        Target::NewServiceRole(input) => {
            let (path, name) =
                service_role(&input.aws_service_name, input.custom_suffix.as_deref());
            Resource::new(call.arn("role", &path, &name))
        }
    }
}

fn principal_target(arn: &str) -> Option<Target<'_>> {
    let resource = arn.splitn(6, ':').last().filter(|name| *name != "root")?;
    let (kind, path) = resource.split_once('/').unwrap_or(("user", resource));
    let mut segments = path.split('/');
    match kind {
        "user" => segments.next_back().map(Target::User),
        "group" => segments.next_back().map(Target::Group),
        "role" => segments.next_back().map(Target::Role),
        "assumed-role" => segments.next().map(Target::Role),
        _ => None,
    }
}

/// Rewrites a policy's ARN with the caller's AWS partition, because policy lookups ignore the partition.
fn canonical_policy_arn(call: &Call, arn: &str) -> String {
    PolicyRef::parse(arn).map_or_else(|_| arn.to_owned(), |policy| policy.arn(call.partition()))
}

fn condition_keys(
    call: &Call,
    request: &Request,
    target: Target<'_>,
    resource: &Resource,
) -> [(&'static str, Option<String>); 3] {
    let boundary = match request {
        Request::CreateRole(input) => input.permissions_boundary.as_ref(),
        Request::CreateUser(input) => input.permissions_boundary.as_ref(),
        Request::PutRolePermissionsBoundary(input) => Some(&input.permissions_boundary),
        Request::PutUserPermissionsBoundary(input) => Some(&input.permissions_boundary),
        _ => resource.boundary.as_ref(),
    };
    let policy = match request {
        Request::AttachGroupPolicy(input) => Some(&input.policy_arn),
        Request::AttachRolePolicy(input) => Some(&input.policy_arn),
        Request::AttachUserPolicy(input) => Some(&input.policy_arn),
        Request::DetachGroupPolicy(input) => Some(&input.policy_arn),
        Request::DetachRolePolicy(input) => Some(&input.policy_arn),
        Request::DetachUserPolicy(input) => Some(&input.policy_arn),
        _ => matches!(target, Target::Policy(_)).then_some(&resource.arn),
    };
    let service = match request {
        Request::CreateServiceLinkedRole(input) => Some(input.aws_service_name.clone()),
        _ => None,
    };
    let canonical = |arn: &String| canonical_policy_arn(call, arn);
    [
        ("iam:PermissionsBoundary", boundary.map(canonical)),
        ("iam:PolicyARN", policy.map(canonical)),
        ("iam:AWSServiceName", service),
    ]
}

/// The ARN that an existing user or group has after the request. Renaming requires permission on both ARNs.
pub(crate) fn renamed_arn(call: &Call, request: &Request) -> Option<String> {
    match request {
        Request::UpdateUser(input) => {
            let user = call.tx.user(&input.user_name).ok()?;
            let name = input.new_user_name.as_ref().unwrap_or(&user.name);
            let path = input.new_path.as_ref().unwrap_or(&user.path);
            Some(call.arn("user", path, name))
        }
        Request::UpdateGroup(input) => {
            let group = call.tx.group(&input.group_name).ok()?;
            let name = input.new_group_name.as_ref().unwrap_or(&group.name);
            let path = input.new_path.as_ref().unwrap_or(&group.path);
            Some(call.arn("group", path, name))
        }
        _ => None,
    }
}

/// The tags that a request sets or removes, for `aws:RequestTag` and `aws:TagKeys`.
pub(crate) fn request_tags(request: &Request) -> Vec<NamedTag> {
    match request {
        Request::CreateInstanceProfile(input) => tags::added(tag_pairs(&input.tags)),
        Request::CreateOpenIDConnectProvider(input) => tags::added(tag_pairs(&input.tags)),
        Request::CreatePolicy(input) => tags::added(tag_pairs(&input.tags)),
        Request::CreateRole(input) => tags::added(tag_pairs(&input.tags)),
        Request::CreateUser(input) => tags::added(tag_pairs(&input.tags)),
        Request::TagInstanceProfile(input) => tags::added(tag_pairs(&input.tags)),
        Request::TagOpenIDConnectProvider(input) => tags::added(tag_pairs(&input.tags)),
        Request::TagPolicy(input) => tags::added(tag_pairs(&input.tags)),
        Request::TagRole(input) => tags::added(tag_pairs(&input.tags)),
        Request::TagUser(input) => tags::added(tag_pairs(&input.tags)),
        Request::UntagInstanceProfile(input) => tags::removed(&input.tag_keys),
        Request::UntagOpenIDConnectProvider(input) => tags::removed(&input.tag_keys),
        Request::UntagPolicy(input) => tags::removed(&input.tag_keys),
        Request::UntagRole(input) => tags::removed(&input.tag_keys),
        Request::UntagUser(input) => tags::removed(&input.tag_keys),
        _ => Vec::new(),
    }
}
