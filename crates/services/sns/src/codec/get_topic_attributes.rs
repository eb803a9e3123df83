//! `GetTopicAttributes`.

topic_request! {
    /// Requests a topic's attributes.
    GetTopicAttributesRequest, topic_arn, "TopicArn"
}

attributes_answer! {
    /// A topic's attributes; see [`super::TopicAttributes::describe`].
    GetTopicAttributesResponse, "Attributes"
}
