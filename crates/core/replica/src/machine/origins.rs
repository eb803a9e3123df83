//! Tracks which log entries hold the payloads of stream records that are not yet in a block, so that the block need not
//! copy them.
//!
//! An origin is the location of a record's payload in the log. Origins are local to a node and optional: a record
//! without one is stored in its block.

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_engine::SealedBlock;
use levada_storage::log::{CachedEntry, Origin};
use levada_types::ResourceId;

/// For each shard, the locations of its records' payloads in the Raft log, sorted by record position.
#[derive(Default)]
pub(super) struct Origins(BTreeMap<ResourceId, Vec<Origin>>);

impl Origins {
    pub(super) fn add(&mut self, entry: &CachedEntry, payloads: &[(ResourceId, u64, Bytes)]) {
        for run in payloads.chunk_by(|a, b| a.0 == b.0) {
            let origins = run
                .iter()
                .filter_map(|(_, position, payload)| entry.origin(*position, payload));
            self.0.entry(run[0].0).or_default().extend(origins);
        }
    }

    /// Removes and returns the origins of a shard's records up to the last record of the sealed block.
    pub(super) fn take(&mut self, sealed: &SealedBlock) -> Vec<Origin> {
        let Some((origins, (last, _))) = self
            .0
            .get_mut(&sealed.block.queue)
            .zip(sealed.records.last())
        else {
            return Vec::new();
        };
        let count = origins.partition_point(|origin| origin.position <= *last);
        origins.drain(..count).collect()
    }

    /// Discards all origins. Called at each checkpoint, so that those of idle and deleted shards do not accumulate.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}
