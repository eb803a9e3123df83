//! `GetShardIterator`.

use levada_wire::model::output;
use levada_wire::opaque_token::OpaqueToken;
use levada_wire::protocol::member::EpochTime;

use super::constraint::{SEQUENCE_NUMBER, SHARD_ID};
use super::position::PositionMembers;
use super::shape::{ResponseShape, stream_input, stream_shape};
use super::{KinesisError, Position, ShardIteratorType};
use crate::codec::constraint::Constraints;

stream_input! {
    /// Requests an iterator for a position in a shard.
    pub struct GetShardIteratorRequest {
        /// The shard.
        pub shard_id: Option<String>,
        /// A [`ShardIteratorType`].
        pub shard_iterator_type: Option<String>,
        /// The sequence number, for `AT_SEQUENCE_NUMBER` and `AFTER_SEQUENCE_NUMBER`.
        pub starting_sequence_number: Option<OpaqueToken>,
        /// The time, for `AT_TIMESTAMP`.
        pub timestamp: Option<EpochTime>,
        /// Whether to only validate and authorize the request.
        pub dry_run: Option<bool>,
    }
}

impl GetShardIteratorRequest {
    /// The validated starting position.
    pub fn position(&self) -> Result<Position<'_>, KinesisError> {
        let members = PositionMembers {
            kind: self.shard_iterator_type.as_deref(),
            number: self.starting_sequence_number.as_deref(),
            time: self.timestamp,
        };
        members.position()
    }
}

stream_shape!(
    GetShardIteratorRequest,
    |request, violations| {
        violations.text("shardId", &request.shard_id, &SHARD_ID.required());
        let kind = &request.shard_iterator_type;
        violations.required("shardIteratorType", kind);
        violations.one_of::<ShardIteratorType>("shardIteratorType", kind);
        let number = &request.starting_sequence_number;
        violations.text("startingSequenceNumber", number, &SEQUENCE_NUMBER);
    },
    fn check_arguments(&self) -> Result<(), KinesisError> {
        self.position().map(|_| ())
    }
);

output! {
    /// The response with the iterator.
    pub struct GetShardIteratorResponse {
        /// An opaque token of at most 512 characters, valid for 5 minutes.
        pub shard_iterator: String,
    }
}

impl ResponseShape for GetShardIteratorResponse {
    fn size_hint(&self) -> usize {
        64 + self.shard_iterator.len()
    }
}
