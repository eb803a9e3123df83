//! Limits of users, keys and policies. Unless stated otherwise, the source is "IAM and AWS STS quotas".

/// Access keys of a user.
pub(crate) const KEYS_PER_USER_MAX: usize = 2;
/// Access keys of a root, if an operator creates them. It is Levada's own limit.
pub(crate) const OPERATOR_ROOT_KEYS_MAX: usize = 10;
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
/// Characters of all inline policies of a group.
pub(crate) const GROUP_POLICIES_CHARS_MAX: usize = 5_120;
/// Characters of all inline policies of a role.
pub(crate) const ROLE_POLICIES_CHARS_MAX: usize = 10_240;
/// Characters of a role's trust policy.
pub(crate) const TRUST_POLICY_CHARS_MAX: usize = 2_048;
/// Deleted roles of an account that are retained for the routes that name them. It equals AWS's default quota of roles.
pub(crate) const DELETED_ROLES_MAX: usize = 1_000;
/// The default and the maximum page size.
pub(crate) const PAGE_DEFAULT: usize = 100;
pub(crate) const PAGE_MAX: usize = 1_000;
/// Attempts of a change that conflicts with concurrent changes.
pub(crate) const CHANGE_ATTEMPTS_MAX: usize = 16;
/// The maximum number of cached principals. When it is reached, the cache is cleared.
pub(crate) const CACHED_PRINCIPALS_MAX: usize = 65_536;
/// Allowed pairs of action and resource that are cached for a principal.
pub(crate) const CACHED_ALLOWS_MAX: usize = 1_024;
/// Signing keys that are cached for a principal: one for each region and service that it calls on a day.
pub(crate) const CACHED_SIGNING_KEYS_MAX: usize = 16;
