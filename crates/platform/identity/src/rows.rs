//! The stored JSON rows of users, groups, roles, policies and keys. Every field that a later version adds has a
//! default.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// A type that is stored as a catalog value.
pub trait Row: Serialize + DeserializeOwned {
    /// The value's kind.
    const KIND: &'static str;
    /// Whether all accounts share one namespace for these rows.
    const IS_GLOBAL: bool = false;
}

/// The policies of a user, a group or a role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Grants {
    /// Inline policy documents by name.
    pub inline: BTreeMap<String, String>,
    /// ARNs of managed policies.
    pub attached: BTreeSet<String>,
    /// The ARN of the permissions boundary. Groups have none.
    pub boundary: Option<String>,
}

/// A user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct User {
    /// `AIDA...`
    pub id: String,
    /// The name in its original letter case.
    pub name: String,
    /// The IAM path, such as `/` or `/team/`.
    pub path: String,
    /// Milliseconds since the epoch.
    pub created_ms: u64,
    /// Tag values by key.
    pub tags: BTreeMap<String, String>,
    /// Names of its groups.
    pub groups: BTreeSet<String>,
    /// Ids of its access keys.
    pub keys: BTreeSet<String>,
    /// Its policies.
    pub grants: Grants,
}

/// A group of users.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Group {
    /// `AGPA...`
    pub id: String,
    /// The name in its original letter case.
    pub name: String,
    /// The IAM path, such as `/` or `/team/`.
    pub path: String,
    /// Milliseconds since the epoch.
    pub created_ms: u64,
    /// How many users it has.
    pub users: u64,
    /// Its policies.
    pub grants: Grants,
}

/// A role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Role {
    /// `AROA...`
    pub id: String,
    /// The name in its original letter case.
    pub name: String,
    /// The IAM path, such as `/` or `/team/`.
    pub path: String,
    /// Milliseconds since the epoch.
    pub created_ms: u64,
    /// Its description.
    pub description: Option<String>,
    /// The maximum session duration, in seconds.
    pub session_secs_max: u32,
    /// `MaxSigninSessionDuration`. It is stored, and has no effect.
    pub signin_secs_max: Option<u32>,
    /// The trust policy.
    pub trust: String,
    /// Tag values by key.
    pub tags: BTreeMap<String, String>,
    /// Its policies.
    pub grants: Grants,
    /// Names of the instance profiles that it is in.
    pub profiles: BTreeSet<String>,
    /// Whether it has had a policy with a `Deny`. A role can be deleted only after its policies, which must not lift that `Deny`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub had_deny: bool,
}

/// An instance profile, which on AWS passes a role to an EC2 instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InstanceProfile {
    /// `AIPA...`
    pub id: String,
    /// The name in its original letter case.
    pub name: String,
    /// The IAM path, such as `/` or `/team/`.
    pub path: String,
    /// Milliseconds since the epoch.
    pub created_ms: u64,
    /// The name of its role, if it has one.
    pub role: Option<String>,
    /// Tag values by key.
    pub tags: BTreeMap<String, String>,
}

/// The settings of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AccountSettings {
    /// The account alias.
    pub alias: Option<String>,
    /// The password policy.
    pub passwords: Option<PasswordPolicy>,
}

/// A password policy. Levada has no passwords, so it is stored only for tools that configure it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PasswordPolicy {
    /// The minimum length, in characters.
    pub length_min: u32,
    /// The IAM names of the flags that are set.
    pub flags: BTreeSet<String>,
    /// `MaxPasswordAge`, in days.
    pub days_max: Option<u32>,
    /// `PasswordReusePrevention`: the number of previous passwords that cannot be reused.
    pub not_again: Option<u32>,
}

/// An alias, which no other account can have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AccountAlias {
    pub(crate) account: String,
}

/// A managed policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Policy {
    /// `ANPA...`
    pub id: String,
    /// Its name.
    pub name: String,
    /// The IAM path, such as `/` or `/team/`.
    pub path: String,
    /// Milliseconds since the epoch.
    pub created_ms: u64,
    /// The time of the last change, in milliseconds since the epoch.
    pub updated_ms: u64,
    /// Its description.
    pub description: Option<String>,
    /// Tag values by key.
    pub tags: BTreeMap<String, String>,
    /// The number of the default version.
    pub default_version: u32,
    /// The highest version number so far.
    pub last_version: u32,
    /// Its versions by number.
    pub versions: BTreeMap<u32, PolicyVersion>,
    /// The number of users, groups and roles that it is attached to.
    pub attachments: u64,
    /// The number of users and roles that use it as their permissions boundary.
    pub boundaries: u64,
}

/// One version of a managed policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicyVersion {
    /// The document as it was written.
    pub document: String,
    /// Milliseconds since the epoch.
    pub created_ms: u64,
}

/// An access key.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AccessKey {
    /// Its account.
    pub account: String,
    /// Its user, or `None` for the account's root.
    pub user: Option<String>,
    /// The secret access key.
    pub secret: String,
    /// Whether the key is active.
    pub active: bool,
    /// Milliseconds since the epoch.
    pub created_ms: u64,
}

/// Omits the secret.
impl std::fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccessKey")
            .field("account", &self.account)
            .field("user", &self.user)
            .field("active", &self.active)
            .finish_non_exhaustive()
    }
}

/// An identity provider.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Provider {
    /// Its URL without `https://` and without a trailing slash.
    pub name: String,
    /// Whether the URL was registered with a trailing slash, which is then part of the ARN.
    pub has_trailing_slash: bool,
    /// The client IDs, of which a token's `azp` claim, or else its `aud` claim, must contain one.
    pub audiences: BTreeSet<String>,
    /// Certificate thumbprints. They are stored but unused: its certificate must be signed by a trusted CA.
    pub thumbprints: Vec<String>,
    /// Its signing keys, as a JWKS document. Empty if they come from discovery.
    pub keys: String,
    /// Milliseconds since the epoch.
    pub created_ms: u64,
    /// Tag values by key.
    pub tags: BTreeMap<String, String>,
}

macro_rules! rows {
    ($($row:ident $kind:literal,)*) => { $(impl Row for $row { const KIND: &'static str = $kind; })* };
}

rows! {
    User "iam/user",
    Group "iam/group",
    Role "iam/role",
    Policy "iam/policy",
    Provider "iam/provider",
    InstanceProfile "iam/instance-profile",
    AccountSettings "iam/account",
}

impl Row for AccountAlias {
    const KIND: &'static str = "iam/account-alias";
    const IS_GLOBAL: bool = true;
}

impl Row for AccessKey {
    const KIND: &'static str = "iam/key";
    const IS_GLOBAL: bool = true;
}
