//! Properties of blobs: chunk ownership, snapshots, conditions and pagination.

use std::collections::BTreeSet;

use levada_types::PartitionId;
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;

use super::*;
use crate::Partition;
use crate::proto::{
    Command, ConfigureTable, DropResource, Proposal, Record, TableConfig, WriteBlobs, command,
};
use crate::testing::new_partition;

const TABLE: ResourceId = ResourceId(7);

fn apply(partition: &mut Partition, kind: command::Kind) -> Effects {
    let commands = vec![Command { kind: Some(kind) }];
    let mut effects = Effects::default();
    partition.apply(
        Timestamp::from_millis(1),
        Proposal {
            commands,
            ..Proposal::default()
        },
        &mut effects,
    );
    effects
}

fn partition() -> Partition {
    let mut partition = new_partition(PartitionId(1));
    let config = Some(TableConfig {
        table: TABLE.0,
        version: 1,
        ..TableConfig::default()
    });
    apply(
        &mut partition,
        command::Kind::ConfigureTable(ConfigureTable { config }),
    );
    partition
}

fn write(partition: &mut Partition, conditions: Vec<BlobCondition>, writes: Vec<BlobWrite>) {
    let request = WriteBlobs {
        table: TABLE.0,
        conditions,
        writes,
        metadata_bytes_max: 0,
    };
    apply(partition, command::Kind::WriteBlobs(request));
}

fn keys(partition: &Partition) -> Vec<String> {
    let request = ListBlobs {
        table: TABLE.0,
        count_max: 100,
        ..ListBlobs::default()
    };
    partition
        .list_blobs(&request)
        .blobs
        .into_iter()
        .map(|blob| blob.key)
        .collect()
}

fn any_write() -> impl Strategy<Value = BlobWrite> {
    const KEY: &str = "[ab]{0,2}|~[12]";
    let length = prop_oneof![Just(0), Just(9), Just(DEDICATED_BLOCK_BYTES_MIN)];
    (KEY, 0..4_u8, vec(KEY, 0..3), length, any::<[bool; 2]>()).prop_map(
        |(key, kind, sources, length, [retire, is_prefix])| BlobWrite {
            key,
            value: (kind > 0).then(|| Bytes::from_static(b"value")),
            sources,
            data: vec![0; length].into(),
            retire,
            is_prefix,
            due_at: u64::from(kind).saturating_sub(1),
        },
    )
}

#[test]
fn failed_condition_prevents_all_writes() {
    let mut partition = partition();
    write(
        &mut partition,
        vec![BlobCondition::version("ab", 0)],
        vec![BlobWrite::put("ab", "")],
    );
    for condition in [
        BlobCondition::version("ab", 0),
        BlobCondition::version("ab", 2),
        BlobCondition::exists("a"),
        BlobCondition::none_with_prefix("a"),
    ] {
        write(
            &mut partition,
            vec![condition],
            vec![BlobWrite::delete("ab"), BlobWrite::put("c", "")],
        );
        assert_eq!(keys(&partition), ["ab"]);
    }
}

#[test]
fn discarding_a_block_removes_only_the_blob_stored_in_it() {
    let mut partition = partition();
    let writes = ["a", "b", "a"]
        .map(|key| BlobWrite::append(key, vec![0; DEDICATED_BLOCK_BYTES_MIN].into()));
    write(&mut partition, Vec::new(), writes.into());
    let blocks = partition.blocks();
    assert_eq!(partition.discard_block(blocks[0]), 1);
    assert_eq!(keys(&partition), ["b"]);
    let effects = apply(
        &mut partition,
        command::Kind::DropResource(DropResource { resource: TABLE.0 }),
    );
    assert_eq!(effects.dropped, [blocks[1]]);
}

/// A partition with one block that holds the blobs `0` to `8`, at positions 1 to 9, and that block's records.
fn partition_with_a_block() -> (Partition, Vec<Record>) {
    let mut partition = partition();
    let writes = (0..9).map(|n| BlobWrite::append(&n.to_string(), vec![0; 30_000].into()));
    write(&mut partition, Vec::new(), writes.collect());
    let records = (1..=9).map(|position| Record {
        position,
        ..Record::default()
    });
    (partition, records.collect())
}

#[test]
fn compaction_retains_the_chunks_of_remaining_and_renamed_blobs() {
    let (mut partition, records) = partition_with_a_block();
    assert_eq!(partition.sparse_blocks(100), []);
    let renamed = BlobWrite {
        sources: vec!["1".into()],
        ..BlobWrite::put("renamed", "")
    };
    let deletes = (2..8).map(|n| BlobWrite::delete(n.to_string()));
    write(
        &mut partition,
        Vec::new(),
        deletes.chain([renamed]).collect(),
    );
    let restored = Partition::restore(partition.id(), partition.snapshot()).unwrap();
    for partition in [partition, restored] {
        let block = partition.blocks()[0];
        assert_eq!(partition.sparse_blocks(30), []);
        assert_eq!(partition.sparse_blocks(50), [(block, 3)]);
        assert_eq!(
            partition.live_positions(block, &records),
            Some(vec![1, 2, 9])
        );
    }
}

#[test]
fn recovery_with_a_compacted_block_removes_only_blobs_with_missing_chunks() {
    let (mut partition, records) = partition_with_a_block();
    let (block, compacted) = (
        partition.blocks()[0],
        [2, 9].map(|position| (position, Bytes::new())),
    );
    assert_eq!(partition.adopt_compacted_block(block, &compacted), 7);
    assert_eq!(keys(&partition), ["1", "8"]);
    assert_eq!(partition.live_positions(block, &records), Some(vec![2, 9]));
    assert_eq!(partition.adopt_compacted_block(block, &compacted), 0);
}

#[test]
fn index_row_with_out_of_order_keys_is_rejected() {
    let row = |keys: &[&str]| {
        let mut writer = crate::snapshot::Writer::default();
        for key in keys {
            Entry { key, encoded: &[] }.write(&mut writer);
        }
        writer.finish()
    };
    for keys in [&["b"][..], &["a"], &["d", "c"], &["c", "c"]] {
        let mut blobs = Blobs::new(TABLE);
        blobs.load(SECTION_BLOBS, 0, &row(&["", "b"])).unwrap();
        assert_eq!(
            blobs.load(SECTION_BLOBS, 1, &row(keys)),
            Err(RestoreError::Row("blob"))
        );
    }
}

proptest! {
    #[test]
    fn every_live_log_record_belongs_to_one_blob(writes in vec(any_write(), 0..40)) {
        let (mut blobs, mut effects) = (Blobs::new(TABLE), Effects::default());
        for write in writes.into_iter().chain([BlobWrite::delete_prefix("")]) {
            blobs.write(write, Timestamp::ZERO, &mut effects);
            let mut owned = BTreeSet::new();
            for chunk in blobs.index.iter_from("").flat_map(|entry| entry.metadata().chunks) {
                prop_assert!(owned.insert(chunk.position) && blobs.log.is_live(chunk.position));
            }
            prop_assert_eq!(owned.len() as u64, blobs.log.live_count());
            let live = (0..blobs.log.next_position()).filter(|position| blobs.is_live(*position));
            prop_assert_eq!(live.collect::<BTreeSet<_>>(), owned);
        }
        prop_assert_eq!((blobs.metadata_bytes, blobs.data_bytes), (0, 0));
        prop_assert_eq!(effects.sealed.len(), effects.dropped.len());
    }

    #[test]
    fn restored_partition_matches_original_after_further_writes(before in vec(any_write(), 0..20), after in vec(any_write(), 0..20)) {
        let mut original = partition();
        write(&mut original, Vec::new(), before);
        let mut restored = Partition::restore(original.id(), original.snapshot()).unwrap();
        let before = restored.snapshot();
        write(&mut original, Vec::new(), after.clone());
        write(&mut restored, Vec::new(), after);
        prop_assert_eq!(original.snapshot(), crate::testing::check_changes(&mut restored, &before));
        prop_assert_eq!(original.blob_bytes(TABLE), restored.blob_bytes(TABLE));
    }

    #[test]
    fn due_timers_are_listed_in_time_order_before_and_after_restore(writes in vec(any_write(), 0..20), due_by in 1..3_u64) {
        let mut original = partition();
        write(&mut original, Vec::new(), writes);
        let all = ListBlobs { table: TABLE.0, count_max: 100, ..ListBlobs::default() };
        let mut expected = original.list_blobs(&all).blobs;
        expected.retain(|blob| (1..=due_by).contains(&blob.due_at));
        expected.sort_by_key(|blob| blob.due_at);
        for partition in [&Partition::restore(original.id(), original.snapshot()).unwrap(), &original] {
            prop_assert_eq!(&partition.list_blobs(&ListBlobs { due_by, ..all.clone() }).blobs, &expected);
        }
    }

    #[test]
    fn paginated_list_returns_each_key_or_prefix_once(keys in btree_set("[a/é\u{10ffff}]{1,4}", 0..30), count_max in 1..4_u64) {
        let mut blobs = Blobs::new(TABLE);
        for key in &keys {
            blobs.write(BlobWrite::put(key, ""), Timestamp::ZERO, &mut Effects::default());
        }
        let mut request = ListBlobs { delimiter: "/".into(), count_max, ..ListBlobs::default() };
        let mut listed = Vec::new();
        loop {
            let page = blobs.list(&request);
            listed.extend(page.blobs.into_iter().map(|blob| blob.key).chain(page.prefixes));
            listed.sort();
            if !page.is_truncated {
                break;
            }
            request.from = format!("{}\0", listed.last().unwrap());
        }
        let expected: BTreeSet<_> = keys.iter().filter_map(|key| key.split_inclusive('/').next()).collect();
        prop_assert_eq!(listed, Vec::from_iter(expected));
    }
}
