//! Authentication and authorization.

use serde::{Deserialize, Serialize};

/// `auth/mode`. None if the cluster has no stored mode.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Mode {
    pub mode: Option<String>,
}

/// `auth/root-key`.
#[derive(Clone, Serialize, Deserialize)]
pub struct RootKey {
    pub account: String,
    pub access_key_id: String,
    pub secret_access_key: String,
    /// Present if the request had `replace`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revocation: Option<Revocation>,
}

/// `auth/revoke-root-keys`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Revocation {
    pub account: String,
    pub revoked_key_ids: Vec<String>,
    /// The root key in the responding node's configuration, which remains valid.
    pub configured_key_id: Option<String>,
}

/// `auth/issuer`: the identity provider.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Issuer {
    pub arn: String,
}

/// `sso/settings`: what `levada login` needs to start.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SsoSettings {
    pub issuer: String,
    pub client_id: String,
    pub scopes: Vec<String>,
}

/// The request of `sso/roles`.
#[derive(Serialize, Deserialize)]
pub struct SsoToken {
    pub id_token: String,
}

/// `sso/roles`: the roles that an ID token may assume.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SsoRoles {
    /// The person's name, as a role session's name.
    pub session_name: String,
    pub roles: Vec<SsoRole>,
}

/// A role, and its longest session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SsoRole {
    pub arn: String,
    pub session_secs: u32,
}

impl SsoRole {
    /// Its name, without the account and the path.
    pub fn name(&self) -> &str {
        self.arn.rsplit('/').next().unwrap_or_default()
    }
}

impl SsoRoles {
    /// The only role that has this name or ARN. Without either, the only role.
    pub fn select(&self, name_or_arn: Option<&str>) -> Option<&SsoRole> {
        let is_match = |role: &&SsoRole| {
            name_or_arn
                .is_none_or(|text| role.arn == text || role.name().eq_ignore_ascii_case(text))
        };
        let mut matches = self.roles.iter().filter(is_match);
        matches.next().filter(|_| matches.next().is_none())
    }
}

/// `iam/explain`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Explanation {
    #[serde(rename = "who")]
    pub principal: String,
    pub is_allowed: bool,
    #[serde(rename = "why")]
    pub denial: Option<String>,
    pub policies: Vec<PolicyResult>,
}

/// The result of evaluating one policy.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicyResult {
    pub policy: String,
    #[serde(rename = "says")]
    pub result: String,
}
