//! Subscription attributes: their names, validation and defaults.
//!
//! They are stored as a map of strings, and [`SubscriptionAttributes`] combines that map with the parsed values. Filter
//! policies are parsed and validated in another crate.

use std::collections::BTreeMap;

use levada_types::{AccountId, QueueArn};
use levada_wire::protocol::tree::is_same_object;
use levada_wire::statements::root_arn;

use super::attribute_error::{AttributeError, flag, object};
use super::replay_policy::ReplayPolicy;
use super::topic_attributes::check_role;
use super::{
    DeliveryPolicy, EffectiveDeliveryPolicy, SubscriptionArn, SubscriptionProtocol,
    TopicDeliveryPolicy,
};

levada_wire::names! {
    /// The name of a settable subscription attribute.
    SubscriptionAttributeName {
        DeliveryPolicy, FilterPolicy, FilterPolicyScope, RawMessageDelivery, RedrivePolicy, ReplayPolicy,
        SubscriptionRoleArn,
    }
}

use SubscriptionAttributeName as Name;

/// The component of a message that a filter policy applies to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FilterPolicyScope {
    /// The message attributes.
    #[default]
    MessageAttributes,
    /// The message body, as JSON.
    MessageBody,
}

/// The destination of undeliverable messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedrivePolicy {
    /// The dead-letter queue.
    pub dead_letter_target: QueueArn,
}

/// The subscription properties that attribute validation depends on.
#[derive(Clone, Copy, Debug)]
pub struct SubscriptionProperties<'a> {
    /// The delivery protocol.
    pub protocol: SubscriptionProtocol,
    /// The endpoint.
    pub endpoint: &'a str,
    /// Whether the topic is FIFO.
    pub fifo_topic: bool,
}

/// A subscription's attributes, or a change to them, in raw and parsed form.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SubscriptionAttributes {
    /// The names and values as they are returned to clients. In a change, an empty value removes the attribute.
    pub verbatim: BTreeMap<String, String>,
    /// How deliveries over HTTP are retried.
    pub delivery_policy: Option<DeliveryPolicy>,
    /// Whether messages are delivered without the JSON envelope.
    pub raw_message_delivery: Option<bool>,
    /// The filter policy, which is never empty.
    pub filter_policy: Option<String>,
    /// The scope of the filter policy.
    pub filter_policy_scope: Option<FilterPolicyScope>,
    /// The dead-letter queue configuration.
    pub redrive_policy: Option<RedrivePolicy>,
    /// The range of archived messages to replay.
    pub replay_policy: Option<ReplayPolicy>,
    /// The role that is used to write to Firehose.
    pub subscription_role_arn: Option<String>,
}

impl SubscriptionAttributes {
    /// Parses the attributes of a new subscription.
    pub(super) fn for_create(
        attributes: &BTreeMap<String, String>,
        properties: &SubscriptionProperties<'_>,
    ) -> Result<Self, AttributeError> {
        let mut read = Self::default();
        for (name, value) in attributes {
            let known = Name::from_name(name);
            let known = known.ok_or_else(|| AttributeError::Unknown(name.clone()))?;
            read.set(known, value)?;
        }
        read.check_against(properties)?;
        if properties.protocol == SubscriptionProtocol::Firehose
            && read.subscription_role_arn.is_none()
        {
            // The rule is documented, but the message is not verified against AWS.
            let reason = "must be specified for Firehose subscriptions.";
            return Err(AttributeError::new("SubscriptionRoleArn", reason));
        }
        read.add_default_scope();
        // At creation, an empty value counts as unset.
        read.verbatim.retain(|_, value| !value.is_empty());
        Ok(read)
    }

    /// Parses a change to one attribute, to be applied by [`Self::with`].
    pub(super) fn for_set(
        name: &str,
        value: &str,
        properties: &SubscriptionProperties<'_>,
    ) -> Result<Self, AttributeError> {
        let read = Self::parse_unchecked_change(name, value)?;
        read.check_against(properties)?;
        Ok(read)
    }

    /// Like `for_set`, without the checks that depend on the subscription.
    pub(super) fn parse_unchecked_change(name: &str, value: &str) -> Result<Self, AttributeError> {
        let known = Name::from_name(name);
        let known = known.ok_or_else(|| AttributeError::Unknown(name.to_owned()))?;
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
        match name {
            Name::RawMessageDelivery => {
                let flag = flag(wire_name, value)?;
                normalized = flag.to_string();
                self.raw_message_delivery = Some(flag);
            }
            Name::FilterPolicyScope => {
                self.filter_policy_scope = Some(match value {
                    "MessageAttributes" => FilterPolicyScope::MessageAttributes,
                    "MessageBody" => FilterPolicyScope::MessageBody,
                    _ => {
                        let reason = format!(
                            "Invalid value [{value}]. Please use either MessageBody or MessageAttributes"
                        );
                        return Err(AttributeError::new(wire_name, reason));
                    }
                });
            }
            _ if value.is_empty() => {}
            Name::DeliveryPolicy => {
                let policy = DeliveryPolicy::parse(value)?;
                normalized = policy.to_text();
                self.delivery_policy = Some(policy);
            }
            Name::FilterPolicy => {
                if value.split_whitespace().collect::<String>() == "{}" {
                    // An empty filter policy removes the filter.
                    normalized = String::new();
                } else {
                    self.filter_policy = Some(value.to_owned());
                }
            }
            Name::RedrivePolicy => {
                self.redrive_policy = parse_redrive(value)?;
                if self.redrive_policy.is_none() {
                    normalized = String::new();
                }
            }
            Name::ReplayPolicy => {
                self.replay_policy = ReplayPolicy::parse(value)?;
                if self.replay_policy.is_none() {
                    normalized = String::new();
                }
            }
            Name::SubscriptionRoleArn => {
                check_role(wire_name, value)?;
                self.subscription_role_arn = Some(value.to_owned());
            }
        }
        self.verbatim.insert(wire_name.to_owned(), normalized);
        Ok(())
    }

    /// Runs the checks that depend on the protocol, the endpoint and the topic.
    fn check_against(&self, properties: &SubscriptionProperties<'_>) -> Result<(), AttributeError> {
        let protocol = properties.protocol;
        if self.raw_message_delivery == Some(true) && !protocol.supports_raw_delivery() {
            let reason = format!(
                "Delivery protocol [{}] does not support raw message delivery.",
                protocol.as_str()
            );
            return Err(AttributeError::Invalid(reason.into()));
        }
        if let Some(redrive) = &self.redrive_policy
            && properties.fifo_topic
            && properties.endpoint.ends_with(".fifo")
            && !redrive.dead_letter_target.name.is_fifo()
        {
            let reason = "must use a FIFO queue as DLQ for a FIFO Subscription to a FIFO Topic.";
            return Err(AttributeError::new("RedrivePolicy", reason));
        }
        if self.replay_policy.is_some() && !properties.fifo_topic {
            // The rule is documented, but the message is not verified against AWS.
            let reason = "message replay is only supported for FIFO topics.";
            return Err(AttributeError::new("ReplayPolicy", reason));
        }
        Ok(())
    }

    /// Adds the default `FilterPolicyScope` if there is a filter policy without a scope.
    fn add_default_scope(&mut self) {
        if self.filter_policy.is_some() {
            self.verbatim
                .entry(Name::FilterPolicyScope.as_str().to_owned())
                .or_insert_with(|| "MessageAttributes".to_owned());
        }
    }

    /// Returns these attributes with `changes` applied.
    pub fn with(&self, changes: &Self) -> Self {
        let mut verbatim = self.verbatim.clone();
        for (name, value) in &changes.verbatim {
            verbatim.insert(name.clone(), value.clone());
        }
        verbatim.retain(|_, value| !value.is_empty());
        let mut all = Self::from_stored(&verbatim);
        all.add_default_scope();
        all
    }

    /// Whether a repeated `Subscribe` request differs from the existing attributes. Omitted attributes are ignored.
    pub fn differs_from(&self, existing: &Self) -> bool {
        let same = |name: &str, value: &str| match existing.verbatim.get(name) {
            Some(set) => set == value || is_same_object(set, value),
            None => matches!(
                (name, value),
                ("RawMessageDelivery", "false") | ("FilterPolicyScope", "MessageAttributes")
            ),
        };
        !self.verbatim.iter().all(|(name, value)| same(name, value))
    }

    /// Whether raw message delivery is enabled.
    pub fn is_raw(&self) -> bool {
        self.raw_message_delivery == Some(true)
    }

    /// Returns the attributes for `GetSubscriptionAttributes`, sorted by name. `owner` is the subscribing account,
    /// whose root user is reported as the principal. `replay_status` is set if there is a replay policy.
    pub fn describe(
        &self,
        subscription: &SubscriptionArn,
        properties: &SubscriptionProperties<'_>,
        confirmed: Option<bool>,
        owner: AccountId,
        topic_policy: &TopicDeliveryPolicy,
        replay_status: Option<&str>,
    ) -> BTreeMap<String, String> {
        let mut all = self.verbatim.clone();
        if self.filter_policy.is_none() {
            // The scope stays stored, but is meaningless without a filter policy.
            all.remove(Name::FilterPolicyScope.as_str());
        }
        let mut default = |name: &str, value: String| {
            all.entry(name.to_owned()).or_insert(value);
        };
        default("RawMessageDelivery", "false".to_owned());
        // `confirmed` is `None` while the subscription is pending, and otherwise says whether the confirmation was
        // authenticated.
        default(
            "ConfirmationWasAuthenticated",
            confirmed.unwrap_or(false).to_string(),
        );
        default("PendingConfirmation", confirmed.is_none().to_string());
        default("Owner", owner.to_string());
        default("Protocol", properties.protocol.as_str().to_owned());
        default("Endpoint", properties.endpoint.to_owned());
        default("SubscriptionArn", subscription.to_string());
        default("TopicArn", subscription.topic.to_string());
        default(
            "SubscriptionPrincipal",
            root_arn(subscription.topic.region.partition(), owner),
        );
        if let Some(status) = replay_status {
            default("ReplayStatus", status.to_owned());
        }
        if properties.protocol.is_http() {
            let subscription_policy = self.delivery_policy.clone().unwrap_or_default();
            let effective = EffectiveDeliveryPolicy::new(topic_policy, &subscription_policy);
            default("EffectiveDeliveryPolicy", effective.to_text());
        }
        all
    }
}

/// Parses `{"deadLetterTargetArn": "..."}`. `{}` removes the policy.
fn parse_redrive(value: &str) -> Result<Option<RedrivePolicy>, AttributeError> {
    const NAME: &str = "RedrivePolicy";
    const MEMBER: &str = "deadLetterTargetArn";
    let map = object(NAME, value)?;
    if let Some(other) = map.keys().find(|key| *key != MEMBER) {
        let reason = format!("invalid JSON. Attribute {other} is unknown.");
        return Err(AttributeError::new(NAME, reason));
    }
    let Some(target) = map.get(MEMBER) else {
        return Ok(None);
    };
    let target = target.as_str().and_then(|text| text.parse().ok());
    let dead_letter_target =
        target.ok_or_else(|| AttributeError::new(NAME, "deadLetterTargetArn is an invalid arn"))?;
    Ok(Some(RedrivePolicy { dead_letter_target }))
}
