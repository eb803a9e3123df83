//! `DeleteTopic`.

topic_request! {
    /// Deletes a topic and its subscriptions. Succeeds if the topic does not exist.
    DeleteTopicRequest, topic_arn, "TopicArn"
}
