//! What is kept of users, groups, roles, policies and keys, in JSON. Each field that a later version adds has a default.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// Something that is kept as a value of the catalog.
pub trait Row: Serialize + DeserializeOwned {
    /// The value's kind.
    const KIND: &'static str;
    /// Its names are the same in all accounts.
    const IS_GLOBAL: bool = false;
}

/// The policies that a user, a group or a role has of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Grants {
    /// Documents by name.
    pub inline: BTreeMap<String, String>,
    /// ARNs of managed policies.
    pub attached: BTreeSet<String>,
    /// The ARN of the policy that says what it may do at most. Groups have none.
    pub boundary: Option<String>,
}

/// A user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct User {
    /// `AIDA...`
    pub id: String,
    /// As it was written when it was made.
    pub name: String,
    /// `/`, or with names between slashes.
    pub path: String,
    /// Milliseconds since 1970.
    pub created_ms: u64,
    /// By key.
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
    /// As it was written when it was made.
    pub name: String,
    /// `/`, or with names between slashes.
    pub path: String,
    /// Milliseconds since 1970.
    pub created_ms: u64,
    /// How many users it has.
    pub users: u64,
    /// Its policies.
    pub grants: Grants,
}

/// A role: what somebody may become for a while.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Role {
    /// `AROA...`
    pub id: String,
    /// As it was written when it was made.
    pub name: String,
    /// `/`, or with names between slashes.
    pub path: String,
    /// Milliseconds since 1970.
    pub created_ms: u64,
    /// For people.
    pub description: Option<String>,
    /// For how long a session may last, in seconds.
    pub session_secs_max: u32,
    /// `MaxSigninSessionDuration`. It is stored, and has no effect.
    pub signin_secs_max: Option<u32>,
    /// The policy that says who may become it.
    pub trust: String,
    /// By key.
    pub tags: BTreeMap<String, String>,
    /// Its policies.
    pub grants: Grants,
    /// Names of the instance profiles that it is in.
    pub profiles: BTreeSet<String>,
    /// Whether it has had a policy with a `Deny`. A role can be deleted only after its policies, which must not lift that `Deny`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub had_deny: bool,
}

/// An instance profile: by it a machine has a role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InstanceProfile {
    /// `AIPA...`
    pub id: String,
    /// As it was written when it was made.
    pub name: String,
    /// `/`, or with names between slashes.
    pub path: String,
    /// Milliseconds since 1970.
    pub created_ms: u64,
    /// The name of its role, if it has one.
    pub role: Option<String>,
    /// By key.
    pub tags: BTreeMap<String, String>,
}

/// What is said of an account itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AccountSettings {
    /// Another name of it.
    pub alias: Option<String>,
    /// What passwords of its users must be.
    pub passwords: Option<PasswordPolicy>,
}

/// What passwords must be. There are none here: it is kept for tools that set it up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PasswordPolicy {
    /// In characters.
    pub length_min: u32,
    /// Names of flags that are set, as IAM has them.
    pub flags: BTreeSet<String>,
    /// For how many days one is good.
    pub days_max: Option<u32>,
    /// How many of the last ones are not taken again.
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
    /// `/`, or with names between slashes.
    pub path: String,
    /// Milliseconds since 1970.
    pub created_ms: u64,
    /// The same of its last change.
    pub updated_ms: u64,
    /// For people.
    pub description: Option<String>,
    /// By key.
    pub tags: BTreeMap<String, String>,
    /// The number of the version that counts.
    pub default_version: u32,
    /// The highest number that was given.
    pub last_version: u32,
    /// By number.
    pub versions: BTreeMap<u32, PolicyVersion>,
    /// Users, groups and roles that have it.
    pub attachments: u64,
    /// Users and roles whose boundary it is.
    pub boundaries: u64,
}

/// One version of a managed policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicyVersion {
    /// The document as it was written.
    pub document: String,
    /// Milliseconds since 1970.
    pub created_ms: u64,
}

/// An access key.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AccessKey {
    /// Its account.
    pub account: String,
    /// Its user; none is the account's root.
    pub user: Option<String>,
    /// What signs.
    pub secret: String,
    /// It is good at present.
    pub active: bool,
    /// Milliseconds since 1970.
    pub created_ms: u64,
}

/// The secret is never said.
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
    /// Whom its tokens must be for.
    pub audiences: BTreeSet<String>,
    /// Of its certificates, as they were given; nobody is asked over the network, so that nothing depends on them.
    pub thumbprints: Vec<String>,
    /// The keys that it signs with, as it publishes them.
    pub keys: String,
    /// Milliseconds since 1970.
    pub created_ms: u64,
    /// By key.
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
