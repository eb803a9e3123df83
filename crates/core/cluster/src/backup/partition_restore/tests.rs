//! Tests of backup and restore with a block from which compaction has removed records that the snapshot references.

use levada_engine::proto::{
    BlobWrite, Command, ConfigureTable, Proposal, RaiseFormat, TableConfig, WriteBlobs, command,
};
use levada_engine::{Effects, FORMAT};
use levada_types::Timestamp;

use super::*;
use crate::backup::payloads::verify_repaired_block;

/// Returns a partition with one block of nine blobs, and the ID and records of that block.
fn partition_with_nine_blobs() -> (Partition, BlockId, Vec<(u64, Bytes)>) {
    let config = Some(TableConfig {
        table: 7,
        version: 1,
        ..TableConfig::default()
    });
    let writes = (0..9).map(|n| BlobWrite::append(&n.to_string(), vec![0; 30_000].into()));
    let commands = [
        command::Kind::RaiseFormat(RaiseFormat { format: FORMAT }),
        command::Kind::ConfigureTable(ConfigureTable { config }),
        command::Kind::WriteBlobs(WriteBlobs {
            table: 7,
            writes: writes.collect(),
            ..WriteBlobs::default()
        }),
    ];
    let proposal = Proposal {
        commands: commands.map(|kind| Command { kind: Some(kind) }).into(),
        ..Proposal::default()
    };
    let (mut source, mut effects) = (Partition::new(PartitionId(0)), Effects::default());
    source.apply(Timestamp::from_millis(1), proposal, &mut effects);
    let sealed = &effects.sealed[0];
    let id = BlockId {
        partition: source.id(),
        log: sealed.block.queue.0,
        first: sealed.block.first,
    };
    (source, id, sealed.records.to_vec())
}

/// Restores the partition of `partition_with_nine_blobs` from a backup that has only its first `present` blobs.
fn restore_blobs(present: usize) -> RestoreSummary {
    let (source, id, records) = partition_with_nine_blobs();
    let records = records.into_iter().take(present);
    let block = proto::Block {
        name: Some(proto::BlockName {
            queue: id.log,
            first: id.first,
        }),
        records: records
            .map(|(position, record)| proto::BlockRecord { position, record })
            .collect(),
    };

    let dir = tempfile::tempdir().unwrap();
    let target = RestoreTarget {
        dir: dir.path(),
        peers_address: "",
        keys: None,
        backup_key: None,
        tier: None,
        progress: &|_| {},
    };
    let restore = |_, new: &mut NewCluster| {
        let mut partition =
            PartitionRestore::new(new, &target, PathBuf::new(), source.id(), source.snapshot())?;
        partition.add(block.clone())?;
        partition.finish(1)
    };
    target.create(1, 0, true, restore).unwrap()
}

#[test]
fn restore_counts_blobs_missing_from_a_compacted_block_as_lost() {
    assert_eq!(restore_blobs(9).lost_blobs, 0);
    assert_eq!(restore_blobs(2).lost_blobs, 7);
}

#[test]
fn backup_rejects_a_repaired_block_that_lacks_blobs() {
    let (mut source, id, records) = partition_with_nine_blobs();
    assert_eq!(verify_repaired_block(&mut source, id, &records), Ok(()));
    let error = verify_repaired_block(&mut source, id, &records[..2]).unwrap_err();
    assert!(error.contains("removed 7 items"), "{error}");
}
