//! Queue attributes: their names, validation and defaults.
//!
//! They are stored as a map of strings, exactly as set, and [`QueueAttributes`] combines that map with the parsed
//! values. Defaults are not stored.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use levada_types::limits::{
    DELAY_SECS_MAX, MAXIMUM_MESSAGE_SIZE_BYTES_MIN, MESSAGE_BYTES_MAX,
    MESSAGE_RETENTION_SECS_DEFAULT, MESSAGE_RETENTION_SECS_MAX, MESSAGE_RETENTION_SECS_MIN,
    VISIBILITY_TIMEOUT_SECS_DEFAULT, VISIBILITY_TIMEOUT_SECS_MAX, WAIT_TIME_SECS_MAX,
};
use levada_types::{QueueArn, Timestamp};
use levada_wire::names::parse_bool;
use levada_wire::protocol::tree::is_same_object;
use levada_wire::statements::Statements;
use serde_json::Value;

use super::redrive::{RedriveAllowPolicy, RedrivePolicy};
use super::{SqsError, SqsErrorKind};

levada_wire::names! {
    /// The name of a readable queue attribute, excluding `All`.
    QueueAttributeName {
        QueueArn, ApproximateNumberOfMessages, ApproximateNumberOfMessagesNotVisible,
        ApproximateNumberOfMessagesDelayed, CreatedTimestamp, LastModifiedTimestamp, VisibilityTimeout,
        MaximumMessageSize, MessageRetentionPeriod, DelaySeconds, ReceiveMessageWaitTimeSeconds, Policy,
        RedrivePolicy, RedriveAllowPolicy, KmsMasterKeyId, KmsDataKeyReusePeriodSeconds, SqsManagedSseEnabled,
        FifoQueue, ContentBasedDeduplication, DeduplicationScope, FifoThroughputLimit,
    }
}

use QueueAttributeName as Name;

/// Maximum size of a queue policy.
const POLICY_BYTES_MAX: usize = 8_192;
/// Maximum number of statements in a queue policy.
pub(super) const POLICY_STATEMENTS_MAX: usize = 20;
/// Maximum number of actions in one policy statement.
pub(super) const POLICY_ACTIONS_MAX: usize = 7;

/// How long a data key may be reused before KMS is called again, in seconds.
const KMS_REUSE_SECS: RangeInclusive<u32> = 60..=86_400;
const KMS_REUSE_SECS_DEFAULT: u32 = 300;
/// `MESSAGE_BYTES_MAX` as the attribute's type.
const MAXIMUM_MESSAGE_SIZE_BYTES_MAX: u32 = MESSAGE_BYTES_MAX as u32;

/// The scope within which deduplication IDs must be unique.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeduplicationScope {
    /// Deduplication IDs are unique within the queue.
    #[default]
    Queue,
    /// Deduplication IDs are unique within a message group.
    MessageGroup,
}

/// The scope of a FIFO queue's throughput quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FifoThroughputLimit {
    /// The quota applies to the whole queue.
    #[default]
    PerQueue,
    /// The quota applies to each message group.
    PerMessageGroupId,
}

/// The queue settings that message validation depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueProperties {
    /// Whether it is a FIFO queue.
    pub fifo: bool,
    /// Whether a missing deduplication ID is derived from the body.
    pub content_based_deduplication: bool,
    /// The size limit of a message, including its attributes.
    pub maximum_message_size_bytes: u32,
}

/// The message counts for `GetQueueAttributes`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueCounts {
    /// The number of messages that are ready to be received.
    pub visible: u64,
    /// The number of messages in flight.
    pub not_visible: u64,
    /// The number of delayed messages, which are not visible yet.
    pub delayed: u64,
}

/// A queue's attributes, or a change to them, in raw and parsed form.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct QueueAttributes {
    /// Names and values as they were set. In a change an empty value removes the attribute.
    pub verbatim: BTreeMap<String, String>,
    /// Seconds until a sent message is visible, 0 to 900.
    pub delay_secs: Option<u32>,
    /// The message size limit, 1,024 to 1,048,576 bytes.
    pub maximum_message_size_bytes: Option<u32>,
    /// The retention period, 60 to 1,209,600 seconds.
    pub message_retention_secs: Option<u32>,
    /// The default long-poll time, 0 to 20 seconds.
    pub receive_message_wait_time_secs: Option<u32>,
    /// The default visibility timeout, 0 to 43,200 seconds.
    pub visibility_timeout_secs: Option<u32>,
    /// The queue's policy, as set.
    pub policy: Option<String>,
    /// The dead-letter queue configuration.
    pub redrive_policy: Option<RedrivePolicy>,
    /// Which queues may use this one as their dead-letter queue.
    pub redrive_allow_policy: Option<RedriveAllowPolicy>,
    /// The KMS key for encryption.
    pub kms_master_key_id: Option<String>,
    /// How long a KMS data key may be reused, 60 to 86,400 seconds.
    pub kms_data_key_reuse_period_secs: Option<u32>,
    /// Whether SQS-managed encryption (SSE-SQS) is enabled.
    pub sqs_managed_sse_enabled: Option<bool>,
    /// Whether it is a FIFO queue.
    pub fifo_queue: Option<bool>,
    /// Whether a missing deduplication ID is derived from the body.
    pub content_based_deduplication: Option<bool>,
    /// The scope within which deduplication IDs must be unique.
    pub deduplication_scope: Option<DeduplicationScope>,
    /// The scope of the throughput quota.
    pub fifo_throughput_limit: Option<FifoThroughputLimit>,
}

impl QueueAttributes {
    /// Parses the attributes of a new queue, given whether its name ends in `.fifo`.
    pub fn for_create(
        attributes: &BTreeMap<String, String>,
        fifo_name: bool,
    ) -> Result<Self, SqsError> {
        if fifo_name && !attributes.contains_key("FifoQueue") {
            return Err(invalid_name(false));
        }
        if !fifo_name && requests_fifo(attributes) {
            return Err(invalid_name(true));
        }
        let mut read = Self::read(attributes, fifo_name, true)?;
        read.check_consistency()?;
        // At creation, an empty value counts as unset.
        read.verbatim.retain(|_, value| !value.is_empty());
        read.turn_off_other_encryption();
        Ok(read)
    }

    /// Parses attribute changes, to be applied by [`Self::with`] and checked by [`Self::check_consistency`]. Enabling one
    /// kind of encryption disables the other.
    pub fn for_set(attributes: &BTreeMap<String, String>, fifo: bool) -> Result<Self, SqsError> {
        let mut read = Self::read(attributes, fifo, false)?;
        read.check_encryption()?;
        read.turn_off_other_encryption();
        if read.sqs_managed_sse_enabled == Some(true) {
            for name in [Name::KmsMasterKeyId, Name::KmsDataKeyReusePeriodSeconds] {
                read.verbatim.entry(name.as_str().to_owned()).or_default();
            }
        }
        Ok(read)
    }

    /// Setting a KMS key disables SSE-SQS. As recorded from AWS, removing the key later does not enable it again.
    fn turn_off_other_encryption(&mut self) {
        if self.kms_master_key_id.is_some() {
            let name = Name::SqsManagedSseEnabled.as_str().to_owned();
            self.verbatim.insert(name, "false".to_owned());
            self.sqs_managed_sse_enabled = Some(false);
        }
    }

    /// Parses the attributes that are stored in the catalog. Unparsable values count as unset.
    pub fn from_stored<'a>(attributes: impl IntoIterator<Item = (&'a String, &'a String)>) -> Self {
        let mut read = Self::default();
        for (name, value) in attributes {
            let value = match Name::from_name(name) {
                Some(known) => {
                    // The value was validated when it was set. One that only a newer version allows counts as unset.
                    let _ = read.set(known, value);
                    normalize_value(known, value)
                }
                None => value.clone(),
            };
            read.verbatim.insert(name.clone(), value);
        }
        read
    }

    fn read(
        attributes: &BTreeMap<String, String>,
        fifo: bool,
        creating: bool,
    ) -> Result<Self, SqsError> {
        let mut read = Self::default();
        for (name, value) in attributes {
            let unknown = || SqsError::unknown_attribute(name);
            let known = Name::from_name(name).ok_or_else(unknown)?;
            check_settable(known, fifo)?;
            if known == Name::FifoQueue && parse_bool(value) != Some(true) {
                if creating {
                    return Err(unknown());
                }
                let reason = "Modifying queue type is not supported.";
                return Err(SqsError::invalid_attribute_value_because(name, reason));
            }
            read.set(known, value)?;
            read.verbatim
                .insert(name.clone(), normalize_value(known, value));
        }
        Ok(read)
    }

    /// Parses one attribute. An empty value leaves a removable attribute unset.
    fn set(&mut self, name: Name, value: &str) -> Result<(), SqsError> {
        let number = |bounds: RangeInclusive<u32>| number(name, value, bounds).map(Some);
        let flag = || flag(name, value).map(Some);
        let text = || (!value.is_empty()).then(|| value.to_owned());
        match name {
            Name::DelaySeconds => self.delay_secs = number(0..=DELAY_SECS_MAX)?,
            Name::MaximumMessageSize => {
                let bounds = MAXIMUM_MESSAGE_SIZE_BYTES_MIN..=MAXIMUM_MESSAGE_SIZE_BYTES_MAX;
                self.maximum_message_size_bytes = number(bounds)?;
            }
            Name::MessageRetentionPeriod => {
                self.message_retention_secs =
                    number(MESSAGE_RETENTION_SECS_MIN..=MESSAGE_RETENTION_SECS_MAX)?;
            }
            Name::ReceiveMessageWaitTimeSeconds => {
                self.receive_message_wait_time_secs = number(0..=WAIT_TIME_SECS_MAX)?;
            }
            Name::VisibilityTimeout => {
                self.visibility_timeout_secs = number(0..=VISIBILITY_TIMEOUT_SECS_MAX)?
            }
            Name::Policy => {
                self.policy = text();
                if let Some(policy) = &self.policy {
                    check_policy(policy)?;
                }
            }
            Name::RedrivePolicy => {
                self.redrive_policy = text().map(|t| RedrivePolicy::parse(&t)).transpose()?
            }
            Name::RedriveAllowPolicy => {
                self.redrive_allow_policy =
                    text().map(|t| RedriveAllowPolicy::parse(&t)).transpose()?;
            }
            Name::KmsMasterKeyId => self.kms_master_key_id = text(),
            Name::KmsDataKeyReusePeriodSeconds => {
                self.kms_data_key_reuse_period_secs = number(KMS_REUSE_SECS)?
            }
            Name::SqsManagedSseEnabled => self.sqs_managed_sse_enabled = flag()?,
            Name::FifoQueue => self.fifo_queue = flag()?,
            Name::ContentBasedDeduplication => self.content_based_deduplication = flag()?,
            Name::DeduplicationScope => {
                self.deduplication_scope = Some(match value {
                    "queue" => DeduplicationScope::Queue,
                    "messageGroup" => DeduplicationScope::MessageGroup,
                    _ => return Err(SqsError::invalid_attribute_value(name.as_str())),
                });
            }
            Name::FifoThroughputLimit => {
                self.fifo_throughput_limit = Some(match value {
                    "perQueue" => FifoThroughputLimit::PerQueue,
                    "perMessageGroupId" => FifoThroughputLimit::PerMessageGroupId,
                    _ => return Err(SqsError::invalid_attribute_value(name.as_str())),
                });
            }
            Name::QueueArn
            | Name::ApproximateNumberOfMessages
            | Name::ApproximateNumberOfMessagesNotVisible
            | Name::ApproximateNumberOfMessagesDelayed
            | Name::CreatedTimestamp
            | Name::LastModifiedTimestamp => {}
        }
        Ok(())
    }

    /// Checks the constraints between attributes. Call it on a queue's complete set.
    pub fn check_consistency(&self) -> Result<(), SqsError> {
        self.check_encryption()?;
        let per_group = self.fifo_throughput_limit == Some(FifoThroughputLimit::PerMessageGroupId);
        if per_group && self.deduplication_scope != Some(DeduplicationScope::MessageGroup) {
            let message = "The perMessageGroupId value is allowed only when the value for DeduplicationScope is messageGroup";
            return Err(SqsError::new(SqsErrorKind::InvalidAttributeValue, message));
        }
        Ok(())
    }

    fn check_encryption(&self) -> Result<(), SqsError> {
        if self.kms_master_key_id.is_some() && self.sqs_managed_sse_enabled == Some(true) {
            let message = "You can use one type of server-side encryption (SSE) at one time. You can either enable KMS SSE or SQS SSE.";
            return Err(SqsError::new(SqsErrorKind::InvalidAttributeName, message));
        }
        Ok(())
    }

    /// Returns these attributes with `changes` applied.
    pub fn with(&self, changes: &Self) -> Self {
        let mut verbatim = self.verbatim.clone();
        verbatim.extend(
            changes
                .verbatim
                .iter()
                .map(|(name, value)| (name.clone(), value.clone())),
        );
        verbatim.retain(|_, value| !value.is_empty());
        Self::from_stored(&verbatim)
    }

    /// Returns the first attribute of a repeated `CreateQueue` request that differs from the existing queue. Omitted
    /// attributes are ignored.
    pub fn difference_from(&self, existing: &Self) -> Option<&str> {
        self.verbatim.iter().find_map(|(name, value)| {
            let known = Name::from_name(name)?;
            let same = existing.effective(known).is_some_and(|have| have == *value);
            let same_meaning = match known {
                Name::RedrivePolicy => self.redrive_policy == existing.redrive_policy,
                Name::RedriveAllowPolicy => {
                    self.redrive_allow_policy == existing.redrive_allow_policy
                }
                Name::Policy => {
                    (existing.policy.as_ref()).is_some_and(|have| is_same_object(have, value))
                }
                _ => false,
            };
            (!same && !same_meaning).then_some(name.as_str())
        })
    }

    /// Returns the settings that message validation depends on.
    pub fn properties(&self) -> QueueProperties {
        QueueProperties {
            fifo: self.fifo_queue == Some(true),
            content_based_deduplication: self.content_based_deduplication == Some(true),
            maximum_message_size_bytes: self
                .maximum_message_size_bytes
                .unwrap_or(MAXIMUM_MESSAGE_SIZE_BYTES_MAX),
        }
    }

    /// Seconds until a sent message is visible.
    pub fn delay_secs(&self) -> u32 {
        self.delay_secs.unwrap_or(0)
    }

    /// The message retention period, in seconds.
    pub fn message_retention_secs(&self) -> u32 {
        self.message_retention_secs
            .unwrap_or(MESSAGE_RETENTION_SECS_DEFAULT)
    }

    /// The default wait time of a receive, in seconds.
    pub fn receive_message_wait_time_secs(&self) -> u32 {
        self.receive_message_wait_time_secs.unwrap_or(0)
    }

    /// The default visibility timeout, in seconds.
    pub fn visibility_timeout_secs(&self) -> u32 {
        self.visibility_timeout_secs
            .unwrap_or(VISIBILITY_TIMEOUT_SECS_DEFAULT)
    }

    /// Returns an attribute's value or its default, or `None` if it has neither.
    fn effective(&self, name: Name) -> Option<String> {
        if let Some(set) = self.verbatim.get(name.as_str()) {
            return Some(set.clone());
        }
        let fifo = self.fifo_queue == Some(true);
        let has_key = self.kms_master_key_id.is_some();
        match name {
            Name::DelaySeconds | Name::ReceiveMessageWaitTimeSeconds => Some("0".to_owned()),
            Name::MaximumMessageSize => Some(MESSAGE_BYTES_MAX.to_string()),
            Name::MessageRetentionPeriod => Some(MESSAGE_RETENTION_SECS_DEFAULT.to_string()),
            Name::VisibilityTimeout => Some(VISIBILITY_TIMEOUT_SECS_DEFAULT.to_string()),
            Name::KmsDataKeyReusePeriodSeconds if has_key => {
                Some(KMS_REUSE_SECS_DEFAULT.to_string())
            }
            Name::SqsManagedSseEnabled => Some((!has_key).to_string()),
            Name::ContentBasedDeduplication if fifo => Some("false".to_owned()),
            Name::DeduplicationScope if fifo => Some("queue".to_owned()),
            Name::FifoThroughputLimit if fifo => Some("perQueue".to_owned()),
            _ => None,
        }
    }

    /// Returns the attributes in `names` for `GetQueueAttributes`.
    pub fn describe(
        &self,
        names: &[QueueAttributeName],
        arn: &QueueArn,
        counts: &QueueCounts,
        created: Timestamp,
        modified: Timestamp,
    ) -> Vec<(QueueAttributeName, String)> {
        let value = |name: Name| match name {
            Name::QueueArn => Some(arn.to_string()),
            Name::ApproximateNumberOfMessages => Some(counts.visible.to_string()),
            Name::ApproximateNumberOfMessagesNotVisible => Some(counts.not_visible.to_string()),
            Name::ApproximateNumberOfMessagesDelayed => Some(counts.delayed.to_string()),
            Name::CreatedTimestamp => Some(created.as_secs().to_string()),
            Name::LastModifiedTimestamp => Some(modified.as_secs().to_string()),
            // The value stays stored, but is meaningless without a key.
            Name::KmsDataKeyReusePeriodSeconds if self.kms_master_key_id.is_none() => None,
            other => self.effective(other),
        };
        names
            .iter()
            .filter_map(|&name| Some((name, value(name)?)))
            .collect()
    }
}

/// Checks that the attribute is settable on this type of queue.
fn check_settable(name: Name, fifo: bool) -> Result<(), SqsError> {
    let unknown = Err(SqsError::unknown_attribute(name.as_str()));
    match name {
        Name::QueueArn
        | Name::ApproximateNumberOfMessages
        | Name::ApproximateNumberOfMessagesNotVisible
        | Name::ApproximateNumberOfMessagesDelayed
        | Name::CreatedTimestamp
        | Name::LastModifiedTimestamp => unknown,
        Name::FifoQueue | Name::ContentBasedDeduplication if !fifo => unknown,
        Name::DeduplicationScope | Name::FifoThroughputLimit if !fifo => {
            let message = format!(
                "You can specify the {} only when FifoQueue is set to true.",
                name.as_str()
            );
            Err(SqsError::new(SqsErrorKind::InvalidAttributeName, message))
        }
        _ => Ok(()),
    }
}

/// Normalizes a valid value as AWS does. Numbers lose leading zeros, booleans become `true` or `false`, a redrive
/// policy's count becomes a number, and a policy's statements become a list. Other values are unchanged.
fn normalize_value(name: Name, value: &str) -> String {
    let rewritten = match name {
        Name::DelaySeconds
        | Name::MaximumMessageSize
        | Name::MessageRetentionPeriod
        | Name::ReceiveMessageWaitTimeSeconds
        | Name::VisibilityTimeout
        | Name::KmsDataKeyReusePeriodSeconds => {
            value.parse::<u32>().ok().map(|number| number.to_string())
        }
        Name::SqsManagedSseEnabled | Name::FifoQueue | Name::ContentBasedDeduplication => {
            parse_bool(value).map(|flag| flag.to_string())
        }
        Name::RedrivePolicy => RedrivePolicy::normalize_receive_count(value),
        Name::Policy => Statements::with_statement_list(value),
        _ => None,
    };
    rewritten.unwrap_or_else(|| value.to_owned())
}

/// Whether the attributes of a new queue specify a FIFO queue.
pub(super) fn requests_fifo(attributes: &BTreeMap<String, String>) -> bool {
    let value = attributes.get(Name::FifoQueue.as_str());
    value.and_then(|value| parse_bool(value)) == Some(true)
}

/// Parses digits only. AWS rejects a sign, a space or a fraction.
fn number(name: Name, value: &str, bounds: RangeInclusive<u32>) -> Result<u32, SqsError> {
    let digits = !value.is_empty() && value.bytes().all(|b| b.is_ascii_digit());
    value
        .parse()
        .ok()
        .filter(|n| digits && bounds.contains(n))
        .ok_or_else(|| SqsError::invalid_attribute_value(name.as_str()))
}

fn flag(name: Name, value: &str) -> Result<bool, SqsError> {
    parse_bool(value).ok_or_else(|| SqsError::invalid_attribute_value(name.as_str()))
}

/// The error for an invalid queue name or FIFO queue name.
pub(super) fn invalid_name(fifo: bool) -> SqsError {
    SqsError::invalid_parameter(if fifo {
        "The name of a FIFO queue can only include alphanumeric characters, hyphens, or underscores, must end with .fifo suffix and be 1 to 80 in length."
    } else {
        "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length"
    })
}

/// Checks that a policy is a JSON object with statements, within AWS's "Amazon SQS policy quotas". It is evaluated in
/// another crate.
fn check_policy(policy: &str) -> Result<(), SqsError> {
    let over = |message: String| Err(SqsError::new(SqsErrorKind::OverLimit, message));
    if policy.len() > POLICY_BYTES_MAX {
        return over("Submitted policy is over max allowed size.".to_owned());
    }
    let document: Value = serde_json::from_str(policy).unwrap_or_default();
    let statements = match document.get("Statement") {
        Some(Value::Array(list)) => &list[..],
        Some(one @ Value::Object(_)) => std::slice::from_ref(one),
        _ => return Err(SqsError::invalid_attribute_value("Policy")),
    };
    if statements.len() > POLICY_STATEMENTS_MAX {
        return over(format!(
            "{} statements were found in the submitted policy, max allowed is {POLICY_STATEMENTS_MAX}",
            statements.len()
        ));
    }
    let actions = statements.iter().map(|statement| {
        let actions = statement.get("Action").and_then(Value::as_array);
        actions.map_or(1, Vec::len)
    });
    match actions.max() {
        Some(actions) if actions > POLICY_ACTIONS_MAX => over(format!(
            "{actions} actions were found in a statement from the submitted policy, max allowed is {POLICY_ACTIONS_MAX}"
        )),
        _ => Ok(()),
    }
}
