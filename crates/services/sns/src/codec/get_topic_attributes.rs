//! `GetTopicAttributes`.

topic_request! {
    /// Requests a topic's attributes.
    GetTopicAttributesRequest, topic_arn, "TopicArn"
}

attributes_response! {
    /// A topic's attributes; see [`super::TopicAttributes::describe`].
    GetTopicAttributesResponse, "Attributes"
}
