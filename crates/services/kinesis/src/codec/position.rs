//! From where a shard is read: the members of `GetShardIterator` and the structure of `SubscribeToShard`.

use levada_wire::model::{Values, values};
use levada_wire::protocol::member::EpochTime;

use super::KinesisError;

values! {
    /// How a position is given. In the order in which AWS lists them.
    pub enum ShardIteratorType {
        /// After a record.
        AfterSequenceNumber = "AFTER_SEQUENCE_NUMBER",
        /// After what is there now.
        #[default]
        Latest = "LATEST",
        /// At the first record of a time, or later.
        AtTimestamp = "AT_TIMESTAMP",
        /// At a record.
        AtSequenceNumber = "AT_SEQUENCE_NUMBER",
        /// At the oldest record that there is.
        TrimHorizon = "TRIM_HORIZON",
    }
}

/// From where a shard is read. Whether a sequence number is one is said where the shard is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position<'a> {
    /// From that record on.
    AtSequenceNumber(&'a str),
    /// From the one after it.
    AfterSequenceNumber(&'a str),
    /// From the first that arrived at that time or later.
    AtTimestamp(EpochTime),
    /// From the oldest.
    TrimHorizon,
    /// From the next that will come.
    Latest,
}

/// A position as a request gives it. The type has been found to be one of the set.
pub(super) struct PositionMembers<'a> {
    pub(super) kind: Option<&'a str>,
    pub(super) number: Option<&'a str>,
    pub(super) time: Option<EpochTime>,
}

impl<'a> PositionMembers<'a> {
    /// The position, if the members go together.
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

/// `SubscribeToShard` has another name for the member, and is answered in the same words.
fn mismatch(kind: ShardIteratorType, and: &str) -> KinesisError {
    let kind = kind.as_str();
    KinesisError::invalid_argument(format!(
        "Must either specify (1) AT_SEQUENCE_NUMBER or AFTER_SEQUENCE_NUMBER and StartingSequenceNumber or (2) \
         TRIM_HORIZON or LATEST and no StartingSequenceNumber. Request specified {kind} {and} StartingSequenceNumber."
    ))
}
