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
}

/// `auth/issuer`: the identity provider.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Issuer {
    pub arn: String,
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
