//! Topic attributes: their names, validation and defaults.
//!
//! They are stored as a map of strings, and [`TopicAttributes`] combines that map with the parsed values. Defaults are
//! not stored. Values are returned exactly as set, except for the delivery policy, which AWS normalizes.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use levada_types::limits::{
    ARCHIVE_RETENTION_DAYS_MAX, TOPIC_DISPLAY_NAME_LEN_MAX, TOPIC_MESSAGE_BYTES_DEFAULT,
    TOPIC_MESSAGE_BYTES_MAX, TOPIC_MESSAGE_BYTES_MIN,
};
use levada_wire::protocol::tree::is_same_object;
use serde_json::Value;

use super::attribute_error::{AttributeError, flag, object};
use super::{
    SnsError, TopicArn, TopicDeliveryPolicy, TopicProperties, arn, default_policy, topic_policy,
};

levada_wire::names! {
    /// The name of a settable topic attribute.
    TopicAttributeName {
        ApplicationFailureFeedbackRoleArn, ApplicationSuccessFeedbackRoleArn, ApplicationSuccessFeedbackSampleRate,
        ArchivePolicy, ContentBasedDeduplication, DeliveryPolicy, DisplayName, FifoThroughputScope, FifoTopic,
        FirehoseFailureFeedbackRoleArn, FirehoseSuccessFeedbackRoleArn, FirehoseSuccessFeedbackSampleRate,
        HTTPFailureFeedbackRoleArn, HTTPSuccessFeedbackRoleArn, HTTPSuccessFeedbackSampleRate, KmsMasterKeyId,
        LambdaFailureFeedbackRoleArn, LambdaSuccessFeedbackRoleArn, LambdaSuccessFeedbackSampleRate,
        MaximumMessageSize, Policy, SQSFailureFeedbackRoleArn, SQSSuccessFeedbackRoleArn,
        SQSSuccessFeedbackSampleRate, SignatureVersion, TracingConfig,
    }
}

use TopicAttributeName as Name;

impl TopicAttributeName {
    /// Whether the attribute is the ARN of a role for delivery status logging.
    fn is_role(self) -> bool {
        self.as_str().ends_with("FeedbackRoleArn")
    }

    /// Whether the attribute is the percentage of successful deliveries to log.
    fn is_sample_rate(self) -> bool {
        self.as_str().ends_with("FeedbackSampleRate")
    }

    /// Whether the attribute is valid only for FIFO topics.
    const fn is_fifo_only(self) -> bool {
        matches!(
            self,
            Self::ArchivePolicy | Self::ContentBasedDeduplication | Self::FifoThroughputScope
        )
    }

    /// Whether an empty value removes the attribute.
    fn is_removable(self) -> bool {
        self.is_role()
            || matches!(
                self,
                Self::DeliveryPolicy | Self::KmsMasterKeyId | Self::ArchivePolicy
            )
    }
}

/// The scope within which deduplication IDs must be unique.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FifoThroughputScope {
    /// Deduplication IDs are unique within the topic.
    #[default]
    Topic,
    /// Deduplication IDs are unique within a message group.
    MessageGroup,
}

/// The number of subscriptions in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SubscriptionCounts {
    /// The number of confirmed subscriptions.
    pub confirmed: u64,
    /// The number of subscriptions that wait for confirmation.
    pub pending: u64,
    /// The number of deleted subscriptions.
    pub deleted: u64,
}

/// A topic's attributes, or a change to them, in raw and parsed form.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TopicAttributes {
    /// The names and values as they are returned to clients. In a change, an empty value removes the attribute.
    pub verbatim: BTreeMap<String, String>,
    /// How deliveries over HTTP are retried.
    pub delivery_policy: Option<TopicDeliveryPolicy>,
    /// The size limit of a message or a batch, 1,024 to 1,048,576 bytes.
    pub maximum_message_size_bytes: Option<u32>,
    /// The signature version of notifications: 1 or 2.
    pub signature_version: Option<u8>,
    /// Whether it is a FIFO topic.
    pub fifo_topic: Option<bool>,
    /// Whether a missing deduplication ID is derived from the message.
    pub content_based_deduplication: Option<bool>,
    /// The scope within which deduplication IDs must be unique.
    pub fifo_throughput_scope: Option<FifoThroughputScope>,
    /// The retention period of the archive, 1 to 365 days.
    pub archive_retention_days: Option<u32>,
}

impl TopicAttributes {
    /// Parses the attributes of a new topic, whose name has been validated.
    pub(super) fn for_create(
        attributes: &BTreeMap<String, String>,
        fifo: bool,
    ) -> Result<Self, AttributeError> {
        let mut read = Self::default();
        for (name, value) in attributes {
            let unknown = || AttributeError::Unknown(name.clone());
            let known = Name::from_name(name).ok_or_else(unknown)?;
            if known.is_fifo_only() && !fifo {
                return Err(unknown());
            }
            read.set(known, value)?;
        }
        // At creation, an empty value and `FifoTopic=false` count as unset.
        read.verbatim.retain(|_, value| !value.is_empty());
        if !fifo {
            read.verbatim.remove(Name::FifoTopic.as_str());
        }
        Ok(read)
    }

    /// Parses a change to one attribute, to be applied by [`Self::with`].
    pub(super) fn for_set(name: &str, value: &str, fifo: bool) -> Result<Self, AttributeError> {
        let unknown = || AttributeError::Unknown(name.to_owned());
        let known = Name::from_name(name).ok_or_else(unknown)?;
        if known == Name::FifoTopic || (known.is_fifo_only() && !fifo) {
            return Err(unknown());
        }
        let mut read = Self::default();
        read.set(known, value)?;
        Ok(read)
    }

    /// Parses the attributes that are stored in the catalog. Unparsable values count as unset.
    pub fn from_stored<'a>(attributes: impl IntoIterator<Item = (&'a String, &'a String)>) -> Self {
        let mut read = Self::default();
        for (name, value) in attributes {
            let known = Name::from_name(name);
            // The value was validated when it was set. One that only a newer version allows counts as unset.
            if known.is_none_or(|known| read.set(known, value).is_err()) {
                read.verbatim.insert(name.clone(), value.clone());
            }
        }
        read
    }

    /// Parses one attribute, and stores its text.
    fn set(&mut self, name: Name, value: &str) -> Result<(), AttributeError> {
        let wire_name = name.as_str();
        let mut normalized = value.to_owned();
        let none_of = |allowed: &str| AttributeError::not_one_of(wire_name, value, allowed);
        match name {
            _ if value.is_empty() && name.is_removable() => {}
            Name::DeliveryPolicy => {
                // An empty policy removes the existing one.
                self.delivery_policy = TopicDeliveryPolicy::parse(value)?;
                let policy = self.delivery_policy.as_ref();
                normalized = policy.map_or_else(String::new, TopicDeliveryPolicy::to_text);
            }
            Name::DisplayName => check_display_name(value)?,
            Name::Policy => normalized = topic_policy::read(value)?,
            Name::MaximumMessageSize => {
                let bounds = TOPIC_MESSAGE_BYTES_MIN..=TOPIC_MESSAGE_BYTES_MAX;
                self.maximum_message_size_bytes = Some(number(name, value, bounds)?);
            }
            Name::SignatureVersion => {
                self.signature_version = Some(match value {
                    "1" => 1,
                    "2" => 2,
                    _ => return Err(none_of("1 or 2")),
                });
            }
            Name::TracingConfig => {
                if !matches!(value, "PassThrough" | "Active") {
                    return Err(none_of("PassThrough or Active"));
                }
            }
            Name::FifoTopic | Name::ContentBasedDeduplication => {
                let flag = flag(wire_name, value)?;
                normalized = flag.to_string();
                if name == Name::FifoTopic {
                    self.fifo_topic = Some(flag);
                } else {
                    self.content_based_deduplication = Some(flag);
                }
            }
            Name::FifoThroughputScope => {
                self.fifo_throughput_scope = Some(match value {
                    "Topic" => FifoThroughputScope::Topic,
                    "MessageGroup" => FifoThroughputScope::MessageGroup,
                    _ => return Err(none_of("Topic or MessageGroup")),
                });
            }
            Name::ArchivePolicy => {
                self.archive_retention_days = archive_days(value)?;
                if self.archive_retention_days.is_none() {
                    // An empty policy disables the archive.
                    normalized = String::new();
                }
            }
            // AWS validates the key only when it is used.
            Name::KmsMasterKeyId => {}
            _ if name.is_sample_rate() => drop(number(name, value, 0..=100)?),
            _ => check_role(wire_name, value)?,
        }
        self.verbatim.insert(wire_name.to_owned(), normalized);
        Ok(())
    }

    /// Returns these attributes with `changes` applied.
    pub fn with(&self, changes: &Self) -> Self {
        let mut verbatim = self.verbatim.clone();
        for (name, value) in &changes.verbatim {
            verbatim.insert(name.clone(), value.clone());
        }
        let is_retained = |name: &str, value: &str| !value.is_empty() || name == "DisplayName";
        verbatim.retain(|name, value| is_retained(name, value));
        Self::from_stored(&verbatim)
    }

    /// Whether a repeated `CreateTopic` request differs from the existing attributes. Omitted attributes are ignored.
    pub fn differs_from(&self, existing: &Self) -> bool {
        let same = |name: &str, value: &str| match existing.verbatim.get(name) {
            Some(set) if set == value => true,
            Some(set) => match Name::from_name(name) {
                Some(Name::Policy) => is_same_object(set, value),
                Some(Name::ArchivePolicy) => {
                    self.archive_retention_days == existing.archive_retention_days
                }
                _ => false,
            },
            None if value.is_empty() => true,
            None => match Name::from_name(name) {
                Some(Name::ContentBasedDeduplication | Name::FifoTopic) => value == "false",
                Some(Name::FifoThroughputScope) => value == "Topic",
                Some(Name::MaximumMessageSize) => value.parse() == Ok(TOPIC_MESSAGE_BYTES_DEFAULT),
                Some(Name::SignatureVersion) => value == "1",
                Some(Name::TracingConfig) => value == "PassThrough",
                _ => false,
            },
        };
        !self.verbatim.iter().all(|(name, value)| same(name, value))
    }

    /// Returns the settings that message validation depends on.
    pub fn properties(&self) -> TopicProperties {
        TopicProperties {
            fifo: self.fifo_topic == Some(true),
            content_based_deduplication: self.content_based_deduplication == Some(true),
            maximum_message_size_bytes: self
                .maximum_message_size_bytes
                .unwrap_or(TOPIC_MESSAGE_BYTES_DEFAULT),
        }
    }

    /// The access policy, if one was set.
    pub fn policy(&self) -> Option<&str> {
        self.verbatim.get(Name::Policy.as_str()).map(String::as_str)
    }

    /// The signature version of notifications: 1 or 2.
    pub fn signature_version(&self) -> u8 {
        self.signature_version.unwrap_or(1)
    }

    /// Returns the attributes for `GetTopicAttributes`, sorted by name. `beginning_archive_time` is set if the topic
    /// has an archive.
    pub fn describe(
        &self,
        topic: &TopicArn,
        counts: &SubscriptionCounts,
        beginning_archive_time: Option<String>,
    ) -> BTreeMap<String, String> {
        let mut all = self.verbatim.clone();
        let mut default = |name: &str, value: String| {
            all.entry(name.to_owned()).or_insert(value);
        };
        default("DisplayName", String::new());
        default("Policy", default_policy(topic));
        if self.fifo_topic == Some(true) {
            default("ContentBasedDeduplication", "false".to_owned());
        }
        let delivery = self.delivery_policy.clone().unwrap_or_default();
        default("EffectiveDeliveryPolicy", delivery.to_effective_text());
        default("Owner", topic.account.to_string());
        default("TopicArn", topic.to_string());
        default("SubscriptionsConfirmed", counts.confirmed.to_string());
        default("SubscriptionsPending", counts.pending.to_string());
        default("SubscriptionsDeleted", counts.deleted.to_string());
        if let Some(time) = beginning_archive_time {
            default("BeginningArchiveTime", time);
        }
        all
    }
}

/// Checks for at most 100 characters and no control characters. Not verified against AWS.
fn check_display_name(value: &str) -> Result<(), AttributeError> {
    let fits = value.chars().count() <= TOPIC_DISPLAY_NAME_LEN_MAX;
    if fits && !value.chars().any(char::is_control) {
        Ok(())
    } else {
        Err(AttributeError::Invalid("DisplayName".into()))
    }
}

/// Parses a number that consists only of digits.
fn number(name: Name, value: &str, bounds: RangeInclusive<u32>) -> Result<u32, AttributeError> {
    let digits = !value.is_empty() && value.bytes().all(|b| b.is_ascii_digit());
    let number = value.parse().ok().filter(|n| digits && bounds.contains(n));
    number.ok_or_else(|| {
        let allowed = format!("an integer from {} to {}", bounds.start(), bounds.end());
        AttributeError::not_one_of(name.as_str(), value, &allowed)
    })
}

/// Checks for a role ARN. Not verified against AWS.
pub(super) fn check_role(name: &str, value: &str) -> Result<(), AttributeError> {
    if arn::is_arn_of(value, "iam", "role/") {
        Ok(())
    } else {
        Err(AttributeError::not_one_of(
            name,
            value,
            "the ARN of an IAM role",
        ))
    }
}

/// Parses `{"MessageRetentionPeriod": 1 to 365}`. `{}` disables the archive. The error messages are not verified
/// against AWS.
fn archive_days(value: &str) -> Result<Option<u32>, AttributeError> {
    const NAME: &str = "ArchivePolicy";
    const MEMBER: &str = "MessageRetentionPeriod";
    let map = object(NAME, value)?;
    if let Some(other) = map.keys().find(|key| *key != MEMBER) {
        let reason = format!("invalid JSON. Attribute {other} is unknown.");
        return Err(AttributeError::new(NAME, reason));
    }
    let Some(value) = map.get(MEMBER) else {
        return Ok(None);
    };
    let number = match value {
        Value::Number(n) => n.as_u64(),
        Value::String(s) => s.parse().ok(),
        _ => None,
    };
    number
        .and_then(|n| u32::try_from(n).ok())
        .filter(|n| (1..=ARCHIVE_RETENTION_DAYS_MAX).contains(n))
        .map(Some)
        .ok_or_else(|| {
            let reason =
                format!("{MEMBER} must be an integer from 1 to {ARCHIVE_RETENTION_DAYS_MAX}.");
            AttributeError::new(NAME, reason)
        })
}

/// Converts to the error of an action that sets several attributes.
pub(super) fn into_multi_attribute_error<T>(
    result: Result<T, AttributeError>,
) -> Result<T, SnsError> {
    result.map_err(AttributeError::into_multi_attribute_error)
}
