//! Detects checkpoints and blocks that are missing as a whole, as when their volume is not mounted.
//!
//! The checks run before a replica is opened, because opening it deletes the blocks that its checkpoint does not list.
//! Neither check fails if the log can rebuild the store.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use levada_replica::{Replay, is_tombstone};
use levada_storage::log::MISSING_FILES_ADVICE;
use levada_storage::{CheckpointStore, LogStore};
use levada_types::PartitionId;

/// Describes the loss if `dir` has no checkpoints, although the log has purged entries.
pub fn missing_checkpoints(dir: &Path, log: &LogStore) -> io::Result<Option<String>> {
    let is_purged = stored_partitions(log).iter().any(|id| log.floor(*id) > 1);
    Ok((is_purged && !CheckpointStore::exists(dir)?).then(|| {
        format!(
            "the checkpoints in {} are missing, and the Raft log no longer has the entries to rebuild them; {MISSING_FILES_ADVICE}",
            dir.display()
        )
    }))
}

/// Describes the loss if `dir` has no block files, although a partition needs blocks that precede its checkpoint.
pub fn missing_blocks(
    dir: &Path,
    log: &LogStore,
    checkpoints: &CheckpointStore,
) -> io::Result<Option<String>> {
    if levada_storage::blocks::exist(dir)? {
        return Ok(None);
    }
    // A partition that cannot be read is reported when its replica is opened.
    let is_needed = |id| needs_stored_blocks(log, checkpoints, id).unwrap_or(false);
    Ok(stored_partitions(log).into_iter().any(is_needed).then(|| {
        format!(
            "the data blocks in {} are missing, and hold messages that the Raft log cannot rebuild; {MISSING_FILES_ADVICE}",
            dir.display()
        )
    }))
}

/// A block is deleted as soon as its messages are, so only those that remain after a replay of the log are needed.
fn needs_stored_blocks(
    log: &LogStore,
    checkpoints: &CheckpointStore,
    id: PartitionId,
) -> io::Result<bool> {
    let Some(mut replay) = Replay::open(log, checkpoints, id)? else {
        return Ok(false);
    };
    let stored = BTreeSet::from_iter(replay.state.blocks());
    if stored.is_empty() {
        return Ok(false);
    }
    while replay.apply_next_entries()?.is_some() {}
    Ok(replay
        .state
        .blocks()
        .iter()
        .any(|block| stored.contains(block)))
}

/// The partitions that have a replica in the log, excluding the tombstones of removed replicas.
pub(crate) fn stored_partitions(log: &LogStore) -> Vec<PartitionId> {
    let mut partitions = log.partitions();
    partitions.retain(|partition| !is_tombstone(*partition));
    partitions
}
