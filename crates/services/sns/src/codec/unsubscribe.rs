//! `Unsubscribe`.

use super::SnsError;
use super::shape::{Members, Shape};

/// Deletes a subscription. It succeeds if the subscription does not exist.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UnsubscribeRequest {
    /// Empty if it is missing, which AWS reports as `InvalidParameter` rather than as a violated constraint.
    pub subscription_arn: String,
}

about_subscription!(UnsubscribeRequest, subscription_arn, "SubscriptionArn");

impl Shape for UnsubscribeRequest {
    fn read(members: &mut Members<'_>) -> Self {
        Self {
            subscription_arn: members.text("SubscriptionArn").unwrap_or_default(),
        }
    }

    fn check(&self) -> Result<(), SnsError> {
        self.subscription().map(drop)
    }
}
