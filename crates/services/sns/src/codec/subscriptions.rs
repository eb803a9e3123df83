//! Validates the requests that create, confirm, change or delete a subscription.

use std::collections::BTreeMap;

use super::attribute_error::AttributeError;
use super::{
    ConfirmSubscriptionInput, NO_ATTRIBUTES, SetSubscriptionAttributesInput, SnsError,
    SubscribeInput, Subscription, SubscriptionArn, SubscriptionAttributes, SubscriptionProperties,
    SubscriptionProtocol, TopicArn, UnsubscribeInput,
};

/// Replaces the ARN of an unconfirmed subscription in the response, unless `ReturnSubscriptionArn` is set.
pub const PENDING_CONFIRMATION: &str = "pending confirmation";

impl Subscription {
    /// Replaces the ARN of an unconfirmed subscription in a listing.
    pub const PENDING: &str = "PendingConfirmation";
}

impl SubscribeInput {
    /// The raw attributes, which [`Self::subscription_attributes`] parses.
    pub fn attributes(&self) -> &BTreeMap<String, String> {
        self.attributes.as_ref().unwrap_or(&NO_ATTRIBUTES)
    }

    /// Parses the delivery protocol.
    pub fn subscription_protocol(&self) -> Result<SubscriptionProtocol, SnsError> {
        SubscriptionProtocol::from_name(&self.protocol).ok_or_else(|| {
            SnsError::invalid_parameter(format_args!(
                "Amazon SNS does not support this protocol string: {}",
                self.protocol
            ))
        })
    }

    /// Returns the endpoint, or an empty string if it is missing.
    pub fn endpoint(&self) -> &str {
        self.endpoint.as_deref().unwrap_or("")
    }

    /// Parses the attributes and validates them against the protocol, the endpoint and the topic.
    pub fn subscription_attributes(&self) -> Result<SubscriptionAttributes, SnsError> {
        let properties = SubscriptionProperties {
            protocol: self.subscription_protocol()?,
            endpoint: self.endpoint(),
            fifo_topic: self.topic()?.name.is_fifo(),
        };
        SubscriptionAttributes::for_create(self.attributes(), &properties)
            .map_err(AttributeError::into_multi_attribute_error)
    }
}

impl ConfirmSubscriptionInput {
    /// Parses the topic ARN.
    pub fn topic(&self) -> Result<TopicArn, SnsError> {
        TopicArn::parse(&self.topic_arn, "TopicArn")
            // Recorded from AWS: this is its error for an invalid ARN with enough components.
            .map_err(|e| match &*e.message {
                "Invalid parameter: TopicArn" => SnsError::invalid_parameter("Topic"),
                _ => e,
            })
    }

    /// Whether the request sets `AuthenticateOnUnsubscribe`, so that `Unsubscribe` requires a signature.
    pub fn authenticates_on_unsubscribe(&self) -> bool {
        let flag = self.authenticate_on_unsubscribe.as_deref();
        flag.is_some_and(|text| text.eq_ignore_ascii_case("true"))
    }

    pub(super) fn check(&self) -> Result<(), SnsError> {
        self.topic()?;
        if self.token.is_empty() {
            return Err(SnsError::invalid_token());
        }
        Ok(())
    }
}

impl SetSubscriptionAttributesInput {
    fn value(&self) -> &str {
        self.attribute_value.as_deref().unwrap_or("")
    }

    /// Parses the change and validates it against the subscription.
    pub fn changes(
        &self,
        properties: &SubscriptionProperties<'_>,
    ) -> Result<SubscriptionAttributes, SnsError> {
        SubscriptionAttributes::for_set(&self.attribute_name, self.value(), properties)
            .map_err(AttributeError::into_single_attribute_error)
    }

    pub(super) fn check(&self) -> Result<(), SnsError> {
        self.subscription()?;
        SubscriptionAttributes::parse_unchecked_change(&self.attribute_name, self.value())
            .map(drop)
            .map_err(AttributeError::into_single_attribute_error)
    }
}

impl UnsubscribeInput {
    /// Parses the subscription ARN. A missing ARN is reported as an empty one.
    pub fn subscription(&self) -> Result<SubscriptionArn, SnsError> {
        SubscriptionArn::parse(self.subscription_arn.as_deref().unwrap_or(""))
    }
}
