//! `Subscribe`.

use std::collections::BTreeMap;

use super::attribute_error::AttributeError;
use super::shape::{Members, Shape};
use super::{SnsError, SubscriptionAttributes, SubscriptionFacts, SubscriptionProtocol};

/// Replaces the ARN of an unconfirmed subscription in the response, unless `ReturnSubscriptionArn` is set.
pub const PENDING_CONFIRMATION: &str = "pending confirmation";

/// Subscribes an endpoint to a topic.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SubscribeRequest {
    /// The topic.
    pub topic_arn: String,
    /// The raw protocol, which [`Self::subscription_protocol`] parses.
    pub protocol: String,
    /// The endpoint that receives messages.
    pub endpoint: Option<String>,
    /// The raw attributes, which [`Self::subscription_attributes`] parses.
    pub attributes: BTreeMap<String, String>,
    /// Whether to return the ARN even if the subscription is unconfirmed.
    pub return_subscription_arn: bool,
}

about_topic!(SubscribeRequest, topic_arn, "TopicArn");

impl SubscribeRequest {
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
        let facts = SubscriptionFacts {
            protocol: self.subscription_protocol()?,
            endpoint: self.endpoint(),
            fifo_topic: self.topic()?.name.is_fifo(),
        };
        SubscriptionAttributes::for_create(&self.attributes, &facts)
            .map_err(AttributeError::into_multi_attribute_error)
    }
}

impl Shape for SubscribeRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            topic_arn: members.required("TopicArn"),
            protocol: members.required("Protocol"),
            endpoint: members.text("Endpoint"),
            attributes: members.map("Attributes"),
            return_subscription_arn: members.flag("ReturnSubscriptionArn").unwrap_or(false),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        self.topic()?;
        self.subscription_protocol()?;
        self.subscription_attributes().map(drop)
    }
}

arn_response! {
    /// The subscription, or [`PENDING_CONFIRMATION`].
    SubscribeResponse, subscription_arn, "SubscriptionArn"
}
