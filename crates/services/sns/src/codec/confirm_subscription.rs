//! `ConfirmSubscription`.

use super::shape::{Members, Shape};
use super::{SnsError, TopicArn};

/// Confirms a subscription with the token that was sent to its endpoint.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConfirmSubscriptionRequest {
    /// The topic.
    pub topic_arn: String,
    /// The token.
    pub token: String,
    /// Whether unsubscribing requires a signed request. Ignored unless this request is signed.
    pub authenticate_on_unsubscribe: bool,
}

impl ConfirmSubscriptionRequest {
    /// Parses the topic ARN.
    pub fn topic(&self) -> Result<TopicArn, SnsError> {
        TopicArn::parse(&self.topic_arn, "TopicArn")
            // Recorded from AWS: this is its error for an invalid ARN with enough components.
            .map_err(|e| match &*e.message {
                "Invalid parameter: TopicArn" => SnsError::invalid_parameter("Topic"),
                _ => e,
            })
    }
}

impl Shape for ConfirmSubscriptionRequest {
    fn read(members: &mut Members<'_>) -> Self {
        let authenticate = members.text("AuthenticateOnUnsubscribe");
        Self {
            topic_arn: members.required("TopicArn"),
            token: members.required("Token"),
            authenticate_on_unsubscribe: authenticate
                .is_some_and(|text| text.eq_ignore_ascii_case("true")),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        self.topic()?;
        if self.token.is_empty() {
            return Err(SnsError::invalid_token());
        }
        Ok(())
    }
}

arn_response! {
    /// The subscription.
    ConfirmSubscriptionResponse, subscription_arn, "SubscriptionArn"
}
