//! `SubscribeToShard`: the request, and the frames of its response, which streams for 5 minutes.
//!
//! The response has status 200 and the content type of [`event_stream`]. Its first frame must be [`initial_response`].
//! Events follow, and an exception ends it. SDKs time out after 10 s without a frame, so an empty event must be sent
//! before that.

use bytes::Bytes;
use levada_wire::model::{input, output};
use levada_wire::opaque_token::OpaqueToken;
use levada_wire::protocol::event_stream::{self, FrameTooLong};
use levada_wire::protocol::member::EpochTime;
use levada_wire::protocol::{Protocol, ServiceErrorBody, document};

use super::constraint::{CONSUMER_ARN, SEQUENCE_NUMBER, SHARD_ID};
use super::position::PositionMembers;
use super::{
    ChildShard, ConsumerArn, KinesisError, Position, Record, SequenceNumber, Shape,
    ShardIteratorType, Violations, stream_reference,
};
use crate::codec::constraint::Constraints;

input! {
    /// Subscribes to the records of a shard.
    pub struct SubscribeToShardRequest {
        /// The ARN of the enhanced fan-out consumer.
        #[serde(rename = "ConsumerARN")]
        pub consumer_arn: Option<String>,
        /// The shard.
        pub shard_id: Option<String>,
        /// The starting position.
        pub starting_position: Option<StartingPosition>,
        /// Whether to only validate and authorize the request.
        pub dry_run: Option<bool>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

input! {
    /// The starting position of a subscription.
    pub struct StartingPosition {
        /// A [`ShardIteratorType`].
        #[serde(rename = "Type")]
        pub kind: Option<String>,
        /// The sequence number, for `AT_SEQUENCE_NUMBER` and `AFTER_SEQUENCE_NUMBER`.
        pub sequence_number: Option<OpaqueToken>,
        /// The time, for `AT_TIMESTAMP`.
        pub timestamp: Option<EpochTime>,
    }
}

impl SubscribeToShardRequest {
    /// Parses the consumer's ARN.
    pub fn consumer(&self) -> Result<ConsumerArn, KinesisError> {
        stream_reference::consumer(self.consumer_arn.as_deref().unwrap_or_default())
    }

    /// The validated starting position.
    pub fn position(&self) -> Result<Position<'_>, KinesisError> {
        let start = self.starting_position.as_ref();
        let members = PositionMembers {
            kind: start.and_then(|start| start.kind.as_deref()),
            number: start.and_then(|start| start.sequence_number.as_deref()),
            time: start.and_then(|start| start.timestamp),
        };
        members.position()
    }
}

impl Shape for SubscribeToShardRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("consumerARN", &self.consumer_arn, &CONSUMER_ARN.required());
        violations.text("shardId", &self.shard_id, &SHARD_ID.required());
        violations.required("startingPosition", &self.starting_position);
        if let Some(start) = &self.starting_position {
            violations.required("startingPosition.type", &start.kind);
            violations.one_of::<ShardIteratorType>("startingPosition.type", &start.kind);
            let path = "startingPosition.sequenceNumber";
            violations.text(path, &start.sequence_number, &SEQUENCE_NUMBER);
        }
        violations.stream_id(&self.stream_id);
    }

    fn check_arguments(&self) -> Result<(), KinesisError> {
        self.consumer()?;
        self.position().map(|_| ())
    }
}

output! {
    /// An event with new records. At the end of a closed shard, the continuation is absent *and* there are child
    /// shards, as in [`super::GetRecordsResponse`].
    pub struct SubscribeToShardEvent {
        /// The records, in order. Empty in a keep-alive event.
        pub records: Vec<Record>,
        /// The position at which a later subscription resumes, unless the shard has ended.
        pub continuation_sequence_number: Option<SequenceNumber>,
        /// The age of the last record in milliseconds, or 0 if it is the newest.
        pub millis_behind_latest: u64,
        /// The child shards, once the shard has ended.
        pub child_shards: Option<Vec<ChildShard>>,
    }
}

impl SubscribeToShardEvent {
    /// Encodes the event as a frame. Fails if the records exceed the frame size limit.
    pub fn frame(&self, protocol: Protocol) -> Result<Bytes, FrameTooLong> {
        let hint = 512 + self.records.iter().map(Record::size_hint).sum::<usize>();
        let payload = document(self, hint, protocol).map_err(|_| FrameTooLong)?;
        event("SubscribeToShardEvent", &payload, protocol)
    }
}

/// The first frame of the response.
pub fn initial_response(protocol: Protocol) -> Result<Bytes, FrameTooLong> {
    let payload = document(&super::Empty {}, 16, protocol).map_err(|_| FrameTooLong)?;
    event("initial-response", &payload, protocol)
}

/// The frame that ends the response with an error.
pub fn exception(error: &KinesisError, protocol: Protocol) -> Result<Bytes, FrameTooLong> {
    let body = ServiceErrorBody {
        __type: error.kind.name(),
        message: &error.message,
    };
    let payload = document(&body, 256, protocol).map_err(|_| FrameTooLong)?;
    let headers = [
        (":exception-type", error.kind.name()),
        (":content-type", protocol.content_type()),
        (":message-type", "exception"),
    ];
    event_stream::frame(&headers, &payload)
}

fn event(kind: &str, payload: &[u8], protocol: Protocol) -> Result<Bytes, FrameTooLong> {
    let headers = [
        (":event-type", kind),
        (":content-type", protocol.content_type()),
        (":message-type", "event"),
    ];
    event_stream::frame(&headers, payload)
}
