//! A record on its way to a destination.

use std::sync::Arc;

use bytes::Bytes;
use levada_types::SpanContext;
use levada_wire::kinesis::SequenceNumber;

/// Memory for a dynamic partition key besides its text.
const KEY_OVERHEAD_BYTES: usize = 80;
/// Maximum size of a Kinesis partition key, which has up to 256 characters.
pub(crate) const KINESIS_KEY_BYTES_MAX: usize = 1_024;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Record {
    pub(crate) data: Bytes,
    /// The arrival time.
    pub(crate) at_ms: u64,
    /// The dynamic partition keys that a function returned.
    pub(crate) keys: Vec<(String, String)>,
    /// Identifies the record within its batch, in every attempt.
    pub(crate) number: usize,
    /// The record's location in its Kinesis source. Set only if a Lambda processor or a format conversion needs it.
    pub(crate) origin: Option<Arc<KinesisOrigin>>,
    /// Whether the record failed to decompress.
    pub(crate) is_corrupt: bool,
    /// The span context, if the record is traced.
    pub(crate) span: Option<SpanContext>,
}

/// A record's location in its source stream.
#[derive(Debug, PartialEq)]
pub(crate) struct KinesisOrigin {
    pub(crate) sequence_number: SequenceNumber,
    /// The index within a KPL aggregate.
    pub(crate) subsequence_number: usize,
    pub(crate) partition_key: Arc<str>,
}

impl KinesisOrigin {
    /// Kinesis does not validate the keys inside an aggregate, so an overlong one is truncated.
    pub(crate) fn truncated_key(&self) -> &str {
        &self.partition_key[..self
            .partition_key
            .floor_char_boundary(KINESIS_KEY_BYTES_MAX)]
    }
}

impl Record {
    pub(crate) fn new(data: Bytes, at_ms: u64) -> Self {
        Self {
            data,
            at_ms,
            ..Self::default()
        }
    }

    /// The memory of the data and the dynamic partition keys.
    pub(crate) fn heap_bytes(&self) -> usize {
        let keys = self
            .keys
            .iter()
            .map(|(name, value)| name.len() + value.len() + KEY_OVERHEAD_BYTES);
        self.data.len() + keys.sum::<usize>()
    }
}
