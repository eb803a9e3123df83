//! Limits the rate at which a node receives snapshots, and the existing log entries of replicas that move to it, to
//! protect client latency.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use futures::Stream;
use levada_rpc::StreamReceiver;
use levada_types::{NodeId, PartitionId, RateLimiter};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::config::TypeConfig;
use crate::network;

/// The rate limit of snapshots for a starting node or a lagging voter. At this rate 100 GB take 12 minutes.
const RESYNC_BYTES_PER_S: u64 = 140 * 1024 * 1024;
/// The longest time that one replication message is delayed, well below the time after which a leader drops a stalled
/// learner.
pub(crate) const MESSAGE_DELAY_MAX: Duration = Duration::from_secs(4);
/// A request of at most this size that ends with an uncommitted entry does not count as catching up. A replica on a
/// full disk can therefore accept the few entries that it missed during a leader change.
const SMALL_BATCH_BYTES: usize = 256 * 1024;

/// Which replicas stop accepting data while the node's disk is full. The catalog is exempt.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpaceLimit {
    /// The partitions that have a healthy majority without this node.
    pub paused: BTreeSet<PartitionId>,
    /// Whether the reserved disk space is nearly used up, so that no replica may catch up. Up-to-date replicas still
    /// accept entries, so that deletes can free space.
    pub is_exhausted: bool,
}

impl SpaceLimit {
    /// Whether the partition's replica rejects data. `is_catching_up` is set for a snapshot, and for entries that the
    /// other replicas have already committed.
    pub fn rejects(&self, partition: PartitionId, is_catching_up: bool) -> bool {
        partition != PartitionId::CATALOG
            && (self.paused.contains(&partition) || (self.is_exhausted && is_catching_up))
    }
}

/// Creates a limiter that lets a transfer make up for at most 50 ms of idle time.
fn transfer_limiter(bytes_per_s: u64) -> RateLimiter {
    RateLimiter::new(bytes_per_s, bytes_per_s / 20, Instant::now())
}

/// A node's limits on incoming replication, shared by all of its replicas.
pub struct ReceiveLimit {
    resync: RateLimiter,
    moves: OnceLock<RateLimiter>,
    /// The replicas that are being moved here, each with the first commit index that its leader sent. Later entries are
    /// not limited, so a busy partition can catch up.
    moving: Mutex<BTreeMap<PartitionId, Option<u64>>>,
    space: watch::Sender<SpaceLimit>,
}

impl ReceiveLimit {
    pub(crate) fn new() -> Self {
        Self {
            resync: transfer_limiter(RESYNC_BYTES_PER_S),
            moves: OnceLock::new(),
            moving: Mutex::default(),
            space: watch::Sender::default(),
        }
    }

    /// Which replicas currently reject data because the disk is full.
    pub fn space_limit(&self) -> SpaceLimit {
        self.space.borrow().clone()
    }

    /// Sets which replicas reject data because the disk is full.
    pub fn set_space_limit(&self, limit: SpaceLimit) {
        self.space.send_replace(limit);
    }

    /// Waits until the replica accepts entries, and returns false on timeout. Waiting instead of failing immediately
    /// slows the leader's retries.
    async fn wait_for_space(&self, partition: PartitionId, is_catching_up: bool) -> bool {
        if !self.space.borrow().rejects(partition, is_catching_up) {
            return true;
        }
        // Check as a replica that is catching up, because the other replicas commit these entries during the wait.
        let accepts = |limit: &SpaceLimit| !limit.rejects(partition, true);
        tokio::time::timeout(MESSAGE_DELAY_MAX, self.space.subscribe().wait_for(accepts))
            .await
            .is_ok()
    }

    /// Sets the replication rate limit for replicas that are opened from now on, which are being moved here. Only the
    /// first call has an effect.
    pub fn set_move_rate_limit(&self, bytes_per_s: u64) {
        self.moves.get_or_init(|| transfer_limiter(bytes_per_s));
    }

    pub(crate) fn record_replica_opened(&self, partition: PartitionId) {
        if self.moves.get().is_some() {
            self.moving().insert(partition, None);
        }
    }

    /// Lifts the rate limit of a moved replica after its snapshot. The replica becomes a voter now, and must catch up
    /// with the writes since the snapshot.
    pub(crate) fn record_snapshot_installed(&self, partition: PartitionId) {
        self.moving().remove(&partition);
    }

    /// Delays a snapshot chunk of `bytes` bytes for as long as the rate limit requires.
    pub(crate) async fn throttle_snapshot(&self, partition: PartitionId, bytes: usize) {
        let is_moving = self.moving().contains_key(&partition);
        if is_moving {
            self.throttle_move(bytes).await;
        } else {
            tokio::time::sleep(self.resync.reserve(bytes as u64, Instant::now())).await;
        }
    }

    /// Decodes a leader's AppendEntries requests to `node`, whose log ends at `log_end`. For a replica that is being
    /// moved here, throttles the entries that were committed before the move.
    pub(crate) fn decode_append_stream(
        self: Arc<Self>,
        node: NodeId,
        partition: PartitionId,
        log_end: u64,
        inbound: StreamReceiver,
    ) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static {
        let state = (self, inbound, log_end);
        futures::stream::unfold(state, move |(limit, mut inbound, mut log_end)| async move {
            let body = inbound.next().await?;
            let bytes = body.len();
            let (request, _) = network::decode_append(body)
                .inspect_err(|error| tracing::warn!(%partition, %error, "closed a peer's replication stream after an invalid request"))
                .ok()
                .filter(|(_, to)| *to == node.0)?;
            // A leader searches for the end of this log with requests that start beyond it and are rejected. They are
            // not delayed, because the leader would then consider the learner stalled.
            let is_probe = request.prev_log_id.is_some_and(|prev| prev.index > log_end);
            if !is_probe && let Some(last) = request.entries.last().map(|entry| entry.log_id.index)
            {
                log_end = last;
                let commit = request.leader_commit;
                // A large batch can end with an uncommitted entry and still consist mostly of committed ones, so check
                // its first entry.
                let oldest = request
                    .entries
                    .first()
                    .filter(|_| bytes > SMALL_BATCH_BYTES);
                let index = oldest.map_or(last, |entry| entry.log_id.index);
                let is_catching_up = commit.is_some_and(|commit| commit.index >= index);
                if !limit.wait_for_space(partition, is_catching_up).await {
                    return None;
                }
                if commit.is_some_and(|commit| limit.predates_move(partition, last, commit.index)) {
                    limit.throttle_move(bytes).await;
                }
            }
            Some((request, (limit, inbound, log_end)))
        })
    }

    fn predates_move(&self, partition: PartitionId, index: u64, commit_index: u64) -> bool {
        let mut moving = self.moving();
        let Some(history_end) = moving.get_mut(&partition) else {
            return false;
        };
        let predates_move = index <= *history_end.get_or_insert(commit_index);
        if !predates_move {
            moving.remove(&partition);
        }
        predates_move
    }

    async fn throttle_move(&self, bytes: usize) {
        if let Some(moves) = self.moves.get() {
            // A delay that is cut short still counts against the rate limit, and delays the next requests.
            let delay = moves.reserve(bytes as u64, Instant::now());
            tokio::time::sleep(delay.min(MESSAGE_DELAY_MAX)).await;
        }
    }

    fn moving(&self) -> MutexGuard<'_, BTreeMap<PartitionId, Option<u64>>> {
        self.moving.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn move_rate_limit_ends_after_first_snapshot() {
        let (limit, moved) = (ReceiveLimit::new(), PartitionId(1));
        limit.set_move_rate_limit(1_000);
        limit.record_replica_opened(moved);
        assert!(limit.predates_move(moved, 5, 100));
        limit.record_snapshot_installed(moved);
        assert!(!limit.predates_move(moved, 5, 100));
    }

    #[tokio::test(start_paused = true)]
    async fn move_rate_limit_applies_only_to_entries_committed_before_the_move() {
        let (limit, existing, moved) = (ReceiveLimit::new(), PartitionId(1), PartitionId(2));
        limit.record_replica_opened(existing);
        limit.set_move_rate_limit(1_000);
        limit.record_replica_opened(moved);
        let started = Instant::now();
        limit.throttle_snapshot(existing, 2_000).await;
        limit.throttle_snapshot(moved, 2_500).await;
        assert_eq!(started.elapsed().as_secs(), 2);
        assert!(!limit.predates_move(existing, 5, 100));
        assert!(limit.predates_move(moved, 5, 100) && limit.predates_move(moved, 100, 200));
        assert!(!limit.predates_move(moved, 101, 300) && !limit.predates_move(moved, 102, 400));
    }
}
