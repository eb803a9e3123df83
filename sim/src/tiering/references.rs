//! Checks that the newest state of each partition has a block or an intact object for every unexpired record.
//!
//! Lagging replicas are ignored, because they may refer to objects that have expired since.

use std::collections::BTreeMap;
use std::sync::Arc;

use levada_engine::Partition;
use levada_types::PartitionId;

use super::store::Store;
use crate::machine::Machine;

pub(crate) const INVARIANT: &str = "every tiered record is in an intact object";

#[derive(Default)]
struct Newest {
    applied_index: u64,
    keys: Vec<String>,
    uploads: usize,
    deletions: u64,
}

pub(crate) struct References {
    pub(crate) store: Arc<Store>,
    partitions: BTreeMap<PartitionId, Newest>,
}

impl References {
    pub(crate) fn new(store: Arc<Store>) -> Self {
        Self {
            store,
            partitions: BTreeMap::new(),
        }
    }

    /// The number of referenced objects.
    pub(crate) fn objects(&self) -> usize {
        self.partitions
            .values()
            .map(|newest| newest.keys.len())
            .sum()
    }

    /// The number of pending uploads.
    pub(crate) fn uploads(&self) -> usize {
        self.partitions.values().map(|newest| newest.uploads).sum()
    }

    /// The number of pending deletions.
    pub(crate) fn deletions(&self) -> u64 {
        self.partitions
            .values()
            .map(|newest| newest.deletions)
            .sum()
    }

    pub(crate) fn check(&mut self, machines: &[Machine]) -> Result<(), String> {
        let nodes = machines.iter().filter_map(|machine| machine.slot()?.node());
        for group in nodes.flat_map(|node| node.replicas().groups()) {
            let (newest, index) = (
                self.partitions.entry(group.id()).or_default(),
                group.applied_index(),
            );
            if index > newest.applied_index {
                *newest = group.read(|partition| inspect(partition, index))?;
            }
        }
        let store = self.store.lock();
        let mut keys = self.partitions.values().flat_map(|newest| &newest.keys);
        keys.try_for_each(|key| match store.is_intact(key) {
            Some(true) => Ok(()),
            Some(false) => Err(format!("{key} is corrupt")),
            None => Err(format!("{key} does not exist")),
        })
    }
}

fn inspect(partition: &Partition, applied_index: u64) -> Result<Newest, String> {
    let (mut uploads, deletions) = (0, partition.tier_usage(0).pending_deletes);
    for log in partition.shards() {
        let Some(shard) = partition.shard(log) else {
            continue;
        };
        let mut position = shard.horizon;
        while let Some(object) = partition.tiered_object(log, position) {
            position = object.last + 1;
        }
        if position < shard.next && partition.locate(log, position).is_none() {
            return Err(format!(
                "position {position} of shard {log} is neither tiered nor local"
            ));
        }
        uploads += usize::from(partition.pending_upload(log).is_some());
    }
    let keys = partition
        .tiered_objects()
        .map(|object| object.key())
        .collect();
    Ok(Newest {
        applied_index,
        keys,
        uploads,
        deletions,
    })
}
