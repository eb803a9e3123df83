//! The properties of `AWS::CloudFormation::Stack`.

use std::collections::BTreeMap;

use levada_host::stacks::{TagList, read_properties};
use serde::Deserialize;
use serde_json::Value;

/// The prefix of every attribute name of a nested stack.
pub(crate) const OUTPUT_PREFIX: &str = "Outputs.";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct StackProperties {
    #[serde(rename = "TemplateURL")]
    pub(crate) template_url: String,
    #[serde(default)]
    pub(crate) parameters: BTreeMap<String, String>,
    #[serde(rename = "NotificationARNs")]
    pub(crate) notification_arns: Option<Vec<String>>,
    #[serde(default)]
    pub(crate) tags: TagList,
    pub(crate) timeout_in_minutes: Option<u32>,
}

impl StackProperties {
    pub(crate) fn parse(properties: &Value) -> Result<Self, String> {
        let mut errors = Vec::new();
        read_properties(properties, &mut errors)
            .filter(|_| errors.is_empty())
            .ok_or_else(|| errors.join("; "))
    }
}
