//! Rewrites blocks without their deleted messages and blobs, so that a few remaining ones do not retain a whole backlog's space.
//!
//! Each node compacts its own blocks. A block keeps its ID, and every version of it has all records that are still live.

use std::collections::BTreeSet;
use std::time::Duration;

use levada_engine::BlockRef;
use levada_engine::proto::Record;
use levada_replica::{Group, block_id};
use prost::Message as _;

use crate::Router;

/// A block is compacted once it has not changed for this long. Consumers that are still deleting will probably empty it.
const INTERVAL: Duration = Duration::from_secs(10);
/// Blocks that one round reads: about 50 MiB/s.
const ROUND_BLOCKS_MAX: usize = 2_048;
/// Bytes that one round writes before any space is released. It fits in the reserve of a full disk.
pub(crate) const ROUND_BYTES_MAX: usize = 32 << 20;

/// Runs until the node stops.
pub async fn compact_blocks(router: Router) {
    let mut previous = BTreeSet::new();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let mut sparse = BTreeSet::new();
        for group in router.hosted() {
            for (block, live) in group.read(|state| state.sparse_blocks()) {
                let stored = router.records().blocks.stored(block_id(group.id(), block));
                sparse.extend(
                    stored
                        .filter(|stored| live <= stored.records / 2)
                        .map(|stored| (stored, group.id(), block, live)),
                );
            }
        }
        let mut bytes = 0;
        for (_, partition, block, _) in sparse.intersection(&previous).take(ROUND_BLOCKS_MAX) {
            if bytes >= ROUND_BYTES_MAX || router.replicas().receive_limit.is_out_of_space() {
                break;
            }
            if let Some(group) = router.replicas().group(*partition) {
                bytes += compact(&router, &group, *block).await.unwrap_or(0);
            }
        }
        if bytes > 0 {
            release_old_copies(&router).await;
        }
        previous = sparse;
    }
}

/// Returns the block's new size. A damaged block is left for its next reader, who repairs it.
async fn compact(router: &Router, group: &Group, block: BlockRef) -> Option<usize> {
    let (records, id) = (router.records(), block_id(group.id(), block));
    let store = records.blocks.clone();
    let stored = records
        .blocking
        .run(move || store.read_block(id))
        .await
        .ok()?
        .ok()?;
    let decoded = stored
        .iter()
        .map(|(_, record)| Record::decode(record.clone()).ok());
    let decoded: Vec<_> = decoded.collect::<Option<_>>()?;
    let live = group.read(|state| state.live_positions(block, &decoded))?;
    let mut retained = stored.to_vec();
    retained.retain(|(position, _)| live.binary_search(position).is_ok());
    let bytes = retained.iter().map(|(_, record)| record.len()).sum();
    records.blocks.shrink(id, retained);
    Some(bytes)
}

pub(crate) async fn release_old_copies(router: &Router) {
    let store = router.records().blocks.clone();
    // A failed sync ends the process.
    let _ = router
        .records()
        .blocking
        .run(move || store.sync_all())
        .await;
}
