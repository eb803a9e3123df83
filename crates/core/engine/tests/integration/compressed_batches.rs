//! Tests how a shard stores compressed batches. The engine never decompresses them, so their data is arbitrary here.

use levada_engine::proto::{self, BatchSlice, command, outcome};
use levada_types::{ResourceId, Timestamp};

use crate::support::Node;

const LOG: u64 = 9;
const MINUTE_MS: u64 = 60_000;
const RECORD_BYTES: u32 = 1_000;
const COMPRESSED: [u8; 900] = [7; 900];

fn shard(records_per_s: u64) -> Node {
    let config = Some(proto::ShardConfig {
        log: LOG,
        version: 1,
        retention_ms: 10 * MINUTE_MS,
        records_per_s,
        ..proto::ShardConfig::default()
    });
    let mut node = Node::new(1);
    node.apply_one(
        Timestamp::ZERO,
        command::Kind::ConfigureShard(proto::ConfigureShard { config }),
    );
    node
}

fn put(node: &mut Node, at_ms: u64, put: proto::PutRecords) -> Vec<u64> {
    let command = command::Kind::PutRecords(proto::PutRecords { log: LOG, ..put });
    match node.apply_one(Timestamp::from_millis(at_ms), command) {
        outcome::Kind::PutRecords(put) => put.positions,
        other => panic!("{other:?}"),
    }
}

fn put_batch(node: &mut Node, at_ms: u64, count: usize) -> Vec<u64> {
    let record = proto::BatchedRecord {
        length: RECORD_BYTES,
        ..proto::BatchedRecord::default()
    };
    let batches = vec![proto::CompressedBatch {
        records: vec![record; count],
        data: COMPRESSED[..].into(),
    }];
    put(
        node,
        at_ms,
        proto::PutRecords {
            batches,
            ..proto::PutRecords::default()
        },
    )
}

/// The size that quotas count, while no block is sealed.
fn usage(node: &Node) -> u64 {
    let stored: u64 = node
        .partition
        .footprints()
        .map(|log| log.tail_bytes())
        .sum();
    stored + node.partition.saved_bytes(ResourceId(LOG))
}

#[test]
fn block_is_sealed_by_uncompressed_size_and_only_between_batches() {
    let mut node = shard(0);
    for _ in 0..4 {
        put_batch(&mut node, 1, 60);
        assert!(node.effects.sealed.is_empty());
    }
    put_batch(&mut node, 1, 60);
    let [sealed] = &node.effects.sealed[..] else {
        panic!("expected one block");
    };
    assert_eq!(sealed.records.len(), 300);
    // A linked block requires the payload to be the record's last field.
    assert!(sealed.records[299].1.ends_with(&COMPRESSED));
    assert_eq!(
        node.effects.payloads,
        [(ResourceId(LOG), 300, COMPRESSED[..].into())]
    );
}

#[test]
fn last_accepted_record_stores_a_partly_throttled_batch() {
    let mut node = shard(2);
    assert_eq!(put_batch(&mut node, 1, 3), [1, 2, 0]);
    assert_eq!(put_batch(&mut node, 2, 2), [0, 0]);
    let stored = [1, 2].map(|position| {
        let record = node.record(LOG, position).expect("a record");
        (record.compressed, record.payload.len())
    });
    let slice = |records_after, offset| {
        Some(BatchSlice {
            records_after,
            offset,
            length: RECORD_BYTES,
        })
    };
    assert_eq!(
        stored,
        [(slice(1, 0), 0), (slice(0, RECORD_BYTES), COMPRESSED.len())]
    );
}

#[test]
fn usage_equals_that_of_uncompressed_records_until_they_expire() {
    let (mut compressed, mut plain) = (shard(0), shard(0));
    let record = proto::NewRecord {
        data: vec![0; RECORD_BYTES as usize].into(),
        ..proto::NewRecord::default()
    };
    for minute in 0..15 {
        let (at_ms, count) = (minute * MINUTE_MS + 1, if minute < 3 { 20 } else { 0 });
        put_batch(&mut compressed, at_ms, count);
        let records = vec![record.clone(); count];
        put(
            &mut plain,
            at_ms,
            proto::PutRecords {
                records,
                ..proto::PutRecords::default()
            },
        );
        assert_eq!(usage(&compressed), usage(&plain), "minute {minute}");
        assert_eq!(usage(&plain) == 0, minute >= 13, "minute {minute}");
        let written = |node: &Node| {
            node.partition
                .shard(ResourceId(LOG))
                .map(|shard| shard.bytes_written)
        };
        assert_eq!(written(&compressed), written(&plain));
    }
}
