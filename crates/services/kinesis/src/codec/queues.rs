//! Queue ARNs, and validation of the actions that manage stream queues. The actions on their records are in
//! [`super::queue_records`].
//!
//! The model allows 10,000 streams per queue, but the deserializer's list limit rejects a list of that length first.

use levada_wire::named_arn;

use super::shape::impl_shape;
use super::{KinesisError, tags};

named_arn! {
    /// A queue's full name: `arn:aws:kinesis:<region>:<account>:queue/<name>`.
    StreamQueueArn, "queue"
}

/// Parses a queue ARN that matches the model's loose pattern.
pub(crate) fn parse_queue_arn(arn: Option<&str>) -> Result<StreamQueueArn, KinesisError> {
    let arn = arn.unwrap_or_default();
    // This message is not verified against AWS.
    arn.parse()
        .map_err(|_| KinesisError::invalid_argument(format!("{arn} is not a valid QueueARN.")))
}

impl_shape!(ListQueuesRequest {});

impl_shape!(CreateQueueRequest {
    fn check_arguments(&self) -> Result<(), KinesisError> {
        tags::check(&self.tags)
    }
});

impl_shape!(DeleteQueueRequest, DescribeQueueRequest, UpdateQueueRequest {
    fn check_arguments(&self) -> Result<(), KinesisError> {
        parse_queue_arn(self.queue_arn.as_deref()).map(drop)
    }
});
