//! The Raft state machine of one group: applies entries to the engine, and installs snapshots.

mod checkpoint;
mod cut_points;
pub(crate) mod memory;
mod origins;

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use futures::{Stream, TryStreamExt};
use levada_capacity::StateUsage;
use levada_engine::proto::Outcome;
use levada_engine::{BlockRef, Effects, Partition, read_proposal};
use levada_storage::blocks::{BlockId, BlockStore, PinGuard};
use levada_storage::checkpoint::CheckpointStore;
use levada_storage::log::LogStore;
use levada_types::rows::Changes;
use levada_types::{NodeId, PartitionId, Timestamp};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder, Snapshot};

pub use self::checkpoint::{LoadedCheckpoint, load_checkpoint};
use self::memory::ReplicaMemory;
use self::origins::Origins;
use crate::backup::CutPoint;
use crate::codec::{LogId, RaftMembership};
use crate::config::{Command, TypeConfig};
use crate::group::Events;
use crate::host::Host;
use crate::snapshot::{PartitionSnapshot, RaftSnapshot, SnapshotMeta};
use crate::time::PartitionClock;

/// The applied state of one group, shared between openraft's worker and the group's readers.
pub(crate) struct AppliedState {
    id: PartitionId,
    state: Mutex<State>,
    events: Arc<Events>,
    log: Arc<LogStore>,
    blocks: Arc<BlockStore>,
    checkpoints: Arc<CheckpointStore>,
    /// Held during a save. True once the replica has stopped.
    saves: Mutex<bool>,
    checkpoint_indexes: Mutex<CheckpointIndexes>,
    checkpoint_failure: Mutex<Option<String>>,
    bytes_since_checkpoint: AtomicU64,
    applied_bytes: AtomicU64,
    pub(crate) host: Host,
}

/// The last applied indexes of the checkpoint and of its predecessor, as far as they are known since startup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CheckpointIndexes {
    pub(crate) newest: Option<u64>,
    pub(crate) previous: Option<u64>,
}

struct State {
    partition: Partition,
    memory: ReplicaMemory,
    /// The changes that were taken from `partition`, but that no checkpoint has yet.
    unsaved: Option<Arc<Changes>>,
    /// Set if the checkpoint is not an earlier state of `partition`, so that changes do not apply to it.
    differs_from_checkpoint: bool,
    last: Option<LogId>,
    membership: RaftMembership,
    clock: PartitionClock,
    origins: Origins,
    /// Pins the blocks that were moved to tiered storage since the last checkpoint, because that checkpoint may still
    /// refer to them.
    tiered: Vec<PinGuard>,
    /// The log indexes at which backups need the state, and for which it has not been captured yet.
    cut_points: Vec<Weak<CutPoint>>,
}

impl AppliedState {
    /// Loads the checkpoint, or starts with an empty state.
    pub(crate) fn load(
        id: PartitionId,
        events: Arc<Events>,
        blocks: Arc<BlockStore>,
        checkpoints: Arc<CheckpointStore>,
        log: Arc<LogStore>,
        host: Host,
    ) -> io::Result<Self> {
        let mut state = State {
            partition: Partition::new(id),
            memory: ReplicaMemory::new(&host.memory),
            unsaved: None,
            differs_from_checkpoint: false,
            last: None,
            membership: RaftMembership::default(),
            clock: PartitionClock::new(),
            origins: Origins::default(),
            tiered: Vec::new(),
            cut_points: Vec::new(),
        };
        match load_checkpoint(&checkpoints, &log, id, &host.memory)? {
            Some(loaded) => {
                (state.partition, state.last, state.membership) =
                    (loaded.state, loaded.last, loaded.membership);
                state.clock.observe(state.partition.last_applied_at());
                state.memory.reset(&state.partition);
                memory::check_state_fits(&host.memory, || 0)?;
            }
            None if checkpoints.partitions().contains(&id) => checkpoints.remove(id)?,
            None => {}
        }
        let live = state
            .partition
            .blocks()
            .into_iter()
            .map(|b| block_id(id, b))
            .collect();
        blocks.retain(id, &live);
        let checkpoint_indexes = Mutex::new(CheckpointIndexes {
            newest: state.last.map(|id| id.index),
            previous: None,
        });
        Ok(Self {
            id,
            saves: Mutex::new(false),
            checkpoint_indexes,
            checkpoint_failure: Mutex::default(),
            state: Mutex::new(state),
            events,
            log,
            blocks,
            checkpoints,
            bytes_since_checkpoint: AtomicU64::new(0),
            applied_bytes: AtomicU64::new(0),
            host,
        })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // A panic while applying leaves a state that differs from the other replicas, so it is not safe to continue.
        self.state
            .lock()
            .expect("the replica's state lock was poisoned by a panic while applying a log entry")
    }

    /// Reads the state. `read` must be quick, because it blocks the application of entries.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Partition) -> T) -> T {
        read(&self.lock().partition)
    }

    pub(crate) fn now(&self, cluster_time: Timestamp) -> Timestamp {
        self.lock().clock.now(cluster_time)
    }

    pub(crate) fn last_index(&self) -> Option<u64> {
        self.lock().last.map(|id| id.index)
    }

    pub(crate) fn checkpoint_indexes(&self) -> MutexGuard<'_, CheckpointIndexes> {
        self.checkpoint_indexes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn bytes_since_checkpoint(&self) -> u64 {
        self.bytes_since_checkpoint.load(Ordering::Relaxed)
    }

    pub(crate) fn memory_usage(&self) -> StateUsage {
        self.lock().memory.usage()
    }

    pub(crate) fn applied_bytes(&self) -> u64 {
        self.applied_bytes.load(Ordering::Relaxed)
    }

    /// The term and node of the leader that wrote the last applied entry.
    pub(crate) fn last_entry_leader(&self) -> Option<(u64, NodeId)> {
        let leader = self.lock().last.map(|id| id.leader_id);
        leader.map(|leader| (leader.term, NodeId(leader.node_id)))
    }

    /// Applies the proposals of one entry. An error stops the replica and the process, because an entry that cannot be
    /// decoded must not be skipped.
    fn apply_command(
        &self,
        state: &mut State,
        index: u64,
        command: Command,
    ) -> io::Result<Vec<Vec<Outcome>>> {
        let bytes = command.len() as u64;
        self.bytes_since_checkpoint
            .fetch_add(bytes, Ordering::Relaxed);
        self.applied_bytes.fetch_add(bytes, Ordering::Relaxed);
        let mut effects = Effects::default();
        let mut outcomes = Vec::with_capacity(command.proposals.len());
        for proposal in command.proposals {
            let proposal = read_proposal(proposal).map_err(io::Error::other)?;
            outcomes.push(
                state
                    .partition
                    .apply(command.timestamp, proposal, &mut effects),
            );
        }
        state.clock.observe(state.partition.last_applied_at());
        // Log store indexes start at 1, Raft indexes at 0.
        if !effects.payloads.is_empty()
            && let Some(entry) = self.log.cached_entry(self.id, index + 1)
        {
            state.origins.add(&entry, &effects.payloads);
        }
        // Update the block store under the state lock, so that no reader misses a block that has left the engine's
        // memory but is not yet in the store. Neither adding nor dropping a block does I/O.
        for sealed in std::mem::take(&mut effects.sealed) {
            let origins = state.origins.take(&sealed);
            self.blocks
                .put_with_origins(block_id(self.id, sealed.block), sealed.records, origins);
        }
        if !effects.tiered.is_empty() {
            let ids: Vec<_> = effects
                .tiered
                .iter()
                .map(|block| block_id(self.id, *block))
                .collect();
            // Tiered blocks are freed only by a checkpoint, so their size counts towards triggering the next one.
            let bytes = ids.iter().map(|id| self.blocks.bytes_in(*id..=*id)).sum();
            self.bytes_since_checkpoint
                .fetch_add(bytes, Ordering::Relaxed);
            state.tiered.push(self.blocks.pin(&ids));
            effects.dropped.append(&mut effects.tiered);
        }
        for dropped in std::mem::take(&mut effects.dropped) {
            self.blocks.drop_block(block_id(self.id, dropped));
        }
        self.events.add(effects);
        self.events.due(state.partition.next_due());
        state.memory.update(&state.partition);
        memory::check_state_fits(&self.host.memory, || {
            // Assumes that the remaining entries add as much as those since the checkpoint have.
            let applied = index.saturating_sub(self.checkpoint_indexes().newest.unwrap_or(0));
            let remaining = self
                .log
                .bounds(self.id)
                .map_or(0, |(_, last)| last.saturating_sub(index));
            state
                .memory
                .usage()
                .memory
                .saturating_sub(state.memory.checkpointed)
                / applied.max(1)
                * remaining
        })?;
        Ok(outcomes)
    }

    /// Replaces the state with that of a snapshot, which [`Self::save_snapshot`] has saved. Blocks the thread.
    fn install(&self, meta: &SnapshotMeta, partition: Partition) {
        // A replica that has stopped saves nothing, so it needs no lock.
        let _saving = self.lock_saves();
        self.freeze_cut_points();
        let live = partition
            .blocks()
            .into_iter()
            .map(|block| block_id(self.id, block))
            .collect();
        let index = meta.last_log_id.map_or(0, |last| last.index);
        let mut state = self.lock();
        state.clock.observe(partition.last_applied_at());
        state.memory.reset(&partition);
        let replaced = std::mem::replace(&mut state.partition, partition);
        state.unsaved = None;
        state.differs_from_checkpoint =
            self.checkpoints.base(self.id).meta.applied_index != index + 1;
        state.tiered.clear();
        state.origins.clear();
        state.last = meta.last_log_id;
        state.membership = meta.last_membership.clone();
        drop((state, replaced));
        self.record_checkpoint(index);
        self.blocks.retain(self.id, &live);
        self.events.snapshot_installed();
    }

    fn record_checkpoint(&self, index: u64) {
        let mut indexes = self.checkpoint_indexes();
        if Some(index) > indexes.newest {
            indexes.previous = indexes.newest.replace(index);
        }
    }
}

/// The id of a partition's block in the block store.
pub fn block_id(partition: PartitionId, block: BlockRef) -> BlockId {
    BlockId {
        partition,
        log: block.queue.0,
        first: block.first,
    }
}

/// openraft's handle on the applied state.
#[derive(Clone)]
pub(crate) struct StateMachine {
    applied: Arc<AppliedState>,
}

impl StateMachine {
    pub(crate) fn new(applied: Arc<AppliedState>) -> Self {
        Self { applied }
    }
}

impl State {
    fn snapshot(&self, snapshot: PartitionSnapshot) -> RaftSnapshot {
        let meta = SnapshotMeta {
            last_log_id: self.last,
            last_membership: self.membership.clone(),
        };
        Snapshot { meta, snapshot }
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = PartitionSnapshot;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, RaftMembership)> {
        let state = self.applied.lock();
        Ok((state.last, state.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            memory::wait_for_disk(&self.applied.host.memory, &self.applied.blocks).await;
            let outcomes = {
                let mut state = self.applied.lock_for_apply().await?;
                let outcomes = match entry.payload {
                    EntryPayload::Blank => Vec::new(),
                    EntryPayload::Normal(command) => {
                        self.applied
                            .apply_command(&mut state, entry.log_id.index, command)?
                    }
                    EntryPayload::Membership(m) => {
                        state.membership = RaftMembership::new(Some(entry.log_id), m);
                        Vec::new()
                    }
                };
                state.last = Some(entry.log_id);
                outcomes
            };
            if let Some(responder) = responder {
                responder.send(outcomes);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: PartitionSnapshot,
    ) -> io::Result<()> {
        let PartitionSnapshot::Incoming(partition) = snapshot else {
            return Err(io::Error::other(
                "the snapshot was not received from a leader",
            ));
        };
        let (applied, meta) = (self.applied.clone(), meta.clone());
        let blocking = self.applied.host.blocking;
        blocking
            .run(move || applied.install(&meta, *partition))
            .await
    }

    /// Captures the live state, because the blocks of the last checkpoint may have been deleted.
    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        let applied = self.applied.clone();
        let capture = move || {
            let mut state = applied.lock();
            state.last?;
            let captured = Arc::new(applied.capture(&mut state));
            Some(state.snapshot(PartitionSnapshot::Outgoing(captured)))
        };
        self.applied.host.blocking.run(capture).await
    }
}

impl RaftSnapshotBuilder<TypeConfig> for StateMachine {
    type SnapshotData = PartitionSnapshot;

    /// Writes nothing, because an error would end the process. `Group` saves checkpoints, and purges only what they cover.
    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        Ok(self.applied.lock().snapshot(PartitionSnapshot::Empty))
    }
}
