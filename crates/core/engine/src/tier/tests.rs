//! Tests tiered storage through a partition's commands, restoring it from a snapshot after each.

use levada_types::{PartitionId, ResourceId, Timestamp};

use super::*;
use crate::proto::command::Kind;
use crate::proto::{self, outcome};
use crate::testing::partition_in_format;
use crate::{Effects, FORMAT, LogSlice, Partition};

const LOG: ResourceId = ResourceId(7);
const QUEUE: u64 = 20;
const MINUTE_MS: u64 = 60_000;
const RETENTION_MS: u64 = 1_000 * MINUTE_MS;

struct Fixture {
    partition: Partition,
    now_ms: u64,
    effects: Effects,
}

fn object(id: u64, first: u64, last: u64) -> TieredObject {
    TieredObject {
        cluster: 9,
        partition: 1,
        log: LOG.0,
        id,
        first,
        last,
        bytes: 100,
        checksum: 5,
        encrypted: false,
    }
}

impl Fixture {
    /// A shard whose record n arrived in minute n and fills a block.
    fn new(records: u64) -> Self {
        Self::in_format(FORMAT, records)
    }

    fn in_format(format: u32, records: u64) -> Self {
        let mut fixture = Self {
            partition: partition_in_format(PartitionId(1), format),
            now_ms: 0,
            effects: Effects::default(),
        };
        let queue = proto::ShardQueueConfig {
            queue: QUEUE,
            receive_count_max: 1,
            ..Default::default()
        };
        let config = Some(proto::ShardConfig {
            log: LOG.0,
            version: 1,
            retention_ms: RETENTION_MS,
            queues: vec![queue],
            ..Default::default()
        });
        fixture.apply(Kind::ConfigureShard(proto::ConfigureShard { config }));
        for _ in 0..records {
            fixture.now_ms += MINUTE_MS;
            let records = vec![proto::NewRecord {
                data: vec![0; 300_000].into(),
                ..Default::default()
            }];
            fixture.apply(Kind::PutRecords(proto::PutRecords {
                log: LOG.0,
                records,
                batches: Vec::new(),
            }));
        }
        fixture
    }

    /// Returns whether the command was accepted.
    fn apply(&mut self, kind: Kind) -> bool {
        let proposal = proto::Proposal {
            commands: vec![proto::Command { kind: Some(kind) }],
            ..Default::default()
        };
        self.effects = Effects::default();
        let before = self.partition.snapshot();
        let outcomes = self.partition.apply(
            Timestamp::from_millis(self.now_ms),
            proposal,
            &mut self.effects,
        );
        let rows = crate::testing::check_changes(&mut self.partition, &before);
        let usage = self.partition.tier_usage(9);
        self.partition = Partition::restore(PartitionId(1), rows.clone()).unwrap();
        assert_eq!(
            (self.partition.snapshot(), self.partition.tier_usage(9)),
            (rows, usage)
        );
        !matches!(outcomes[0].kind, Some(outcome::Kind::Misconfigured(_)))
    }

    fn start(&mut self, object: TieredObject, key: &'static [u8]) -> bool {
        let object = Some(TieredObject {
            encrypted: !key.is_empty(),
            ..object
        });
        self.apply(Kind::StartUpload(proto::StartUpload {
            object,
            key: key.into(),
        }))
    }

    fn complete(&mut self, id: u64) -> bool {
        self.apply(Kind::CompleteUpload(proto::CompleteUpload {
            log: LOG.0,
            id,
        }))
    }

    fn upload(&mut self, first: u64, last: u64) {
        assert!(self.start(object(first, first, last), b"") && self.complete(first));
    }

    fn advance_time(&mut self, ms: u64) {
        self.now_ms += ms;
        self.apply(Kind::Tick(proto::Tick {}));
    }

    fn expire_through(&mut self, position: u64) {
        self.advance_time((position + 1) * MINUTE_MS + RETENTION_MS - self.now_ms);
    }

    /// Completes the deletions that are due after `ms`, and returns the objects' ids.
    fn delete_after(&mut self, ms: u64) -> Vec<u64> {
        self.advance_time(ms);
        let due: Vec<_> = self
            .partition
            .due_deletions(Timestamp::from_millis(self.now_ms))
            .collect();
        let mut ids = Vec::new();
        for (complete, objects) in due {
            self.apply(Kind::CompleteDeletion(complete));
            ids.extend(objects.iter().map(|object| object.id));
        }
        ids
    }

    fn blocks(&self) -> Vec<u64> {
        self.partition
            .blocks()
            .iter()
            .map(|block| block.first)
            .collect()
    }
}

#[test]
fn blocks_remain_until_the_upload_is_complete() {
    let mut f = Fixture::new(3);
    assert!(f.start(object(1, 1, 2), b""));
    assert_eq!(f.blocks(), [1, 2, 3]);
    assert!(f.complete(1));
    assert_eq!(
        (f.blocks(), f.effects.tiered.len(), f.effects.dropped.len()),
        (vec![3], 2, 0)
    );
    let slice = |position| f.partition.shard_slice(LOG, position, 1, 1).unwrap();
    assert_eq!(slice(2), LogSlice::Object(object(1, 1, 2)));
    assert!(matches!(slice(3), LogSlice::Block(_)));
    assert!(!f.complete(1));
}

#[test]
fn invalid_uploads_are_rejected() {
    let mut f = Fixture::new(3);
    for (first, last) in [(2, 3), (1, 4), (1, 0), (0, 1), (4, 4), (1, u64::MAX)] {
        assert!(!f.start(object(1, first, last), b""), "{first}..={last}");
    }
    assert!(!f.start(object(1, 1, 1), b"short"));
    assert!(f.start(object(1, 1, 1), &[1; 32]));
    assert!(
        !f.start(object(1, 1, 1), &[1; 32]),
        "a pending object must not be queued for deletion"
    );
    assert!(!f.start(object(2, 1, 1), &[2; 32]) && !f.start(object(2, 1, 1), b""));
    assert_eq!(f.partition.object_key(LOG), Some([1; 32]));
}

#[test]
fn abandoned_upload_is_queued_for_deletion_twice() {
    let mut f = Fixture::new(3);
    assert!(f.start(object(1, 1, 1), b"") && f.start(object(2, 1, 2), b""));
    assert!(!f.complete(1) && f.complete(2));
    assert_eq!(f.delete_after(DELETE_DELAY_MS), [1]);
    assert_eq!(f.delete_after(DELETE_AGAIN_DELAY_MS), [1]);
    assert!(f.start(object(3, 3, 3), b""));
    f.apply(Kind::DropResource(proto::DropResource { resource: LOG.0 }));
    assert!(!f.complete(3));
    assert_eq!(f.delete_after(DELETE_DELAY_MS), [2, 3]);
}

#[test]
fn object_is_deleted_after_its_last_record_expires() {
    let mut f = Fixture::new(5);
    f.upload(1, 2);
    assert!(f.start(object(3, 3, 4), b""));
    f.expire_through(1);
    assert!(f.delete_after(DELETE_DELAY_MS).is_empty());
    assert_eq!(
        f.partition
            .position_bounds_at(LOG, Timestamp::from_millis(2 * MINUTE_MS)),
        Some((2, 3))
    );
    f.expire_through(3);
    assert!(f.delete_after(DELETE_DELAY_MS - 1).is_empty());
    assert_eq!(f.delete_after(1), [1]);
    assert!(f.complete(3), "record 4 has not expired");
    assert_eq!(f.blocks(), [5]);
    assert!(f.start(object(5, 5, 5), b""));
    f.expire_through(5);
    assert_eq!(f.delete_after(DELETE_DELAY_MS), [3, 5]);
}

#[test]
fn objects_are_found_and_expired_across_index_page_boundaries() {
    let mut f = Fixture::new(300);
    (1..=300).for_each(|position| f.upload(position, position));
    f.expire_through(260);
    assert!(f.delete_after(DELETE_DELAY_MS).into_iter().eq(1..=260));
    let found = (0..400).filter_map(|position| f.partition.tiered_object(LOG, position));
    assert!(found.map(|object| object.id).eq(261..=300));
    assert_eq!(f.partition.tiered_bytes(LOG), 4_000);
}

#[test]
fn restore_can_take_over_objects_and_convert_them_to_local_blocks() {
    let mut f = Fixture::new(5);
    f.upload(1, 1);
    f.upload(2, 4);
    assert_eq!(f.partition.tier_usage(10).inherited, 2);
    f.partition.adopt_objects(10);
    assert_eq!(f.partition.tier_usage(10).inherited, 0);
    f.partition.expire_object(&object(1, 1, 1));
    f.partition
        .replace_object_with_blocks(&object(2, 2, 4), &[(2, 3), (4, 4)]);
    f.advance_time(0);
    assert_eq!(
        (f.blocks(), f.partition.shard(LOG).unwrap().horizon),
        (vec![2, 4, 5], 2)
    );
    assert_eq!(f.partition.tier_usage(10), TierUsage::default());
}

#[test]
fn receive_reported_as_undelivered_does_not_count_toward_dead_letter_limit() {
    // From format 7, a last claim is held for 15 s.
    for (format, timeout_ms, claim_ms) in [
        (6, 0, 10),
        (6, 10, 10),
        (FORMAT, 0, 15_000),
        (FORMAT, 10, 15_000),
    ] {
        let mut f = Fixture::in_format(format, 2);
        f.apply(Kind::Receive(proto::Receive {
            queue: QUEUE,
            messages_max: 2,
            visibility_timeout_ms: Some(timeout_ms),
            ..Default::default()
        }));
        let receipts = vec![proto::ReceiptRef {
            position: 1,
            generation: 1,
            log: LOG.0,
        }];
        f.apply(Kind::UncountReceives(proto::UncountReceives {
            queue: QUEUE,
            receipts,
        }));
        f.advance_time(claim_ms);
        let ready = |queue| {
            f.partition
                .view_any_queue(ResourceId(queue))
                .unwrap()
                .counts
                .ready
        };
        assert_eq!((ready(QUEUE), ready(QUEUE + 1)), (1, 1));
    }
}

#[test]
fn upload_is_rejected_before_format_4() {
    assert!(!Fixture::in_format(3, 1).start(object(1, 1, 1), b""));
    assert!(Fixture::in_format(4, 1).start(object(1, 1, 1), b""));
}
