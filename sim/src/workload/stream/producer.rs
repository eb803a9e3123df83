//! A stream producer: puts small batches and retries unacknowledged records, so some are stored twice. Each partition
//! key has one producer, which waits for a record's acknowledgement before it puts the key's next record.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{RecordOutcome, StreamRecord};

use super::{BLOCK_BYTES, KEYS, digest_of, find, hash_of_key};
use crate::event::Event;
use crate::random::Random;
use crate::stream_event::{Sent, Sequence, StreamEvent};
use crate::trace;
use crate::workload::Shared;

/// The maximum number of records per call.
const RECORDS_MAX: u64 = 4;
/// The maximum delay between calls, in milliseconds.
const DELAY_MS_MAX: u64 = 500;
/// The share of large records, per thousand. They make shards spill from memory to blocks.
const LARGE_PER_MILLE: u64 = 150;
const LARGE_BYTES: usize = 24 * 1024;
/// The share of calls whose records may be compressed, per thousand.
const COMPRESSED_PER_MILLE: u64 = 700;
const ATTEMPTS_MAX: u32 = 8;
/// The share of acknowledged calls that are repeated anyway, per thousand.
const DUPLICATE_PER_MILLE: u64 = 50;

/// A record's summary for the invariants, and the record itself.
type TrackedRecord = (Sent, StreamRecord);

/// Runs until the send phase ends.
pub(super) async fn run(shared: Arc<Shared>, mut random: Random, client_id: u64) {
    let is_tiered = shared.stream.is_tiered.load(Ordering::Relaxed);
    let large_bytes = if is_tiered {
        BLOCK_BYTES / 2
    } else {
        LARGE_BYTES
    };
    while shared.is_sending() {
        let count = random.within(1..=RECORDS_MAX);
        let records: Vec<TrackedRecord> = (0..count)
            .map(|_| {
                let key = client_id * KEYS + random.within(0..=KEYS - 1);
                let size = random.per_mille(LARGE_PER_MILLE).then_some(large_bytes);
                record(shared.take_number(), key, size)
            })
            .collect();
        let mut left = records.clone();
        for _ in 0..ATTEMPTS_MAX {
            left = put(&shared, &mut random, left).await;
            if left.is_empty() {
                break;
            }
        }
        if left.is_empty() && random.per_mille(DUPLICATE_PER_MILLE) {
            put(&shared, &mut random, records).await;
        }
        let pause = random.within(1..=DELAY_MS_MAX);
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
    shared.stream.mark_producer_finished();
}

fn record(number: u64, key: u64, size: Option<usize>) -> TrackedRecord {
    let mut data = number.to_be_bytes().to_vec();
    if let Some(size) = size {
        // A third of a record is noise, so that its size after compression is realistic.
        let mut noise = Random::new(number, "record");
        data.extend((0..size / 24).flat_map(|_| noise.within(0..=u64::MAX).to_be_bytes()));
        data.resize(size, number as u8);
    }
    let sent = Sent {
        number,
        key,
        digest: digest_of(&data),
    };
    let record = StreamRecord {
        span: None,
        hash: hash_of_key(key),
        partition_key: key.to_string(),
        data: Bytes::from(data),
    };
    (sent, record)
}

/// Puts the records once, and returns those that were not acknowledged.
async fn put(
    shared: &Shared,
    random: &mut Random,
    records: Vec<TrackedRecord>,
) -> Vec<TrackedRecord> {
    shared.record(Event::Stream(StreamEvent::PutStarted {
        records: records.iter().map(|(sent, _)| *sent).collect(),
    }));
    let machine = random.index(shared.access.machines());
    let call: Vec<StreamRecord> = records.iter().map(|(_, record)| record.clone()).collect();
    let is_compressed = random.per_mille(COMPRESSED_PER_MILLE);
    let puts = shared.access.call(machine, move |broker| async move {
        let stream = find(&broker).await?;
        if is_compressed {
            broker
                .streams()
                .put_records_compressed(&stream, call)
                .await
                .ok()
        } else {
            broker.streams().put_records(&stream, call).await.ok()
        }
    });
    let Some(Some(puts)) = puts.await else {
        return records;
    };
    let mut left = Vec::new();
    for (known, put) in records.into_iter().zip(puts) {
        let RecordOutcome::Stored {
            shard,
            opened_at,
            position,
            ..
        } = put
        else {
            left.push(known);
            continue;
        };
        shared.record(Event::Stream(StreamEvent::PutAcknowledged {
            number: known.0.number,
            key: known.0.key,
            sequence: Sequence {
                opened_secs: opened_at / 1_000,
                position,
                shard,
            },
            at_ms: trace::now_ms(),
        }));
    }
    left
}
