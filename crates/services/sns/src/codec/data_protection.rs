//! `GetDataProtectionPolicy` and `PutDataProtectionPolicy`.

use levada_types::limits::DATA_PROTECTION_POLICY_LEN_MAX;
use levada_wire::protocol::xml::XmlWriter;

use super::SnsError;
use super::shape::{Members, ResponseShape, Shape};

topic_request! {
    /// Requests a topic's data protection policy.
    GetDataProtectionPolicyRequest, resource_arn, "ResourceArn"
}

/// A topic's data protection policy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GetDataProtectionPolicyResponse {
    /// The policy as JSON, if the topic has one.
    pub data_protection_policy: Option<String>,
}

impl ResponseShape for GetDataProtectionPolicyResponse {
    fn size_hint(&self) -> usize {
        64 + self.data_protection_policy.as_ref().map_or(0, String::len)
    }

    fn write_xml(&self, xml: &mut XmlWriter<'_>) {
        xml.optional_element(
            "DataProtectionPolicy",
            self.data_protection_policy.as_deref(),
        );
    }
}

/// Sets a topic's data protection policy.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PutDataProtectionPolicyRequest {
    /// The topic.
    pub resource_arn: String,
    /// The policy as JSON. An empty string removes it.
    pub data_protection_policy: String,
}

about_topic!(PutDataProtectionPolicyRequest, resource_arn, "ResourceArn");

impl Shape for PutDataProtectionPolicyRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            resource_arn: members.required("ResourceArn"),
            data_protection_policy: members.required("DataProtectionPolicy"),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        self.topic()?;
        check_policy(&self.data_protection_policy)
    }
}

/// Checks that the policy is empty, or a JSON object within the length limit. The messages are not verified against
/// AWS.
pub(super) fn check_policy(policy: &str) -> Result<(), SnsError> {
    const PARAMETER: &str = "DataProtectionPolicy";
    if policy.is_empty() {
        return Ok(());
    }
    if policy.chars().count() > DATA_PROTECTION_POLICY_LEN_MAX {
        let reason = format!(
            "Length of the policy must be less than or equal to {DATA_PROTECTION_POLICY_LEN_MAX}"
        );
        return Err(SnsError::invalid_because(PARAMETER, reason));
    }
    match serde_json::from_str(policy) {
        Ok(serde_json::Value::Object(_)) => Ok(()),
        _ => Err(SnsError::invalid_because(
            PARAMETER,
            "The policy is not a valid JSON document",
        )),
    }
}
