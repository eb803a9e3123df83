//! Tests of restoring blocks that were compacted for a later state.

use levada_engine::Effects;
use levada_engine::proto::{
    BlobWrite, Command, ConfigureTable, Proposal, TableConfig, WriteBlobs, command,
};
use levada_types::Timestamp;

use super::*;

/// Restores a block of nine blobs, of which the backup has the first `present`.
fn restore_blobs(present: usize) -> Restored {
    let config = Some(TableConfig {
        table: 7,
        version: 1,
        ..TableConfig::default()
    });
    let writes = (0..9).map(|n| BlobWrite::append(&n.to_string(), vec![0; 30_000].into()));
    let commands = [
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
    let records = sealed.records[..present].iter().cloned();
    let block = proto::Block {
        name: Some(proto::BlockName {
            queue: sealed.block.queue.0,
            first: sealed.block.first,
        }),
        records: records
            .map(|(position, record)| proto::BlockRecord { position, record })
            .collect(),
    };

    let dir = tempfile::tempdir().unwrap();
    let target = Target {
        dir: dir.path(),
        peers_address: "",
        keys: None,
        tier: None,
        progress: &|_| {},
    };
    let restore = |_, new: &mut NewCluster| {
        let mut partition =
            PartitionRestore::new(new, &target, PathBuf::new(), source.id(), source.snapshot())?;
        partition.add(block.clone())?;
        partition.finish(1)
    };
    target.create(1, 0, restore).unwrap()
}

#[test]
fn a_restore_counts_the_blobs_that_a_compacted_block_lacks() {
    assert_eq!(restore_blobs(9).lost_blobs, 0);
    assert_eq!(restore_blobs(2).lost_blobs, 7);
}
