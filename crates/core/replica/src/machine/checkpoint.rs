//! Loads a partition from its checkpoint, captures its changes, and saves them.
//!
//! Only the capture holds the state's lock, for a time that depends on the changes. After a failed save, the changes are
//! retained for the next one.

use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard, OnceLock, PoisonError};

use levada_capacity::MemoryPool;
use levada_engine::{Partition, RestoreError};
use levada_storage::checkpoint::{CheckpointError, CheckpointMeta, CheckpointStore};
use levada_storage::log::LogStore;
use levada_types::PartitionId;
use levada_types::rows::{Changes, Row};
use prost::Message as _;

use super::memory::load_within_limit;
use super::{AppliedState, State, block_id};
use crate::codec::{self, LogId, RaftMembership};
use crate::proto;
use crate::snapshot::{CapturedRows, CapturedState, SnapshotMeta};

/// A checkpoint leaves this much free space to the Raft log, or half of the free space if that is less.
const LOG_MARGIN_BYTES: u64 = 64 << 20;
/// A checkpoint of this size is always attempted, because it may be the one that frees the space of deleted data.
const SPARE_BYTES_MIN: u64 = 1 << 20;

/// A partition's state at the start of its log's replay.
pub struct LoadedCheckpoint {
    /// The partition.
    pub state: Partition,
    pub(crate) last: Option<LogId>,
    pub(crate) membership: RaftMembership,
}

/// Loads a partition's checkpoint. Returns `None` if the whole log must be replayed, because the partition has no intact
/// checkpoint. Fails with `InvalidData` if the log does not reach back that far, and with `OutOfMemory` if the
/// partition does not fit. Blocks the thread.
pub fn load_checkpoint(
    checkpoints: &CheckpointStore,
    log: &LogStore,
    id: PartitionId,
    memory: &MemoryPool,
) -> io::Result<Option<LoadedCheckpoint>> {
    let floor = log.floor(id);
    let found = checkpoints.get_for_log(id, floor).and_then(|found| {
        let Some(checkpoint) = found else {
            return Ok(None);
        };
        let restored = checkpoint.pages.read_rows(|rows| {
            load_within_limit(memory, rows, |rows| Partition::restore(id, rows))
        })?;
        Ok(Some((checkpoint.meta.opaque.clone(), restored)))
    });
    let (meta, restored) = match found {
        Ok(Some(found)) => found,
        Ok(None) => return Ok(None),
        Err(error @ CheckpointError::Damaged { .. }) if floor <= 1 => {
            tracing::warn!(partition = %id, %error, "rebuilding the partition from the Raft log; check the disk");
            return Ok(None);
        }
        Err(error @ CheckpointError::Damaged { .. }) => {
            let advice =
                "the partition must be replicated from another node or restored from a backup";
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!("{error}; {advice}"),
            ));
        }
        Err(error) => return Err(error.into()),
    };
    let meta: proto::CheckpointMeta = codec::decode(meta, "checkpoint")?;
    Ok(Some(LoadedCheckpoint {
        last: meta.last.as_ref().map(codec::log_id_from_proto),
        membership: codec::stored_membership_from_proto(meta.membership)?,
        state: restored?.map_err(|error| {
            let is_newer = matches!(error, RestoreError::Format | RestoreError::Newer(_));
            codec::load_error(!is_newer, error)
        })?,
    }))
}

fn checkpoint_meta(last: &LogId, membership: &RaftMembership) -> CheckpointMeta {
    let meta = proto::CheckpointMeta {
        last: Some(codec::log_id_to_proto(last)),
        membership: Some(codec::stored_membership_to_proto(membership)),
    };
    // Log store indexes start at 1, Raft indexes at 0.
    CheckpointMeta {
        applied_index: last.index + 1,
        opaque: meta.encode_to_vec().into(),
    }
}

impl AppliedState {
    fn capture_rows(&self, state: &mut State) -> CapturedRows {
        let base = self.checkpoints.base(self.id);
        // Repeated changes of a row are merged, so they never take more than the whole state.
        let size = state.partition.size();
        state.memory.captured =
            (state.memory.captured + size.unsaved).min(size.memory.max(size.unsaved));
        let changes = if std::mem::take(&mut state.differs_from_checkpoint) || base.is_damaged() {
            state.partition.take_all_rows()
        } else if let Some(unsaved) = &state.unsaved {
            unsaved.then(&state.partition.take_changes())
        } else {
            state.partition.take_changes()
        };
        let changes = state.unsaved.insert(Arc::new(changes)).clone();
        CapturedRows { base, changes }
    }

    /// Captures the state for a peer or a backup.
    pub(super) fn capture(&self, state: &mut State) -> CapturedState {
        let blocks: Vec<_> = state
            .partition
            .blocks()
            .into_iter()
            .map(|block| block_id(self.id, block))
            .collect();
        CapturedState {
            format: state.partition.format(),
            rows: self.capture_rows(state),
            pages: OnceLock::new(),
            _pin: self.blocks.pin(&blocks),
            blocks,
        }
    }

    /// Excludes other saves. Fails once the replica has stopped, because its checkpoint may have been removed.
    pub(super) fn lock_saves(&self) -> io::Result<MutexGuard<'_, bool>> {
        let is_closed = self.saves.lock().unwrap_or_else(PoisonError::into_inner);
        if *is_closed {
            return Err(io::Error::other("the replica has stopped"));
        }
        Ok(is_closed)
    }

    /// Waits for a running save, and rejects further ones. Blocks the thread.
    pub(crate) fn close(&self) {
        *self.saves.lock().unwrap_or_else(PoisonError::into_inner) = true;
    }

    /// Why the last checkpoint has failed, if it has.
    pub(crate) fn checkpoint_failure(&self) -> MutexGuard<'_, Option<String>> {
        self.checkpoint_failure
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn has_damaged_checkpoint(&self) -> bool {
        self.checkpoints.base(self.id).is_damaged()
    }

    /// Saves the state as the checkpoint; from then on a restart needs only the log after it. Blocks the thread.
    pub(crate) fn save_checkpoint(&self) -> io::Result<()> {
        let _saving = self.lock_saves()?;
        let was_damaged = self.has_damaged_checkpoint();
        let mut result = self.save_changes();
        if result.is_err() && !was_damaged && self.has_damaged_checkpoint() {
            // The save has found an unreadable page, and the next one does not need it.
            result = self.save_changes();
        }
        self.record_result(result)
    }

    fn save_changes(&self) -> io::Result<()> {
        let mut state = self.lock();
        let Some(last) = state.last else {
            return Ok(());
        };
        let meta = checkpoint_meta(&last, &state.membership);
        let bytes = self.bytes_since_checkpoint();
        // A snapshot that was saved, but not installed, may be ahead of the state.
        if meta.applied_index >= self.checkpoints.base(self.id).meta.applied_index {
            let (changes, tiered) = (self.capture_rows(&mut state).changes, state.tiered.len());
            let saved_memory = state.memory.usage().memory;
            state.origins.clear();
            drop(state);
            self.save(meta, &changes)?;
            state = self.lock();
            // If a backup has added later changes meanwhile, all of them stay. They also apply to the new checkpoint.
            if state
                .unsaved
                .take_if(|unsaved| Arc::ptr_eq(unsaved, &changes))
                .is_some()
            {
                state.memory.captured = 0;
            }
            let State {
                memory, partition, ..
            } = &mut *state;
            memory.checkpointed = saved_memory;
            memory.update(partition);
            let tiered: Vec<_> = state.tiered.drain(..tiered).collect();
            drop((state, tiered));
        }
        self.bytes_since_checkpoint
            .fetch_sub(bytes, Ordering::Relaxed);
        self.record_checkpoint(last.index);
        Ok(())
    }

    /// Makes the blocks that a checkpoint refers to durable, and then the checkpoint.
    fn save(&self, meta: CheckpointMeta, changes: &Changes) -> io::Result<()> {
        let free = self
            .blocks
            .headroom()
            .bytes
            .checked_sub(self.blocks.unwritten_bytes() as u64);
        let free = free.ok_or(CheckpointError::NoSpace { spare_bytes: 0 })?;
        let spare_bytes = (free - LOG_MARGIN_BYTES.min(free / 2)).max(SPARE_BYTES_MIN);
        self.blocks.sync_partition(self.id)?;
        let index = meta.applied_index - 1;
        let bytes = self.checkpoints.save(self.id, meta, changes, spare_bytes)?;
        tracing::debug!(partition = %self.id, index, rows = changes.rows().len(), bytes, "wrote a checkpoint");
        Ok(())
    }

    /// Saves the rows of a leader's snapshot as the checkpoint, and restores a partition from them. That happens before
    /// openraft installs the snapshot, because an error during the installation ends the process. Blocks the thread.
    pub(crate) fn save_snapshot(
        &self,
        meta: &SnapshotMeta,
        rows: Vec<Row>,
    ) -> io::Result<Partition> {
        let _saving = self.lock_saves()?;
        let save = || {
            let restore = |rows: &mut dyn Iterator<Item = Row>| {
                let restored = load_within_limit(&self.host.memory, rows, |rows| {
                    Partition::restore(self.id, rows)
                });
                restored?.map_err(io::Error::other)
            };
            let last = meta
                .last_log_id
                .ok_or_else(|| codec::malformed("snapshot: it has no entry"))?;
            let meta = checkpoint_meta(&last, &meta.last_membership);
            if meta.applied_index <= self.checkpoints.base(self.id).meta.applied_index {
                return restore(&mut rows.into_iter());
            }
            // The header tells whether this version can read the rows.
            restore(&mut rows.iter().take(1).cloned())?;
            self.lock().differs_from_checkpoint = true;
            self.save(meta, &Changes::new(rows, Vec::new()))?;
            // Reading the rows again saves holding them beside both the old and the new state.
            self.checkpoints.base(self.id).pages.read_rows(restore)?
        };
        self.record_result(save())
    }

    /// Logs the first of consecutive failures, and retains the last for `doctor`.
    fn record_result<T>(&self, result: io::Result<T>) -> io::Result<T> {
        let failure = result.as_ref().err().map(ToString::to_string);
        match (
            std::mem::replace(&mut *self.checkpoint_failure(), failure.clone()),
            failure,
        ) {
            (None, Some(error)) => {
                tracing::error!(partition = %self.id, error, "failed to write a checkpoint; the Raft log is retained, and the checkpoint will be retried")
            }
            (Some(_), None) => tracing::info!(partition = %self.id, "checkpoints succeed again"),
            _ => {}
        }
        result
    }
}
