//! The route to one partition, and the catalog changes that its leader has not reconciled yet.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use levada_engine::EncodedCommand;
use levada_engine::proto::{
    ClaimResolution, Outcome, Proposal, ReceiptRef, Resolution, Tick, command,
};
use levada_replica::Group;
use levada_types::{NodeId, PartitionId, ResourceId, boxed};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::leader_tracker::LeaderTracker;
use crate::proposal_queue::{PROPOSAL_CLAIMS_MAX, PROPOSAL_COMMANDS_MAX, ProposalQueue};
use crate::proposer::{EncodedProposal, Proposer};
use crate::resolver::{ClaimReport, Resolver};
use crate::{ClaimGuard, RouteError};

/// Timeout of a tick, the command that applies a partition's expired timers.
const TICK_TIMEOUT: Duration = Duration::from_secs(1);
/// Messages up to this age are normally still in memory.
const RECENT_MESSAGE_AGE_MS: u64 = 2_000;

/// This node's route to one partition.
pub struct PartitionRoute {
    pub(crate) tracker: Arc<LeaderTracker>,
    proposer: Arc<Proposer>,
    /// Cancels the tasks of the local replica, if there is one.
    replica_stop: Mutex<CancellationToken>,
    /// The local replica may be incomplete, or no longer a member of its group.
    catching_up: AtomicBool,
    /// The local replica cannot follow its leader, because the disk has stalled.
    stalled: AtomicBool,
    /// The local replica has stopped replicating for lack of space, and has not caught up since.
    pub(crate) paused: AtomicBool,
    /// The proposal queue for most commands, including claims of recent messages.
    pub(crate) writes: ProposalQueue,
    /// Limits the number of claims that share the `writes` proposal queue with sends and deletes.
    shared_claims: Semaphore,
    /// The proposal queue for claims that are not batched with `writes`. They skip Raft when there is nothing to claim.
    claims: ProposalQueue,
    resolver: Resolver,
    /// Whether this node can reach the leader and a majority of the voters. Only [`crate::health`] writes it.
    pub(crate) healthy: watch::Sender<bool>,
    /// Triggers a new check in [`crate::health`] when a member's state has changed.
    pub(crate) recheck: Notify,
    /// The catalog changes since this partition was last reconciled.
    pub(crate) changed: ChangeTracker,
    /// Notified when the outbox may have something to transfer.
    pub(crate) outbox_changed: Notify,
}

/// Collects the catalog changes that a partition's leader has not reconciled yet.
#[derive(Default)]
pub(crate) struct ChangeTracker {
    pending: Mutex<PendingChanges>,
    notify: Notify,
}

/// The catalog changes with which a partition must be reconciled.
#[derive(Debug, Default)]
pub struct PendingChanges {
    /// Everything must be reconciled, because the leader or the whole catalog is new.
    pub all: bool,
    /// The members or the replica placement have changed.
    pub members: bool,
    /// The IDs of the changed queues, shards, tables and topics. Ignored in a full reconciliation.
    pub resource_ids: BTreeSet<ResourceId>,
}

impl ChangeTracker {
    pub(crate) fn mark_resources(&self, ids: &BTreeSet<ResourceId>) {
        self.lock().resource_ids.extend(ids);
        self.notify.notify_one();
    }

    pub(crate) fn mark_all(&self) {
        self.lock().all = true;
        self.notify.notify_one();
    }

    pub(crate) fn mark_members(&self) {
        self.lock().members = true;
        self.notify.notify_one();
    }

    async fn next(&self) -> PendingChanges {
        self.notify.notified().await;
        std::mem::take(&mut *self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, PendingChanges> {
        self.pending.lock().unwrap_or_else(|e| e.into_inner())
    }
}

impl PartitionRoute {
    pub(crate) fn new(proposer: Arc<Proposer>, resolver: Resolver) -> Self {
        let tracker = proposer.tracker.clone();
        Self {
            tracker,
            replica_stop: Mutex::default(),
            catching_up: AtomicBool::new(false),
            stalled: AtomicBool::new(false),
            paused: AtomicBool::new(false),
            writes: ProposalQueue::start(
                proposer.clone(),
                resolver.clone(),
                true,
                PROPOSAL_COMMANDS_MAX,
            ),
            shared_claims: Semaphore::new(PROPOSAL_CLAIMS_MAX),
            // Claims do not linger: few arrive together, each is for up to ten messages, and every message would be
            // delayed.
            claims: ProposalQueue::start(
                proposer.clone(),
                resolver.clone(),
                false,
                PROPOSAL_CLAIMS_MAX,
            ),
            proposer,
            resolver,
            healthy: watch::Sender::new(false),
            recheck: Notify::new(),
            changed: ChangeTracker::default(),
            outbox_changed: Notify::new(),
        }
    }

    /// The partition's ID.
    #[inline]
    pub fn partition(&self) -> PartitionId {
        self.tracker.partition()
    }

    /// The local replica, if there is one.
    #[inline]
    pub fn group(&self) -> Option<Arc<Group>> {
        self.tracker.group()
    }

    /// The local replica, if it can serve reads and long polls. Returns `None` for a follower that is catching up,
    /// stalled or paused; those requests then go to the leader.
    #[inline]
    pub fn serving_group(&self) -> Option<Arc<Group>> {
        let lags = self.catching_up.load(Ordering::Acquire)
            || self.stalled.load(Ordering::Acquire)
            || self.is_paused();
        self.group().filter(|group| !lags || group.is_leader())
    }

    /// Whether the local replica has stopped replicating for lack of space, and has not caught up since.
    pub fn is_paused(&self) -> bool {
        self.paused.load(Ordering::Acquire)
    }

    /// Lets a paused replica serve reads again. It must have caught up.
    pub fn resume(&self) {
        self.paused.store(false, Ordering::Release);
    }

    /// Sets whether the local replica's disk has stalled; see [`Self::serving_group`].
    pub fn set_stalled(&self, stalled: bool) {
        self.stalled.store(stalled, Ordering::Release);
    }

    /// Sets whether the local replica is catching up; see [`Self::serving_group`].
    pub fn set_catching_up(&self, catching_up: bool) {
        self.catching_up.store(catching_up, Ordering::Release);
    }

    /// The local replica, if it is the leader.
    pub fn leader_group(&self) -> Option<Arc<Group>> {
        self.group().filter(|group| group.is_leader())
    }

    /// The current leader, if known.
    #[inline]
    pub fn leader(&self) -> Option<NodeId> {
        self.tracker.leader()
    }

    /// Waits until the known leader differs from `previous`, and returns it.
    #[boxed]
    pub async fn leader_changed(&self, previous: Option<NodeId>) -> Option<NodeId> {
        self.tracker.leader_changed(previous).await
    }

    /// Whether this node can reach the leader and a majority of the voters.
    pub fn is_healthy(&self) -> bool {
        *self.healthy.borrow()
    }

    /// Subscribes to [`Self::is_healthy`].
    pub fn health(&self) -> watch::Receiver<bool> {
        self.healthy.subscribe()
    }

    /// Submits a claim on `queue`. The leader skips Raft if that queue has nothing to claim; if `queue` is 0, the claim
    /// is always proposed. Dropping the future releases any claimed messages.
    #[boxed]
    pub async fn claim(
        &self,
        command: EncodedCommand,
        queue: u64,
        timeout: Duration,
    ) -> Result<(Outcome, ClaimGuard), RouteError> {
        let permit = self
            .should_batch_with_writes(ResourceId(queue))
            .then(|| self.shared_claims.try_acquire());
        let proposal_queue = match &permit {
            Some(Ok(_)) => &self.writes,
            _ => &self.claims,
        };
        let applied = proposal_queue.submit(command, queue, timeout).await?;
        Ok((applied.outcome, applied.claims))
    }

    /// Ends the claims on messages that a worker received but did not deliver. Each claim may be resolved only once.
    pub fn resolve(&self, queue: ResourceId, receipts: Vec<ReceiptRef>, resolution: Resolution) {
        let claims = receipts.into_iter().map(|receipt| ClaimResolution {
            receipt: Some(receipt),
            resolution: resolution.into(),
            hold: None,
        });
        let report = ClaimReport {
            queue: queue.0,
            claims: claims.collect(),
        };
        self.resolver.report(report, None);
    }

    /// Whether a claim should share a log entry with sends and deletes. It should not if the queue has a backlog, whose
    /// disk reads would delay them, or on a single node, where a separate entry is faster than waiting for the batch.
    fn should_batch_with_writes(&self, queue: ResourceId) -> bool {
        let Some(group) = self
            .serving_group()
            .filter(|_| !self.proposer.is_single_node())
        else {
            return false;
        };
        let view = group.read(|partition| partition.queue(queue));
        view.and_then(|view| view.oldest_ready_at)
            .is_some_and(|sent_at| sent_at.plus_millis(RECENT_MESSAGE_AGE_MS) > group.now())
    }

    /// Applies commands idempotently in one log entry, and returns the last outcome. The idempotency key is the
    /// caller's origin ID and sequence number (starting at 1). For ten minutes, a retry with the same key, from any
    /// node, gets the same outcome and changes nothing.
    #[boxed]
    pub async fn write_once(
        &self,
        (origin, sequence): (u64, u64),
        commands: Vec<EncodedCommand>,
        timeout: Duration,
    ) -> Result<Outcome, RouteError> {
        let proposal = Proposal {
            origin,
            sequence,
            acknowledged_through: 0,
            commands: Vec::new(),
        };
        let encoded = EncodedProposal {
            proposal: EncodedCommand::join(&commands, &proposal),
            claims_from: Vec::new(),
            count: commands.len(),
            can_batch: false,
            expires_at_ms: crate::expiry::current(),
        };
        let deadline = Instant::now() + timeout;
        let mut response = self.proposer.propose(&encoded, deadline, &|| false).await?;
        response.outcomes.pop().ok_or(RouteError::Unavailable)
    }

    /// Waits for catalog changes that concern this partition, and removes and returns them. Only one task may call
    /// this.
    #[boxed]
    pub async fn next_change(&self) -> PendingChanges {
        self.changed.next().await
    }

    /// Schedules a full reconciliation of the partition with the catalog.
    pub fn request_full_reconcile(&self) {
        self.changed.mark_all();
    }

    /// Attaches a newly opened local replica. `stop` cancels the replica's tasks.
    pub fn attach_replica(&self, group: Arc<Group>, stop: CancellationToken) {
        *self.replica_stop.lock().unwrap_or_else(|e| e.into_inner()) = stop;
        self.tracker.set_group(Some(group));
    }

    /// Cancels the local replica's tasks, and detaches it.
    pub fn detach_replica(&self) {
        let replica_stop = self.replica_stop.lock().unwrap_or_else(|e| e.into_inner());
        replica_stop.cancel();
        drop(replica_stop);
        self.tracker.set_group(None);
    }

    /// Proposes a tick, which applies expired timers such as visibility timeouts. Fails silently after a timeout.
    pub(crate) async fn tick(&self) {
        let tick = command::Kind::Tick(Tick {}).into();
        // After a failure, the next tick applies the expired timers.
        let _ = self.writes.submit(tick, 0, TICK_TIMEOUT).await;
    }

    /// On the leader: applies expired timers now, instead of waiting for the next regular tick.
    #[boxed]
    pub async fn tick_if_due(&self, group: &Group) {
        let now = group.now();
        if group.is_leader() && group.read(|p| p.next_due().is_some_and(|due| due <= now)) {
            // If the tick fails, the caller reads slightly stale state, which is allowed.
            self.tick().await;
        }
    }
}
