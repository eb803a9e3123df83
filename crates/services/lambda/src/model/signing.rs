//! The row of a code signing configuration.

use levada_broker::Document;
use levada_host::tags::Tags;
use serde::{Deserialize, Serialize};

use crate::shapes::SigningSettings;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SigningConfig {
    pub(crate) id: String,
    pub(crate) modified_ms: u64,
    pub(crate) settings: SigningSettings,
    pub(crate) tags: Tags,
}

impl Document for SigningConfig {
    const KIND: &'static str = "function-signing";
}
