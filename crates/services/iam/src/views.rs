//! Converts stored rows to response structures.

use std::collections::BTreeMap;

use levada_identity::{self as rows, Page, Paging, PolicyRef};
use levada_types::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::call::Call;
use crate::shapes;

/// The characters to percent-encode: all but RFC 3986's unreserved ones.
const ESCAPED_CHARS: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// The kind of action that returns an entity. AWS includes different members in each.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum View {
    Create,
    List,
    Get,
}

/// IAM reports whole seconds.
pub(crate) fn date(at_ms: u64) -> Timestamp {
    Timestamp::from_millis(at_ms / 1_000 * 1_000)
}

/// IAM returns policy documents URL-encoded.
pub(crate) fn document(document: &str) -> String {
    utf8_percent_encode(document, ESCAPED_CHARS).to_string()
}

pub(crate) fn tags(tags: BTreeMap<String, String>) -> Vec<shapes::Tag> {
    let tag = |(key, value)| shapes::Tag { key, value };
    tags.into_iter().map(tag).collect()
}

pub(crate) fn tag_page(all: BTreeMap<String, String>, paging: Paging<'_>) -> Page<shapes::Tag> {
    Page::from_sorted(tags(all), paging, |tag| tag.key.clone())
}

/// Lists omit tags, and other responses omit an empty set.
pub(crate) fn optional_tags(all: BTreeMap<String, String>, view: View) -> Option<Vec<shapes::Tag>> {
    (view != View::List && !all.is_empty()).then(|| tags(all))
}

fn boundary(
    call: &Call,
    grants: rows::Grants,
    view: View,
) -> Option<shapes::AttachedPermissionsBoundary> {
    let policy = PolicyRef(grants.boundary.filter(|_| view != View::List)?);
    Some(shapes::AttachedPermissionsBoundary {
        permissions_boundary_type: Some(shapes::PermissionsBoundaryAttachmentType::Policy),
        permissions_boundary_arn: Some(policy.arn(call.partition())),
    })
}

pub(crate) fn user(call: &Call, user: rows::User, view: View) -> shapes::User {
    shapes::User {
        arn: call.arn("user", &user.path, &user.name),
        path: Some(user.path),
        user_name: Some(user.name),
        user_id: user.id,
        create_date: date(user.created_ms),
        permissions_boundary: boundary(call, user.grants, view),
        tags: optional_tags(user.tags, view),
    }
}

pub(crate) fn group(call: &Call, group: rows::Group) -> shapes::Group {
    shapes::Group {
        arn: call.arn("group", &group.path, &group.name),
        path: group.path,
        group_name: group.name,
        group_id: group.id,
        create_date: date(group.created_ms),
    }
}

pub(crate) fn role(call: &Call, role: rows::Role, view: View) -> shapes::Role {
    shapes::Role {
        arn: call.arn("role", &role.path, &role.name),
        path: role.path,
        role_name: role.name,
        role_id: role.id,
        create_date: date(role.created_ms),
        assume_role_policy_document: Some(document(&role.trust)),
        description: role.description,
        max_session_duration: (view != View::Create).then_some(role.session_secs_max),
        max_signin_session_duration: role.signin_secs_max,
        permissions_boundary: boundary(call, role.grants, view),
        tags: optional_tags(role.tags, view),
        role_last_used: (view == View::Get).then(shapes::RoleLastUsed::default),
    }
}

pub(crate) fn instance_profile(
    call: &Call,
    profile: rows::InstanceProfile,
) -> shapes::InstanceProfile {
    let row = profile.role.and_then(|name| call.tx.role(&name).ok());
    shapes::InstanceProfile {
        arn: call.arn("instance-profile", &profile.path, &profile.name),
        path: profile.path,
        instance_profile_name: profile.name,
        instance_profile_id: profile.id,
        create_date: date(profile.created_ms),
        roles: Vec::from_iter(row.map(|row| role(call, row, View::Create))),
        tags: optional_tags(profile.tags, View::Get),
    }
}

pub(crate) fn policy(
    call: &Call,
    reference: &PolicyRef,
    policy: rows::Policy,
    view: View,
) -> shapes::Policy {
    shapes::Policy {
        policy_name: Some(policy.name),
        policy_id: Some(policy.id),
        arn: Some(reference.arn(call.partition())),
        path: Some(policy.path),
        default_version_id: Some(format!("v{}", policy.default_version)),
        attachment_count: policy.attachments.try_into().ok(),
        permissions_boundary_usage_count: policy.boundaries.try_into().ok(),
        is_attachable: Some(true),
        description: policy.description.filter(|_| view == View::Get),
        create_date: Some(date(policy.created_ms)),
        update_date: Some(date(policy.updated_ms)),
        tags: match view {
            View::Get => Some(tags(policy.tags)),
            _ => optional_tags(policy.tags, view),
        },
    }
}

pub(crate) fn policy_version(
    (number, version, is_default): (u32, rows::PolicyVersion, bool),
    view: View,
) -> shapes::PolicyVersion {
    shapes::PolicyVersion {
        document: (view == View::Get).then(|| document(&version.document)),
        version_id: Some(format!("v{number}")),
        is_default_version: Some(is_default),
        create_date: Some(date(version.created_ms)),
    }
}

/// Builds a list response from a [`Page`]: `paged!(ListUsersResponse.users, page)`.
macro_rules! paged {
    ($response:ident.$list:ident, $page:expr) => {{
        let page = $page;
        $crate::shapes::$response {
            $list: page.items.into(),
            is_truncated: Some(page.marker.is_some()),
            marker: page.marker,
        }
    }};
}
pub(crate) use paged;
