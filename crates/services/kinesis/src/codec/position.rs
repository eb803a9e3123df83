//! The starting position in a shard, as specified in `GetShardIterator` and `SubscribeToShard`.

use levada_wire::model::{Values, values};
use levada_wire::protocol::member::EpochTime;

use super::KinesisError;

values! {
    /// The type of a starting position. The variants are in the order in which AWS lists them.
    pub enum ShardIteratorType {
        /// After the record with a given sequence number.
        AfterSequenceNumber = "AFTER_SEQUENCE_NUMBER",
        /// After the newest record.
        #[default]
        Latest = "LATEST",
        /// At the first record at or after a timestamp.
        AtTimestamp = "AT_TIMESTAMP",
        /// At the record with a given sequence number.
        AtSequenceNumber = "AT_SEQUENCE_NUMBER",
        /// At the oldest retained record.
        TrimHorizon = "TRIM_HORIZON",
    }
}

/// A starting position. The sequence number is validated later, once the shard is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position<'a> {
    /// Starts at this record.
    AtSequenceNumber(&'a str),
    /// Starts after this record.
    AfterSequenceNumber(&'a str),
    /// Starts at the first record that arrived at or after this time.
    AtTimestamp(EpochTime),
    /// Starts at the oldest record.
    TrimHorizon,
    /// Starts after the newest record.
    Latest,
}

/// The request members that specify a position. The type has already been validated.
pub(super) struct PositionMembers<'a> {
    pub(super) kind: Option<&'a str>,
    pub(super) number: Option<&'a str>,
    pub(super) time: Option<EpochTime>,
}

impl<'a> PositionMembers<'a> {
    /// Returns the position, or an error if the members conflict.
    pub(super) fn position(&self) -> Result<Position<'a>, KinesisError> {
        let kind = self
            .kind
            .and_then(ShardIteratorType::from_name)
            .unwrap_or_default();
        match (kind, self.number) {
            (ShardIteratorType::AtSequenceNumber, Some(number)) => {
                Ok(Position::AtSequenceNumber(number))
            }
            (ShardIteratorType::AfterSequenceNumber, Some(number)) => {
                Ok(Position::AfterSequenceNumber(number))
            }
            (ShardIteratorType::AtSequenceNumber | ShardIteratorType::AfterSequenceNumber, None) => {
                Err(mismatch(kind, "and no"))
            }
            (_, Some(_)) => Err(mismatch(kind, "and also a")),
            (ShardIteratorType::TrimHorizon, None) => Ok(Position::TrimHorizon),
            (ShardIteratorType::Latest, None) => Ok(Position::Latest),
            (ShardIteratorType::AtTimestamp, None) => {
                self.time.map(Position::AtTimestamp).ok_or_else(|| {
                    KinesisError::invalid_argument(
                        "Must specify timestampInMillis parameter for iterator of type AT_TIMESTAMP. Current request has no timestamp parameter.",
                    )
                })
            }
        }
    }
}

/// The error for conflicting members. `SubscribeToShard` names the member differently, but has the same message.
fn mismatch(kind: ShardIteratorType, and: &str) -> KinesisError {
    let kind = kind.as_str();
    KinesisError::invalid_argument(format!(
        "Must either specify (1) AT_SEQUENCE_NUMBER or AFTER_SEQUENCE_NUMBER and StartingSequenceNumber or (2) \
         TRIM_HORIZON or LATEST and no StartingSequenceNumber. Request specified {kind} {and} StartingSequenceNumber."
    ))
}
