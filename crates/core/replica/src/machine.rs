//! The Raft state machine of one group: applies entries to the engine, and saves and loads checkpoints.

mod cut_points;
mod origins;

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use levada_engine::proto::Outcome;
use levada_engine::{BlockRef, Effects, Partition, RestoreError, read_proposal};
use levada_storage::blocks::{BlockId, BlockStore, PinGuard};
use levada_storage::checkpoint::{CheckpointMeta, CheckpointStore};
use levada_storage::log::LogStore;
use levada_types::{NodeId, PartitionId, Timestamp};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder, Snapshot};
use prost::Message as _;
use tokio::sync::watch;

use self::origins::Origins;
use crate::backup::CutPoint;
use crate::codec::{self, LogId, RaftMembership};
use crate::config::{Command, TypeConfig};
use crate::group::Events;
use crate::host::Host;
use crate::proto;
use crate::snapshot::{CapturedState, PartitionSnapshot};
use crate::time::PartitionClock;

type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<TypeConfig>;
type RaftSnapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, PartitionSnapshot>;

/// The applied state of one group, shared between openraft's worker and the group's readers.
pub(crate) struct AppliedState {
    id: PartitionId,
    state: Mutex<State>,
    events: Arc<Events>,
    log: Arc<LogStore>,
    blocks: Arc<BlockStore>,
    checkpoints: Arc<CheckpointStore>,
    checkpoint_indexes: watch::Sender<CheckpointIndexes>,
    bytes_since_checkpoint: AtomicU64,
    applied_bytes: AtomicU64,
    host: Host,
}

/// The last applied indexes of the two checkpoints on disk, as far as they are known since startup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CheckpointIndexes {
    pub(crate) newest: Option<u64>,
    pub(crate) previous: Option<u64>,
}

struct State {
    partition: Partition,
    last: Option<LogId>,
    membership: RaftMembership,
    clock: PartitionClock,
    origins: Origins,
    /// Pins the blocks that were moved to tiered storage since the last checkpoint, because that checkpoint may still
    /// refer to them.
    tiered: Vec<PinGuard>,
    /// The log indexes at which backups need the state, and for which it has not been serialized yet.
    cut_points: Vec<Weak<CutPoint>>,
}

impl AppliedState {
    /// Loads the newest intact checkpoint, or starts with an empty state.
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
            last: None,
            membership: RaftMembership::default(),
            clock: PartitionClock::new(),
            origins: Origins::default(),
            tiered: Vec::new(),
            cut_points: Vec::new(),
        };
        // sled can silently open with an older checkpoint, so the load fails if there is a gap between the checkpoint
        // and the start of the log.
        let found = checkpoints
            .load_for_log(id, log.floor(id))
            .map_err(|error| codec::load_error(error.is_damage(), error))?;
        if let Some(checkpoint) = found {
            let meta: proto::CheckpointMeta = codec::decode(checkpoint.meta.opaque, "checkpoint")?;
            state.last = meta.last.as_ref().map(codec::log_id_from_proto);
            state.membership = codec::stored_membership_from_proto(meta.membership)?;
            state.partition = Partition::restore(id, checkpoint.rows).map_err(|error| {
                let is_newer = matches!(error, RestoreError::Format | RestoreError::Newer(_));
                codec::load_error(!is_newer, error)
            })?;
            state.clock.observe(state.partition.last_applied_at());
        }
        let live = state
            .partition
            .blocks()
            .into_iter()
            .map(|b| block_id(id, b))
            .collect();
        blocks.retain(id, &live);
        let checkpoint_indexes = watch::Sender::new(CheckpointIndexes {
            newest: state.last.map(|id| id.index),
            previous: None,
        });
        Ok(Self {
            id,
            checkpoint_indexes,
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

    pub(crate) fn checkpoint_indexes(&self) -> watch::Receiver<CheckpointIndexes> {
        self.checkpoint_indexes.subscribe()
    }

    pub(crate) fn bytes_since_checkpoint(&self) -> u64 {
        self.bytes_since_checkpoint.load(Ordering::Relaxed)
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
        Ok(outcomes)
    }

    pub(crate) fn capture(&self) -> CapturedState {
        let state = self.lock();
        let blocks: Vec<BlockId> = state
            .partition
            .blocks()
            .into_iter()
            .map(|b| block_id(self.id, b))
            .collect();
        let pin = self.blocks.pin(&blocks);
        let rows = state.partition.snapshot();
        CapturedState {
            last: state.last,
            membership: state.membership.clone(),
            snapshot: PartitionSnapshot {
                rows,
                blocks,
                _pin: Some(Arc::new(pin)),
            },
        }
    }

    /// Captures the current state in checkpoint form, without saving it. Blocks the thread.
    pub(crate) fn capture_checkpoint(&self) -> io::Result<(CheckpointMeta, Vec<(Bytes, Bytes)>)> {
        let captured = self.capture();
        let Some(last) = captured.last else {
            return Err(io::Error::other(format!("{} has no state yet", self.id)));
        };
        let meta = self.prepare_checkpoint(&captured, last)?;
        Ok((meta, captured.snapshot.rows))
    }

    /// Makes the blocks that a checkpoint refers to durable, and returns its metadata.
    fn prepare_checkpoint(
        &self,
        captured: &CapturedState,
        last: LogId,
    ) -> io::Result<CheckpointMeta> {
        self.blocks
            .sync_partition(self.id)
            .map_err(io::Error::other)?;
        let meta = proto::CheckpointMeta {
            last: Some(codec::log_id_to_proto(&last)),
            membership: Some(codec::stored_membership_to_proto(&captured.membership)),
        };
        Ok(CheckpointMeta {
            // Log store indexes start at 1, Raft indexes at 0.
            applied_index: last.index + 1,
            opaque: meta.encode_to_vec().into(),
        })
    }

    /// Writes the state as a checkpoint; from then on a restart needs only the log after it. Blocks the thread.
    fn save(&self, captured: &CapturedState) -> io::Result<()> {
        let Some(last) = captured.last else {
            return Ok(());
        };
        let meta = self.prepare_checkpoint(captured, last)?;
        let report = self
            .checkpoints
            .save(self.id, meta, &captured.snapshot.rows)
            .map_err(io::Error::other)?;
        self.checkpoint_indexes.send_modify(|checkpoint_indexes| {
            // Do not record a checkpoint that is older than an installed snapshot: the store has skipped it.
            if Some(last.index) >= checkpoint_indexes.newest {
                checkpoint_indexes.previous = checkpoint_indexes.newest.replace(last.index);
            }
        });
        tracing::debug!(partition = %self.id, index = last.index, ?report, "wrote a checkpoint");
        Ok(())
    }

    fn install(&self, meta: &SnapshotMeta, snapshot: PartitionSnapshot) -> io::Result<()> {
        let partition =
            Partition::restore(self.id, snapshot.rows.iter().cloned()).map_err(io::Error::other)?;
        let captured = CapturedState {
            last: meta.last_log_id,
            membership: meta.last_membership.clone(),
            snapshot,
        };
        self.freeze_cut_points();
        self.save(&captured)?;
        let live = captured.snapshot.blocks.iter().copied().collect();
        let mut state = self.lock();
        state.clock.observe(partition.last_applied_at());
        state.partition = partition;
        state.tiered.clear();
        state.origins.clear();
        state.last = meta.last_log_id;
        state.membership = meta.last_membership.clone();
        drop(state);
        self.blocks.retain(self.id, &live);
        self.events.snapshot_installed();
        Ok(())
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

fn raft_snapshot(captured: CapturedState) -> RaftSnapshot {
    Snapshot {
        meta: SnapshotMeta {
            last_log_id: captured.last,
            last_membership: captured.membership,
        },
        snapshot: captured.snapshot,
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
        let applied = self.applied.clone();
        let meta = meta.clone();
        let blocking = self.applied.host.blocking;
        blocking
            .run(move || applied.install(&meta, snapshot))
            .await?
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        // Captures the live state instead of reading a checkpoint, so that the snapshot always covers all purged
        // entries.
        let captured = self.applied.capture();
        Ok(captured.last.is_some().then(|| raft_snapshot(captured)))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for StateMachine {
    type SnapshotData = PartitionSnapshot;

    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        let applied = self.applied.clone();
        let blocking = self.applied.host.blocking;
        blocking
            .run(move || {
                let tiered = std::mem::take(&mut applied.lock().tiered);
                applied.lock().origins.clear();
                let captured = applied.capture();
                applied.bytes_since_checkpoint.store(0, Ordering::Relaxed);
                applied.save(&captured)?;
                drop(tiered);
                Ok(raft_snapshot(captured))
            })
            .await?
    }
}
