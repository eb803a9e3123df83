//! The rows of layers.

use levada_broker::Document;
use serde::{Deserialize, Serialize};

use crate::model::policy::Policy;
use crate::shapes::LayerSettings;

/// A layer's last version number. The row outlives the versions, so that their numbers are never reused.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LayerCounter {
    #[serde(rename = "versions")]
    pub(crate) last_version: u64,
}

impl Document for LayerCounter {
    const KIND: &'static str = "function-layer";
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LayerVersion {
    pub(crate) name: String,
    pub(crate) number: u64,
    pub(crate) created_ms: u64,
    pub(crate) settings: LayerSettings,
    /// The package's SHA-256, in base64.
    pub(crate) code_sha256: String,
    pub(crate) code_bytes: u64,
    pub(crate) policy: Policy,
    /// The `RevisionId`, which changes with the policy.
    pub(crate) revision: String,
}

impl Document for LayerVersion {
    const KIND: &'static str = "function-layer-version";
}
