//! Record positions and checkpoints within a shard. No I/O.

use std::cmp::Ordering;
use std::fmt;

/// A sequence number, compared numerically. It is stored as decimal digits because it can exceed
/// 128 bits.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SequenceNumber(String);

impl SequenceNumber {
    /// Parses a sequence number. Returns `None` unless the text consists of digits.
    pub fn parse(text: &str) -> Option<Self> {
        let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let significant = text.trim_start_matches('0');
        let retained = if significant.is_empty() {
            "0"
        } else {
            significant
        };
        digits.then(|| Self(retained.to_owned()))
    }

    /// Returns the number as a decimal string.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Ord for SequenceNumber {
    fn cmp(&self, other: &Self) -> Ordering {
        // Without leading zeros the longer one is the greater one.
        let by_length = self.0.len().cmp(&other.0.len());
        by_length.then_with(|| self.0.cmp(&other.0))
    }
}

impl PartialOrd for SequenceNumber {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for SequenceNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The position of a user record in a shard.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The sequence number of the Kinesis record that contains the user record.
    pub sequence_number: SequenceNumber,
    /// The index within an aggregated record, or 0 if the record is not aggregated.
    pub sub_sequence_number: u64,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.sequence_number, self.sub_sequence_number)
    }
}

/// A shard's processing progress, as stored in its lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Checkpoint {
    /// No records processed; start at the oldest record.
    TrimHorizon,
    /// No records processed; read only new records.
    Latest,
    /// No records processed; start at the application's configured timestamp.
    AtTimestamp,
    /// Processed up to and including this user record.
    At(Position),
    /// The shard is closed and fully processed, so its child shards may be read.
    ShardEnd,
}

impl Checkpoint {
    /// Parses a lease's `checkpoint` and `checkpointSubSequenceNumber` attributes. Returns `None`
    /// if they are invalid.
    pub fn parse(checkpoint: &str, sub_sequence_number: u64) -> Option<Self> {
        Some(match checkpoint {
            "TRIM_HORIZON" => Self::TrimHorizon,
            "LATEST" => Self::Latest,
            "AT_TIMESTAMP" => Self::AtTimestamp,
            "SHARD_END" => Self::ShardEnd,
            number => Self::At(Position {
                sequence_number: SequenceNumber::parse(number)?,
                sub_sequence_number,
            }),
        })
    }

    /// Returns the value of the lease's `checkpoint` attribute.
    pub fn word(&self) -> &str {
        match self {
            Self::TrimHorizon => "TRIM_HORIZON",
            Self::Latest => "LATEST",
            Self::AtTimestamp => "AT_TIMESTAMP",
            Self::At(position) => position.sequence_number.as_str(),
            Self::ShardEnd => "SHARD_END",
        }
    }

    /// Returns the value of the lease's `checkpointSubSequenceNumber` attribute.
    pub fn sub_sequence_number(&self) -> u64 {
        match self {
            Self::At(position) => position.sub_sequence_number,
            _ => 0,
        }
    }

    /// Returns whether this checkpoint marks the record as processed.
    pub fn covers(&self, record: &Position) -> bool {
        match self {
            Self::At(done) => record <= done,
            Self::ShardEnd => true,
            Self::TrimHorizon | Self::Latest | Self::AtTimestamp => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn at(sequence: &str, sub: u64) -> Position {
        Position {
            sequence_number: SequenceNumber::parse(sequence).unwrap(),
            sub_sequence_number: sub,
        }
    }

    #[test]
    fn checkpoint_in_aggregated_record_covers_earlier_user_records() {
        let done = Checkpoint::At(at(
            "49590338271490256608559692538361571095921575989136588898",
            3,
        ));
        let next = "49590338271490256608559692540925702759324208523137515618";
        let this = done.word().to_owned();
        assert!(done.covers(&at(&this, 0)) && done.covers(&at(&this, 3)));
        assert!(!done.covers(&at(&this, 4)) && !done.covers(&at(next, 0)));
    }

    #[test]
    fn unknown_checkpoint_is_rejected() {
        assert_eq!(Checkpoint::parse("SOMETHING", 0), None);
        assert_eq!(Checkpoint::parse("", 0), None);
    }

    proptest! {
        #[test]
        fn sequence_numbers_are_ordered_as_numbers(a: u128, b: u128) {
            let parse = |number: u128| SequenceNumber::parse(&format!("{number:040}")).unwrap();
            prop_assert_eq!(parse(a).cmp(&parse(b)), a.cmp(&b));
        }

        #[test]
        fn checkpoint_round_trips_through_text(sequence: u128, sub: u64) {
            let checkpoint = Checkpoint::At(at(&sequence.to_string(), sub));
            let read = Checkpoint::parse(checkpoint.word(), checkpoint.sub_sequence_number());
            prop_assert_eq!(read, Some(checkpoint));
        }
    }
}
