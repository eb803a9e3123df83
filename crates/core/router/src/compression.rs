//! Compresses the stream records of one request before they are proposed, and decompresses them for readers (ADR 90).
//!
//! Replicas store a compressed batch without inspecting it. Each record still has its own position and metadata, and a
//! [`BatchSlice`] that locates its data in the batch.

use bytes::Bytes;
use levada_engine::proto::{BatchSlice, BatchedRecord, CompressedBatch, NewRecord, Record};
use levada_types::ResourceId;
use levada_types::limits::RECORDS_BYTES_MAX;
use lz4_flex::block;

/// Maximum uncompressed size of a batch, unless it has only one record. Reading one record decompresses its whole batch,
/// and LZ4 finds no matches at a greater distance.
const BATCH_BYTES_MAX: usize = 64 * 1024;
/// Maximum uncompressed size of any batch.
const DECOMPRESSED_BYTES_MAX: usize = RECORDS_BYTES_MAX;
/// Less data than this is not compressed, because it rarely shrinks.
const COMPRESSIBLE_BYTES_MIN: usize = 512;
/// A large request is compressed only if a prefix of this size shrinks, so that incompressible data costs little time.
const SAMPLE_BYTES: usize = 4 * 1024;
/// An upper bound of the bytes that a record needs to locate its data in a batch.
const RECORD_OVERHEAD_BYTES: usize = 20;
/// Records are stored compressed only if that saves at least this fraction of their data.
const SAVING_DIVISOR_MAX: usize = 8;

/// Compresses consecutive records of one shard. Returns `None` if they should be stored uncompressed.
///
/// All records must come from one caller, because the compressed size reveals how similar they are.
pub fn compress(records: &[NewRecord]) -> Option<Vec<CompressedBatch>> {
    let lengths = || records.iter().map(|record| record.data.len());
    let bytes: usize = lengths().sum();
    if bytes < COMPRESSIBLE_BYTES_MIN || lengths().any(|length| length > DECOMPRESSED_BYTES_MAX) {
        return None;
    }
    if bytes > 4 * SAMPLE_BYTES && !is_sample_compressible(records) {
        return None;
    }
    let mut budget =
        compressed_bytes_max(bytes).checked_sub(records.len() * RECORD_OVERHEAD_BYTES)?;
    let (mut batches, mut rest) = (Vec::new(), records);
    let mut joined = Vec::with_capacity(bytes.min(BATCH_BYTES_MAX));
    while !rest.is_empty() {
        let batch;
        (batch, rest) = rest.split_at(batch_len(rest));
        let data = if let [only] = batch {
            block::compress_prepend_size(&only.data)
        } else {
            joined.clear();
            for record in batch {
                joined.extend_from_slice(&record.data);
            }
            block::compress_prepend_size(&joined)
        };
        budget = budget.checked_sub(data.len())?;
        let records = batch.iter().map(|record| BatchedRecord {
            partition_key: record.partition_key.clone(),
            length: record.data.len() as u32,
            trace: record.trace.clone(),
        });
        batches.push(CompressedBatch {
            records: records.collect(),
            data: data.into(),
        });
    }
    Some(batches)
}

const fn compressed_bytes_max(bytes: usize) -> usize {
    bytes - bytes / SAVING_DIVISOR_MAX
}

fn is_sample_compressible(records: &[NewRecord]) -> bool {
    let mut sample = Vec::with_capacity(SAMPLE_BYTES);
    for record in records {
        sample
            .extend_from_slice(&record.data[..record.data.len().min(SAMPLE_BYTES - sample.len())]);
    }
    block::compress(&sample).len() <= compressed_bytes_max(sample.len())
}

/// The number of leading records that form the next batch.
fn batch_len(records: &[NewRecord]) -> usize {
    let mut bytes = 0;
    let fits = |record: &&NewRecord| {
        bytes += record.data.len();
        bytes <= BATCH_BYTES_MAX
    };
    records.iter().take_while(fits).count().max(1)
}

/// A stored batch is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("failed to decompress the record at position {0}")]
pub struct InvalidBatch(u64);

/// Restores the data of compressed records. It retains the last batch, so that consecutive records share one
/// decompression and its memory.
#[derive(Default)]
pub struct Decompressor {
    /// The shard and the position of the batch's last record.
    batch: Option<(ResourceId, u64)>,
    data: Bytes,
}

impl Decompressor {
    /// The position of the record that must be passed to [`Self::load`] before `record` can be restored, if any.
    pub fn position_to_load(&self, log: ResourceId, record: &Record) -> Option<u64> {
        let last = last_position(record, record.compressed?);
        (self.batch != Some((log, last))).then_some(last)
    }

    /// Decompresses the batch that ends with the record `last`.
    ///
    /// # Errors
    /// The record's payload is not a valid batch.
    pub fn load(&mut self, log: ResourceId, last: &Record) -> Result<(), InvalidBatch> {
        let data = decompress(&last.payload).ok_or(InvalidBatch(last.position))?;
        (self.batch, self.data) = (Some((log, last.position)), data.into());
        Ok(())
    }

    /// Returns the record with its data as its payload. An uncompressed record is returned unchanged.
    ///
    /// # Errors
    /// The loaded batch does not contain the record's data.
    pub fn restore(&self, log: ResourceId, mut record: Record) -> Result<Record, InvalidBatch> {
        let Some(slice) = record.compressed.take() else {
            return Ok(record);
        };
        let start = slice.offset as usize;
        let end = start.saturating_add(slice.length as usize);
        if self.batch != Some((log, last_position(&record, slice))) || end > self.data.len() {
            return Err(InvalidBatch(record.position));
        }
        record.payload = self.data.slice(start..end);
        Ok(record)
    }
}

fn last_position(record: &Record, slice: BatchSlice) -> u64 {
    record.position.saturating_add(slice.records_after.into())
}

fn decompress(compressed: &[u8]) -> Option<Vec<u8>> {
    let (size, block) = block::uncompressed_size(compressed).ok()?;
    if size > DECOMPRESSED_BYTES_MAX {
        return None;
    }
    let mut data = vec![0; size];
    (block::decompress_into(block, &mut data).ok()? == size).then_some(data)
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    const LOG: ResourceId = levada_types::ResourceId(3);

    fn new_record(data: Vec<u8>) -> NewRecord {
        NewRecord {
            data: data.into(),
            ..NewRecord::default()
        }
    }

    fn noise(random: &mut StdRng, length: usize) -> Vec<u8> {
        (0..length).map(|_| random.random()).collect()
    }

    /// The record at position 1 that is the whole of a batch.
    fn stored(payload: Bytes, offset: u32, length: u32) -> Record {
        Record {
            position: 1,
            payload,
            compressed: Some(BatchSlice {
                records_after: 0,
                offset,
                length,
            }),
            ..Record::default()
        }
    }

    fn restore(record: Record) -> Result<Bytes, InvalidBatch> {
        let mut decompressor = Decompressor::default();
        decompressor.load(LOG, &record)?;
        Ok(decompressor.restore(LOG, record)?.payload)
    }

    #[test]
    fn records_are_restored_from_batches_of_bounded_size() {
        let mut random = StdRng::seed_from_u64(1);
        let lengths = [0, 1, 900, 30_000, BATCH_BYTES_MAX, BATCH_BYTES_MAX + 1];
        let records = Vec::from_iter((0..60).map(|_| {
            let mut data = noise(&mut random, 50).repeat(2_000);
            data.truncate(lengths[random.random_range(0..lengths.len())]);
            new_record(data)
        }));
        let mut restored = Vec::new();
        for batch in compress(&records).expect("compressible records") {
            let mut offset = 0;
            for record in &batch.records {
                restored.push(restore(stored(batch.data.clone(), offset, record.length)).unwrap());
                offset += record.length;
            }
            assert!(offset as usize <= BATCH_BYTES_MAX || batch.records.len() == 1);
        }
        assert!(
            restored
                .iter()
                .eq(records.iter().map(|record| &record.data))
        );
    }

    #[test]
    fn data_that_does_not_shrink_enough_is_not_compressed() {
        let mut random = StdRng::seed_from_u64(2);
        let compressible = new_record(vec![0; SAMPLE_BYTES]);
        for records in [
            vec![new_record(vec![0; COMPRESSIBLE_BYTES_MIN - 1])],
            vec![new_record(vec![0; DECOMPRESSED_BYTES_MAX + 1])],
            vec![new_record(vec![0; RECORD_OVERHEAD_BYTES]); 500],
            vec![new_record(noise(&mut random, 1_000))],
            vec![compressible, new_record(noise(&mut random, 100_000))],
        ] {
            assert!(
                compress(&records).is_none(),
                "{} bytes",
                records[0].data.len()
            );
        }
    }

    #[test]
    fn oversized_batch_and_slice_beyond_the_batch_are_rejected() {
        let batch = |length| Bytes::from(block::compress_prepend_size(&vec![0; length]));
        assert!(restore(stored(batch(DECOMPRESSED_BYTES_MAX), 0, 1)).is_ok());
        assert!(restore(stored(batch(DECOMPRESSED_BYTES_MAX + 1), 0, 1)).is_err());
        assert!(restore(stored(batch(10), 9, 2)).is_err());
        assert!(restore(stored(batch(10), u32::MAX, u32::MAX)).is_err());
    }

    #[test]
    fn batch_of_another_shard_is_never_used() {
        let record = stored(block::compress_prepend_size(b"secret").into(), 0, 6);
        let (mut decompressor, other) = (Decompressor::default(), levada_types::ResourceId(4));
        decompressor.load(LOG, &record).unwrap();
        assert_eq!(decompressor.position_to_load(LOG, &record), None);
        assert_eq!(decompressor.position_to_load(other, &record), Some(1));
        assert_eq!(decompressor.restore(other, record), Err(InvalidBatch(1)));
    }

    #[test]
    fn damaged_batch_yields_an_error_or_the_requested_length() {
        let mut random = StdRng::seed_from_u64(3);
        let valid = block::compress_prepend_size(&noise(&mut random, 40).repeat(25));
        let mut rejected = 0;
        for _ in 0..500 {
            let mut damaged = valid.clone();
            damaged[random.random_range(0..valid.len())] = random.random();
            match restore(stored(damaged.into(), 0, 1_000)) {
                Ok(data) => assert_eq!(data.len(), 1_000),
                Err(_) => rejected += 1,
            }
        }
        assert!(rejected > 0);
    }
}
