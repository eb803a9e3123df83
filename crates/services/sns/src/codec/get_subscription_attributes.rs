//! `GetSubscriptionAttributes`.

subscription_request! {
    /// Requests a subscription's attributes.
    GetSubscriptionAttributesRequest, subscription_arn, "SubscriptionArn"
}

attributes_response! {
    /// A subscription's attributes; see [`super::SubscriptionAttributes::describe`].
    GetSubscriptionAttributesResponse, "Attributes"
}
