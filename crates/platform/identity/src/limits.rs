//! Bounds of users, keys and policies. Source: "IAM and AWS STS quotas", where no other is named.

/// Access keys of a user.
pub(crate) const KEYS_PER_USER_MAX: usize = 2;
/// Groups of a user.
pub(crate) const GROUPS_PER_USER_MAX: usize = 10;
/// Managed policies of a user, a group or a role.
pub(crate) const ATTACHED_MAX: usize = 10;
/// Versions of a managed policy.
pub(crate) const VERSIONS_MAX: usize = 5;
/// Characters of a managed policy, without white space.
pub(crate) const MANAGED_POLICY_CHARS_MAX: usize = 6_144;
/// Characters of all inline policies of a user, without white space.
pub(crate) const USER_POLICIES_CHARS_MAX: usize = 2_048;
/// The same of a group.
pub(crate) const GROUP_POLICIES_CHARS_MAX: usize = 5_120;
/// The same of a role.
pub(crate) const ROLE_POLICIES_CHARS_MAX: usize = 10_240;
/// Characters of a role's trust policy.
pub(crate) const TRUST_POLICY_CHARS_MAX: usize = 2_048;
/// Deleted roles of an account that are retained for the routes that name them. It equals AWS's default quota of roles.
pub(crate) const DELETED_ROLES_MAX: usize = 1_000;
/// Elements of a page, if the caller names no number, and at most.
pub(crate) const PAGE_DEFAULT: usize = 100;
pub(crate) const PAGE_MAX: usize = 1_000;
/// Tries to make a change while others make theirs.
pub(crate) const CHANGE_ATTEMPTS_MAX: usize = 16;
/// Principals whose policies stay parsed. Beyond it the node begins anew.
pub(crate) const PRINCIPALS_KEPT_MAX: usize = 65_536;
/// The estimated memory of their parsed policies. Each session of a role has its own copy.
pub(crate) const PRINCIPALS_KEPT_BYTES_MAX: usize = 128 * 1024 * 1024;
/// Actions on resources that a principal is known to be allowed.
pub(crate) const ALLOWED_KEPT_MAX: usize = 1_024;
/// Signing keys that a principal keeps: regions and services that it calls on one day.
pub(crate) const SIGNING_KEYS_KEPT_MAX: usize = 16;
