//! Validates the requests that create a topic, or change its attributes, permissions or data protection policy.

use std::collections::BTreeMap;

use levada_types::AccountId;
use levada_types::limits::{DATA_PROTECTION_POLICY_LEN_MAX, TOPIC_LABEL_LEN_MAX};
use levada_wire::names::parse_bool;

use super::attribute_error::AttributeError;
use super::tags::check_tags;
use super::topic_attributes::into_multi_attribute_error;
use super::{
    AddPermissionInput, CreateTopicInput, NO_ATTRIBUTES, SetTopicAttributesInput, SnsError,
    TopicAttributes, TopicName, topic_policy,
};

impl CreateTopicInput {
    /// The raw attributes, which [`Self::topic_attributes`] parses.
    pub fn attributes(&self) -> &BTreeMap<String, String> {
        self.attributes.as_ref().unwrap_or(&NO_ATTRIBUTES)
    }

    /// Parses the name, which must end in `.fifo` if and only if the attributes specify a FIFO topic.
    pub fn topic_name(&self) -> Result<TopicName, SnsError> {
        let is_declared = self.attributes().get("FifoTopic").map(|v| parse_bool(v));
        let name: TopicName = self.name.parse()?;
        if name.is_fifo() == (is_declared == Some(Some(true))) {
            Ok(name)
        } else {
            Err(SnsError::invalid_parameter("Topic Name"))
        }
    }

    /// Whether the existing topic differs from the request. Omitted attributes are ignored, and the requested
    /// attributes are not validated.
    pub fn differs_from(&self, existing: &TopicAttributes) -> bool {
        TopicAttributes::from_stored(self.attributes()).differs_from(existing)
    }

    /// Parses the attributes and validates them against the topic name. AWS checks for an existing topic first.
    pub fn topic_attributes(&self) -> Result<TopicAttributes, SnsError> {
        let fifo = self.name.ends_with(".fifo");
        into_multi_attribute_error(TopicAttributes::for_create(self.attributes(), fifo))
    }

    pub(super) fn check(&self) -> Result<(), SnsError> {
        self.topic_name()?;
        check_tags(self.tags.as_deref().unwrap_or_default())?;
        self.data_protection_policy
            .as_deref()
            .map_or(Ok(()), check_data_protection_policy)
    }
}

impl SetTopicAttributesInput {
    /// Parses the change and validates it against the topic name.
    pub fn changes(&self) -> Result<TopicAttributes, SnsError> {
        let value = self.attribute_value.as_deref().unwrap_or("");
        let fifo = self.topic()?.name.is_fifo();
        TopicAttributes::for_set(&self.attribute_name, value, fifo)
            .map_err(AttributeError::into_single_attribute_error)
    }
}

impl AddPermissionInput {
    pub(super) fn check(&self) -> Result<(), SnsError> {
        self.topic()?;
        check_label(&self.label)?;
        // The errors for empty lists are not verified against AWS.
        if self.aws_account_id.is_empty() {
            return Err(SnsError::invalid_parameter("AWSAccountId"));
        }
        if self.action_name.is_empty() {
            return Err(SnsError::invalid_parameter("ActionName"));
        }
        for action in &self.action_name {
            topic_policy::check_grantable(action)?;
        }
        let is_account = |id: &String| id.parse::<AccountId>().is_ok();
        if !self.aws_account_id.iter().all(is_account) {
            return Err(SnsError::invalid_parameter(
                topic_policy::PRINCIPAL_NOT_FOUND_ERROR,
            ));
        }
        Ok(())
    }
}

/// Checks for 1 to 80 letters, digits, dashes and underscores. Not verified against AWS.
pub(super) fn check_label(label: &str) -> Result<(), SnsError> {
    let ok = (1..=TOPIC_LABEL_LEN_MAX).contains(&label.len())
        && label
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_');
    if ok {
        Ok(())
    } else {
        Err(SnsError::invalid_parameter("Label"))
    }
}

/// Checks that the policy is empty, or a JSON object within the length limit. The messages are not verified against
/// AWS.
pub(super) fn check_data_protection_policy(policy: &str) -> Result<(), SnsError> {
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
