//! An SQS queue.

use serde_json::{Value, json};

use super::{document, items, merged, receive_at_least, text, texts};
use crate::harness::{Client, Response, SCOPE, TestResult};

pub(crate) struct Queue {
    client: Client,
    pub(crate) url: String,
    pub(crate) arn: String,
}

impl Queue {
    pub(crate) async fn create(client: &Client, name: &str) -> TestResult<Self> {
        Self::with_attributes(client, name, json!({})).await
    }

    /// The suffix `.fifo` makes it a FIFO queue.
    pub(crate) async fn with_attributes(
        client: &Client,
        name: &str,
        mut attributes: Value,
    ) -> TestResult<Self> {
        if name.ends_with(".fifo") {
            attributes["FifoQueue"] = "true".into();
        }
        let created = client
            .sqs(
                "CreateQueue",
                json!({"QueueName": name, "Attributes": attributes}),
            )
            .await?;
        Ok(Self {
            client: client.clone(),
            url: text(&created["QueueUrl"]),
            arn: format!("arn:aws:sqs:{SCOPE}:{name}"),
        })
    }

    /// Calls an action with this queue's URL.
    pub(crate) fn call(&self, action: &str, input: Value) -> Response<'_> {
        self.client
            .sqs(action, merged(input, &json!({"QueueUrl": self.url})))
    }

    pub(crate) fn send(&self, body: &str) -> Response<'_> {
        self.call("SendMessage", json!({"MessageBody": body}))
    }

    /// Receives once, for up to a second, and deletes the messages.
    pub(crate) async fn take_batch(&self) -> TestResult<Vec<Value>> {
        let input = json!({"MaxNumberOfMessages": 10, "WaitTimeSeconds": 1, "MessageSystemAttributeNames": ["All"]});
        let messages = items(&self.call("ReceiveMessage", input).await?["Messages"]);
        let entries: Vec<_> = (messages.iter().enumerate())
            .map(|(id, message)| json!({"Id": id.to_string(), "ReceiptHandle": message["ReceiptHandle"]}))
            .collect();
        if !entries.is_empty() {
            let deleted = self
                .call("DeleteMessageBatch", json!({"Entries": entries}))
                .await?;
            assert_eq!(
                items(&deleted["Successful"]).len(),
                messages.len(),
                "{deleted}"
            );
        }
        Ok(messages)
    }

    /// Receives and deletes until it has at least `count` messages.
    pub(crate) async fn take(&self, count: usize) -> TestResult<Vec<Value>> {
        receive_at_least(count, async || self.take_batch().await).await
    }

    pub(crate) async fn take_bodies(&self, count: usize) -> TestResult<Vec<String>> {
        Ok(texts(&self.take(count).await?, "Body"))
    }

    /// Takes a single SNS notification, and parses its message as JSON.
    pub(crate) async fn take_notification(&self) -> TestResult<Value> {
        let messages = self.take(1).await?;
        assert_eq!(messages.len(), 1, "{messages:?}");
        Ok(document(&document(&messages[0]["Body"])["Message"]))
    }

    pub(crate) async fn assert_nothing_visible(&self) -> TestResult {
        assert_eq!(
            self.take_batch().await?,
            [] as [Value; 0],
            "in {}",
            self.url
        );
        Ok(())
    }

    /// Returns the numbers of visible messages and of messages in flight.
    pub(crate) async fn counts(&self) -> TestResult<[u64; 2]> {
        let names = [
            "ApproximateNumberOfMessages",
            "ApproximateNumberOfMessagesNotVisible",
        ];
        let read = self
            .call("GetQueueAttributes", json!({"AttributeNames": names}))
            .await?;
        Ok(names.map(|name| text(&read["Attributes"][name]).parse().unwrap()))
    }

    /// Returns the ARN of the subscription.
    pub(crate) async fn subscribe_to(&self, topic: &str) -> TestResult<String> {
        let input = json!({"TopicArn": topic, "Protocol": "sqs", "Endpoint": self.arn});
        Ok(text(
            &self.client.sns("Subscribe", input).await?["SubscriptionArn"],
        ))
    }

    /// Returns the `RedrivePolicy` of a queue whose messages move here after one receive.
    pub(crate) fn redrive_policy(&self) -> String {
        json!({"deadLetterTargetArn": self.arn, "maxReceiveCount": 1}).to_string()
    }
}
