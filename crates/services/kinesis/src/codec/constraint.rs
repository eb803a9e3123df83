//! The constraints of the hand-written requests, and the checks that the generated ones also call.
//!
//! Violation messages quote the invalid value, except for record data and for members added since 2026 (queues and the
//! distribution strategy): see [`Violations::unquoted`]. This was recorded from AWS for some members, and is assumed
//! for similar ones.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use levada_types::limits::{
    PARTITION_KEY_LEN_MAX, SHARD_ID_LEN_MAX, SHARD_ITERATOR_LEN_MAX, STREAM_ARN_LEN_MAX,
    STREAM_NAME_LEN_MAX, STREAM_RECEIPT_LEN_MAX,
};
use levada_wire::model::{Text, Violations, list};
use levada_wire::protocol::member::Blob;

use super::{KinesisError, KinesisErrorKind, pattern};

/// The constraints of `StreamName`.
pub(super) const STREAM_NAME: Text = Text::new(Some(&pattern::NAME), 1, STREAM_NAME_LEN_MAX);
/// The constraints of `ShardId`.
pub(super) const SHARD_ID: Text = Text::new(Some(&pattern::NAME), 1, SHARD_ID_LEN_MAX);
/// The constraints of `StreamARN`.
pub(super) const STREAM_ARN: Text = Text::new(Some(&pattern::STREAM_ARN), 1, STREAM_ARN_LEN_MAX);
/// The constraints of `QueueARN`.
pub(super) const QUEUE_ARN: Text = Text::new(Some(&pattern::QUEUE_ARN), 1, STREAM_ARN_LEN_MAX);
/// The constraints of `ReceiptHandle`.
pub(super) const RECEIPT_HANDLE: Text = Text::new(None, 1, STREAM_RECEIPT_LEN_MAX);
/// The constraints of `ConsumerARN`.
pub(super) const CONSUMER_ARN: Text =
    Text::new(Some(&pattern::CONSUMER_ARN), 1, STREAM_ARN_LEN_MAX);
/// The constraints of `PartitionKey`.
pub(super) const PARTITION_KEY: Text = Text::new(None, 1, PARTITION_KEY_LEN_MAX);
/// The constraints of `HashKey`.
pub(super) const HASH_KEY: Text = Text::new(Some(&pattern::HASH_KEY), 0, usize::MAX);
/// The constraints of `SequenceNumber`.
pub(super) const SEQUENCE_NUMBER: Text = Text::new(Some(&pattern::SEQUENCE_NUMBER), 0, usize::MAX);
/// The constraints of `ShardIterator`.
pub(super) const SHARD_ITERATOR: Text = Text::new(None, 1, SHARD_ITERATOR_LEN_MAX);
const STREAM_ID: Text = Text::new(None, 1, 24);

/// The minimum and maximum number of characters or elements.
type Lengths = RangeInclusive<usize>;

/// The constraints that only Kinesis has.
pub(crate) trait Constraints {
    fn stream_id(&mut self, id: &Option<String>);
    /// Returns a `ValidationException` if there are any violations.
    fn finish(self) -> Result<(), KinesisError>;
    /// Checks the size of record data. `bytes_max` is the stream's limit, or the service maximum if the stream is not
    /// yet known.
    fn data(&mut self, path: &str, value: &Option<Blob>, bytes_max: usize);
    /// Checks the length of a list of structures. `shape` is their name in the model.
    fn structures(&mut self, path: &str, shape: &str, len: usize, count_max: usize);
    /// Checks the lengths of a map, its keys and its values.
    fn text_map(
        &mut self,
        path: &str,
        map: &Option<BTreeMap<String, String>>,
        count: Lengths,
        keys: Lengths,
        values: Lengths,
    );
    /// Checks the lengths of a list and its strings.
    fn text_list(&mut self, path: &str, texts: &Option<Vec<String>>, count: Lengths, each: Lengths);
}

impl Constraints for Violations {
    fn stream_id(&mut self, id: &Option<String>) {
        self.text("streamId", id, &STREAM_ID);
    }

    fn finish(self) -> Result<(), KinesisError> {
        match self.message() {
            None => Ok(()),
            Some(message) => Err(KinesisError::new(KinesisErrorKind::Validation, message)),
        }
    }

    fn data(&mut self, path: &str, value: &Option<Blob>, bytes_max: usize) {
        if self.required(path, value) {
            let len = value.as_ref().map_or(0, |data| data.0.len());
            self.unquoted(|violations| violations.length(path, &"", len, 0..=bytes_max));
        }
    }

    fn structures(&mut self, path: &str, shape: &str, len: usize, count_max: usize) {
        // AWS's message prints the list elements as Java class names and object addresses.
        let formatted = match len {
            0 => "[]".to_owned(),
            n => format!("[{n} of com.amazonaws.kinesis.v20131202.{shape}]"),
        };
        self.length(path, &formatted, len, 1..=count_max);
    }

    fn text_map(
        &mut self,
        path: &str,
        map: &Option<BTreeMap<String, String>>,
        count: Lengths,
        keys: Lengths,
        values: Lengths,
    ) {
        let Some(map) = map else { return };
        let pairs: Vec<String> = map.iter().map(|(k, v)| format!("{k}={v}")).collect();
        let formatted = format!("{{{}}}", pairs.join(", "));
        self.length(path, &formatted, map.len(), count);
        if let Some(constraint) = violated_length_constraint("Map keys", map.keys(), &keys) {
            self.add(path, Some(&formatted), constraint);
        }
        if let Some(constraint) = violated_length_constraint("Map value", map.values(), &values) {
            self.add(path, Some(&formatted), constraint);
        }
    }

    fn text_list(
        &mut self,
        path: &str,
        texts: &Option<Vec<String>>,
        count: Lengths,
        each: Lengths,
    ) {
        let Some(texts) = texts else { return };
        let formatted = list(texts);
        self.length(path, &formatted, texts.len(), count);
        if let Some(constraint) = violated_length_constraint("Member", texts.iter(), &each) {
            self.add(path, Some(&formatted), constraint);
        }
    }
}

/// Returns the violated length constraint, if any of the strings has an invalid length. `part` names them in the
/// message.
fn violated_length_constraint<'a>(
    part: &str,
    mut texts: impl Iterator<Item = &'a String>,
    lengths: &Lengths,
) -> Option<String> {
    let (min, max) = (lengths.start(), lengths.end());
    texts.any(|text| !lengths.contains(&text.chars().count())).then(|| {
        format!(
            "{part} must satisfy constraint: [Member must have length less than or equal to {max}, \
             Member must have length greater than or equal to {min}]"
        )
    })
}
