//! Appends records to a log's tail, which is sealed when it is full.

use bytes::Bytes;
use levada_types::Timestamp;
use prost::Message as _;
use prost::encoding::{encoded_len_varint, key_len};

use super::{Log, TAIL_BYTES_MAX, TAIL_SPAN_MAX};
use crate::effects::Effects;
use crate::proto::Record;

/// The field number of `payload` in [`Record`].
const PAYLOAD_FIELD: u32 = 5;

impl Log {
    /// Appends a record, and sets and returns its position. The tail may become sealed. `at` must not decrease.
    pub(crate) fn append(
        &mut self,
        mut record: Record,
        at: Timestamp,
        effects: &mut Effects,
    ) -> u64 {
        record.position = self.next;
        self.push(record.encode_to_vec().into(), at);
        self.close_full_tail(effects);
        record.position
    }

    /// Appends the records of a compressed batch to one block, so that they are tiered and repaired together. The last
    /// record stores `data`, so removing older records never makes a later one unreadable. Returns the bytes that
    /// compression has saved.
    pub(crate) fn append_batch(
        &mut self,
        records: Vec<Record>,
        data: &Bytes,
        at: Timestamp,
        effects: &mut Effects,
    ) -> u64 {
        let (mut uncompressed_bytes, tail_bytes) = (0, self.tail_bytes);
        let count = records.len() as u32;
        for (mut record, records_after) in records.into_iter().zip((0..count).rev()) {
            record.position = self.next;
            let mut slice = record.compressed.take().unwrap_or_default();
            uncompressed_bytes += record.encoded_len() as u64 + payload_field_len(slice.length);
            slice.records_after = records_after;
            record.compressed = Some(slice);
            let mut encoded = record.encode_to_vec();
            if records_after == 0 {
                // A linked block requires the payload to come last, whatever its field number.
                encoded.reserve_exact(prost::encoding::bytes::encoded_len(PAYLOAD_FIELD, data));
                prost::encoding::bytes::encode(PAYLOAD_FIELD, data, &mut encoded);
            }
            self.push(encoded.into(), at);
        }
        let saved = uncompressed_bytes.saturating_sub((self.tail_bytes - tail_bytes) as u64);
        self.tail_saved_bytes = self.tail_saved_bytes.saturating_add(saved);
        self.close_full_tail(effects);
        saved
    }

    /// Consumes a position for a message that is not stored, and returns it. The tail may become sealed.
    pub(crate) fn skip(&mut self, effects: &mut Effects) -> u64 {
        let position = self.next;
        self.next += 1;
        if self.tail.is_empty() {
            self.tail_first = self.next;
            return position;
        }
        self.tail.push_back(None);
        if self.tail.len() >= TAIL_SPAN_MAX {
            self.seal(effects);
        }
        position
    }

    fn push(&mut self, encoded: Bytes, at: Timestamp) {
        let interval = at.as_millis() / self.interval_ms;
        if self.time_index.back().is_none_or(|(_, q)| *q < interval) {
            self.time_index.push_back((self.next, interval));
        }
        self.next += 1;
        self.tail_bytes += encoded.len();
        self.tail.push_back(Some(encoded));
    }

    fn close_full_tail(&mut self, effects: &mut Effects) {
        let bytes = self.tail_saved_bytes.saturating_add(self.tail_bytes as u64);
        if bytes > TAIL_BYTES_MAX as u64 || self.tail.len() >= TAIL_SPAN_MAX {
            self.seal(effects);
        }
    }
}

/// The encoded size of a payload of `length` bytes in a record.
fn payload_field_len(length: u32) -> u64 {
    match u64::from(length) {
        0 => 0,
        length => (key_len(PAYLOAD_FIELD) + encoded_len_varint(length)) as u64 + length,
    }
}
