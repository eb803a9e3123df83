//! The constraints of Kinesis's model.
//!
//! Violations quote the values of older members, but not those of record data or of members added since 2026 (queues
//! and the distribution strategy): see [`Violations::unquoted`]. This was recorded for some members, and is assumed for
//! similar ones.

use std::collections::BTreeMap;

use levada_types::limits::{
    ENCRYPTION_KEY_ID_LEN_MAX, PARTITION_KEY_LEN_MAX, SHARD_ID_LEN_MAX, SHARD_ITERATOR_LEN_MAX,
    STREAM_ARN_LEN_MAX, STREAM_NAME_LEN_MAX, STREAM_RECEIPT_LEN_MAX, STREAM_TAG_KEYS_MAX,
    STREAM_TAGS_MAX, STREAM_TOKEN_LEN_MAX, TAG_KEY_LEN_MAX, TAG_VALUE_LEN_MAX,
};
use levada_wire::model::{Text, Violations, list};
use levada_wire::protocol::member::Blob;

use super::{KinesisError, KinesisErrorKind, pattern};

/// `StreamName` and `ConsumerName`.
pub(super) const STREAM_NAME: Text = Text::new(Some(&pattern::NAME), 1, STREAM_NAME_LEN_MAX);
/// `ShardId`.
pub(super) const SHARD_ID: Text = Text::new(Some(&pattern::NAME), 1, SHARD_ID_LEN_MAX);
/// `StreamARN`.
pub(super) const STREAM_ARN: Text = Text::new(Some(&pattern::STREAM_ARN), 1, STREAM_ARN_LEN_MAX);
/// `QueueARN`.
pub(super) const QUEUE_ARN: Text = Text::new(Some(&pattern::QUEUE_ARN), 1, STREAM_ARN_LEN_MAX);
/// `ChannelName`.
pub(super) const CHANNEL_NAME: Text = Text::new(Some(&pattern::NAME), 1, STREAM_NAME_LEN_MAX);
/// `ChannelARN`.
pub(super) const CHANNEL_ARN: Text = Text::new(Some(&pattern::CHANNEL_ARN), 1, STREAM_ARN_LEN_MAX);
/// `ReceiptHandle`.
pub(super) const RECEIPT_HANDLE: Text = Text::new(None, 1, STREAM_RECEIPT_LEN_MAX);
/// `ConsumerARN`.
pub(super) const CONSUMER_ARN: Text =
    Text::new(Some(&pattern::CONSUMER_ARN), 1, STREAM_ARN_LEN_MAX);
/// `ResourceARN`.
pub(super) const RESOURCE_ARN: Text =
    Text::new(Some(&pattern::RESOURCE_ARN), 1, STREAM_ARN_LEN_MAX);
/// `PartitionKey`.
pub(super) const PARTITION_KEY: Text = Text::new(None, 1, PARTITION_KEY_LEN_MAX);
/// `HashKey`.
pub(super) const HASH_KEY: Text = Text::new(Some(&pattern::HASH_KEY), 0, usize::MAX);
/// `SequenceNumber`.
pub(super) const SEQUENCE_NUMBER: Text = Text::new(Some(&pattern::SEQUENCE_NUMBER), 0, usize::MAX);
/// `ShardIterator`.
pub(super) const SHARD_ITERATOR: Text = Text::new(None, 1, SHARD_ITERATOR_LEN_MAX);
/// `NextToken`.
pub(super) const NEXT_TOKEN: Text = Text::new(None, 1, STREAM_TOKEN_LEN_MAX);
/// `TagKey`.
pub(super) const TAG_KEY: Text = Text::new(None, 1, TAG_KEY_LEN_MAX);
/// `KeyId`.
pub(super) const KEY_ID: Text = Text::new(None, 1, ENCRYPTION_KEY_ID_LEN_MAX);
const STREAM_ID: Text = Text::new(None, 1, 24);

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
    /// Checks tags to add.
    fn tags(&mut self, tags: &Option<BTreeMap<String, String>>);
    /// Checks the keys of tags to remove.
    fn tag_keys(&mut self, keys: &Option<Vec<String>>);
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
        // AWS shows the members by their classes and addresses.
        let formatted = match len {
            0 => "[]".to_owned(),
            n => format!("[{n} of com.amazonaws.kinesis.v20131202.{shape}]"),
        };
        self.length(path, &formatted, len, 1..=count_max);
    }

    fn tags(&mut self, tags: &Option<BTreeMap<String, String>>) {
        let Some(tags) = tags else { return };
        let pairs: Vec<String> = tags.iter().map(|(k, v)| format!("{k}={v}")).collect();
        let formatted = format!("{{{}}}", pairs.join(", "));
        self.length("tags", &formatted, tags.len(), 1..=STREAM_TAGS_MAX);
        let lengths = |what: &str, min: usize, max: usize| {
            format!(
                "{what} must satisfy constraint: [Member must have length less than or equal to {max}, \
                 Member must have length greater than or equal to {min}]"
            )
        };
        let key_fits = |k: &String| (1..=TAG_KEY_LEN_MAX).contains(&k.chars().count());
        if !tags.keys().all(key_fits) {
            self.add(
                "tags",
                Some(&formatted),
                lengths("Map keys", 1, TAG_KEY_LEN_MAX),
            );
        }
        if !tags
            .values()
            .all(|v| v.chars().count() <= TAG_VALUE_LEN_MAX)
        {
            self.add(
                "tags",
                Some(&formatted),
                lengths("Map value", 0, TAG_VALUE_LEN_MAX),
            );
        }
    }

    fn tag_keys(&mut self, keys: &Option<Vec<String>>) {
        self.required("tagKeys", keys);
        let Some(keys) = keys else { return };
        let formatted = list(keys);
        self.length("tagKeys", &formatted, keys.len(), 1..=STREAM_TAG_KEYS_MAX);
        if !keys
            .iter()
            .all(|k| (1..=TAG_KEY_LEN_MAX).contains(&k.chars().count()))
        {
            let constraint = format!(
                "Member must satisfy constraint: [Member must have length less than or equal to {TAG_KEY_LEN_MAX}, \
                 Member must have length greater than or equal to 1]"
            );
            self.add("tagKeys", Some(&formatted), constraint);
        }
    }
}
