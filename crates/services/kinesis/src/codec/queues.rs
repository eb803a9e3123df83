//! The actions that manage stream queues. The actions on their records are in [`super::queue_records`].
//!
//! The model allows 10,000 streams per queue, but the deserializer's list limit rejects a list of that length first.

use std::collections::BTreeMap;

use levada_types::limits::{
    MAX_RECEIVE_COUNT_MAX, QUEUE_STREAMS_MAX, STREAM_LIST_RESULTS_MAX, VISIBILITY_TIMEOUT_SECS_MAX,
};
use levada_wire::model::{input, output, values};
use levada_wire::named_arn;
use levada_wire::protocol::member::EpochTime;

use super::constraint::{NEXT_TOKEN, STREAM_ARN, STREAM_NAME};
use super::shape::{ResponseShape, queue_input, queue_shape};
use super::{KinesisError, Shape, Violations, tags};
use crate::codec::constraint::Constraints;

named_arn! {
    /// A queue's full name: `arn:aws:kinesis:<region>:<account>:queue/<name>`.
    StreamQueueArn, "queue"
}

/// Parses a queue ARN that matches the model's loose pattern.
pub(super) fn queue_of(arn: Option<&str>) -> Result<StreamQueueArn, KinesisError> {
    let arn = arn.unwrap_or_default();
    // AWS's message, written from memory.
    arn.parse()
        .map_err(|_| KinesisError::invalid_argument(format!("{arn} is not a valid QueueARN.")))
}

values! {
    /// The status of a queue.
    pub enum QueueStatus {
        /// Being created.
        #[default]
        Creating = "CREATING",
        /// Ready.
        Active = "ACTIVE",
        /// Being changed.
        Updating = "UPDATING",
        /// Being deleted.
        Deleting = "DELETING",
    }
}

values! {
    /// The type of a queue's starting position in a stream.
    pub enum QueueStartingPositionType {
        /// From the oldest record.
        TrimHorizon = "TRIM_HORIZON",
        /// After the newest record.
        #[default]
        Latest = "LATEST",
        /// From the first record at or after a timestamp.
        AtTimestamp = "AT_TIMESTAMP",
    }
}

values! {
    /// Where dead letters go.
    pub enum DeadLetterTargetType {
        /// Into the queue's own dead-letter queue.
        #[default]
        BuiltIn = "BUILT_IN",
        /// Nowhere: a record is received until it is acknowledged or expires.
        None = "NONE",
    }
}

input! {
    /// Creates a queue.
    pub struct CreateQueueRequest {
        /// The queue's name.
        pub queue_name: Option<String>,
        /// The streams that it reads.
        pub stream_configuration_list: Option<Vec<QueueStreamInput>>,
        /// The queue's attributes.
        pub queue_attributes: Option<QueueAttributesInput>,
        /// The tags.
        pub tags: Option<BTreeMap<String, String>>,
    }
}

input! {
    /// The source stream of a new queue.
    pub struct QueueStreamInput {
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: Option<String>,
        /// The starting position. The default is `LATEST`.
        pub starting_position: Option<QueueStartingPositionInput>,
    }
}

input! {
    /// The requested starting position of a queue.
    pub struct QueueStartingPositionInput {
        /// A [`QueueStartingPositionType`].
        #[serde(rename = "Type")]
        pub kind: Option<String>,
        /// The time, for `AT_TIMESTAMP`.
        pub timestamp: Option<EpochTime>,
    }
}

input! {
    /// The requested attributes of a queue.
    pub struct QueueAttributesInput {
        /// The visibility timeout, from 0 to 43,200 seconds.
        pub visibility_timeout_seconds: Option<i64>,
        /// The dead-letter configuration.
        pub dead_letter_configuration: Option<DeadLetterInput>,
    }
}

input! {
    /// The requested dead-letter configuration.
    pub struct DeadLetterInput {
        /// A [`DeadLetterTargetType`].
        pub target_type: Option<String>,
        /// The number of receives before a record is dead-lettered, from 1 to 1,000.
        pub max_receive_count: Option<i64>,
    }
}

impl QueueAttributesInput {
    fn violations(&self, violations: &mut Violations) {
        let timeouts = 0..=VISIBILITY_TIMEOUT_SECS_MAX;
        let path = "queueAttributes.visibilityTimeoutSeconds";
        violations.int(path, self.visibility_timeout_seconds, timeouts);
        if let Some(dead) = &self.dead_letter_configuration {
            let path = |member: &str| format!("queueAttributes.deadLetterConfiguration.{member}");
            violations.required(&path("targetType"), &dead.target_type);
            violations.one_of::<DeadLetterTargetType>(&path("targetType"), &dead.target_type);
            let count = dead.max_receive_count;
            violations.int(&path("maxReceiveCount"), count, 1..=MAX_RECEIVE_COUNT_MAX);
        }
    }
}

impl CreateQueueRequest {
    fn check(&self, violations: &mut Violations) {
        violations.text("queueName", &self.queue_name, &STREAM_NAME.required());
        let list = "streamConfigurationList";
        violations.required(list, &self.stream_configuration_list);
        if let Some(streams) = &self.stream_configuration_list {
            let shape = "QueueStreamConfiguration";
            violations.structures(list, shape, streams.len(), QUEUE_STREAMS_MAX);
            for (stream, n) in streams.iter().zip(1..) {
                let path = |member: &str| format!("{list}.{n}.member.{member}");
                violations.text(
                    &path("streamARN"),
                    &stream.stream_arn,
                    &STREAM_ARN.required(),
                );
                if let Some(start) = &stream.starting_position {
                    let path = path("startingPosition.type");
                    violations.required(&path, &start.kind);
                    violations.one_of::<QueueStartingPositionType>(&path, &start.kind);
                }
            }
        }
        if let Some(attributes) = &self.queue_attributes {
            attributes.violations(violations);
        }
        violations.tags(&self.tags);
    }
}

impl Shape for CreateQueueRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.unquoted(|violations| self.check(violations));
    }

    fn check_arguments(&self) -> Result<(), KinesisError> {
        tags::check(&self.tags)
    }
}

queue_input! {
    /// Deletes a queue.
    pub struct DeleteQueueRequest {}
}

queue_shape!(DeleteQueueRequest, |_request, violations| {});

queue_input! {
    /// Describes a queue.
    pub struct DescribeQueueRequest {}
}

queue_shape!(DescribeQueueRequest, |_request, violations| {});

queue_input! {
    /// Changes a queue's settings.
    pub struct UpdateQueueRequest {
        /// The attributes to change.
        pub queue_attributes: Option<QueueAttributesInput>,
    }
}

queue_shape!(UpdateQueueRequest, |request, violations| {
    violations.required("queueAttributes", &request.queue_attributes);
    if let Some(attributes) = &request.queue_attributes {
        attributes.violations(violations);
    }
});

input! {
    /// Requests a page of queues.
    pub struct ListQueuesRequest {
        /// The page size, from 1 to 10,000.
        pub max_results: Option<i64>,
        /// The token from the previous page.
        pub next_token: Option<String>,
        /// Restricts the listing to readers of these streams.
        pub stream_filter: Option<Vec<QueueStreamFilter>>,
    }
}

input! {
    /// A stream whose queues are listed.
    pub struct QueueStreamFilter {
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: Option<String>,
        /// Distinguishes resources that reuse a name.
        pub stream_creation_timestamp: Option<EpochTime>,
    }
}

impl ListQueuesRequest {
    fn check(&self, violations: &mut Violations) {
        violations.int("maxResults", self.max_results, 1..=STREAM_LIST_RESULTS_MAX);
        violations.text("nextToken", &self.next_token, &NEXT_TOKEN);
        if let Some(streams) = &self.stream_filter {
            let shape = "QueueStreamFilter";
            violations.structures("streamFilter", shape, streams.len(), QUEUE_STREAMS_MAX);
            for (stream, n) in streams.iter().zip(1..) {
                let path = format!("streamFilter.{n}.member.streamARN");
                violations.text(&path, &stream.stream_arn, &STREAM_ARN.required());
            }
        }
    }
}

impl Shape for ListQueuesRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.unquoted(|violations| self.check(violations));
    }
}

output! {
    /// The response of `CreateQueue`, `DescribeQueue` and `UpdateQueue`.
    pub struct QueueDescriptionResponse {
        /// The queue's description.
        pub queue_description: QueueDescription,
    }
}

output! {
    /// A queue.
    pub struct QueueDescription {
        /// The queue's name.
        pub queue_name: String,
        /// The queue's ARN.
        #[serde(rename = "QueueARN")]
        pub queue_arn: String,
        /// The current status.
        pub queue_status: QueueStatus,
        /// The creation time.
        pub queue_creation_timestamp: EpochTime,
        /// The streams that it reads.
        pub stream_configuration_list: Vec<QueueStreamConfiguration>,
        /// The queue's attributes.
        pub queue_attributes: Option<QueueAttributes>,
    }
}

output! {
    /// A stream that a queue reads.
    pub struct QueueStreamConfiguration {
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: String,
        /// The starting position.
        pub starting_position: Option<QueueStartingPosition>,
    }
}

output! {
    /// The position at which a queue started to read a stream.
    pub struct QueueStartingPosition {
        /// The type of position.
        #[serde(rename = "Type")]
        pub kind: QueueStartingPositionType,
        /// The time, for `AT_TIMESTAMP`.
        pub timestamp: Option<EpochTime>,
    }
}

output! {
    /// A queue's settings.
    pub struct QueueAttributes {
        /// The visibility timeout in seconds.
        pub visibility_timeout_seconds: Option<u32>,
        /// The dead-letter configuration.
        pub dead_letter_configuration: Option<DeadLetterConfiguration>,
    }
}

output! {
    /// The dead-letter configuration.
    pub struct DeadLetterConfiguration {
        /// The destination of dead letters.
        pub target_type: DeadLetterTargetType,
        /// The number of receives before a record is dead-lettered.
        pub max_receive_count: Option<u32>,
    }
}

output! {
    /// A page of queues.
    pub struct ListQueuesResponse {
        /// The queues, sorted by name.
        pub queue_summaries: Vec<QueueSummary>,
        /// The token for the next page, if there is one.
        pub next_token: Option<String>,
    }
}

output! {
    /// A summary of a queue.
    pub struct QueueSummary {
        /// The queue's name.
        pub queue_name: String,
        /// The queue's ARN.
        #[serde(rename = "QueueARN")]
        pub queue_arn: String,
        /// The current status.
        pub queue_status: QueueStatus,
        /// The creation time.
        pub queue_creation_timestamp: EpochTime,
        /// The streams that it reads.
        pub streams: Vec<QueueStreamIdentifier>,
    }
}

output! {
    /// Identifies a stream by its ARN and creation time.
    pub struct QueueStreamIdentifier {
        /// The stream's ARN.
        #[serde(rename = "StreamARN")]
        pub stream_arn: String,
        /// The creation time.
        pub stream_creation_timestamp: EpochTime,
    }
}

/// The estimated JSON size of one stream of a queue.
const STREAM_BYTES: usize = 192;

impl ResponseShape for QueueDescriptionResponse {
    fn size_hint(&self) -> usize {
        512 + self.queue_description.stream_configuration_list.len() * STREAM_BYTES
    }
}

impl ResponseShape for ListQueuesResponse {
    fn size_hint(&self) -> usize {
        let queue = |queue: &QueueSummary| 320 + queue.streams.len() * STREAM_BYTES;
        64 + self.queue_summaries.iter().map(queue).sum::<usize>()
    }
}
