//! `ListSubscriptions`.

use levada_wire::protocol::xml::XmlWriter;

use super::shape::ResponseShape;

page_request! {
    /// Lists the account's subscriptions.
    ListSubscriptionsRequest, "NextToken"
}

/// A subscription in a listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subscription {
    /// The ARN, or [`Subscription::PENDING`] or [`Subscription::DELETED`].
    pub subscription_arn: String,
    /// The owner's account.
    pub owner: String,
    /// The delivery protocol.
    pub protocol: String,
    /// The endpoint that receives messages.
    pub endpoint: String,
    /// The topic.
    pub topic_arn: String,
}

impl Subscription {
    /// Replaces the ARN of an unconfirmed subscription.
    pub const PENDING: &str = "PendingConfirmation";
    /// Replaces the ARN of a recently deleted subscription.
    pub const DELETED: &str = "Deleted";
}

/// A page of subscriptions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListSubscriptionsResponse {
    /// The subscriptions.
    pub subscriptions: Vec<Subscription>,
    /// The token for the next page, if there is one.
    pub next_token: Option<String>,
}

impl ResponseShape for ListSubscriptionsResponse {
    fn size_hint(&self) -> usize {
        let one = |s: &Subscription| {
            s.subscription_arn.len() + s.endpoint.len() + s.topic_arn.len() + 224
        };
        64 + self.subscriptions.iter().map(one).sum::<usize>()
    }

    fn write_xml(&self, xml: &mut XmlWriter<'_>) {
        xml.list("Subscriptions", &self.subscriptions, |xml, one| {
            xml.text_element("SubscriptionArn", &one.subscription_arn);
            xml.text_element("Owner", &one.owner);
            xml.text_element("Protocol", &one.protocol);
            xml.text_element("Endpoint", &one.endpoint);
            xml.text_element("TopicArn", &one.topic_arn);
        });
        xml.optional_element("NextToken", self.next_token.as_deref());
    }
}
