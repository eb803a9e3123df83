//! Stores the timelines of this node and its peers in the log, and lets the peers verify this node at startup (ADR 83).
//! A timeline is the recent history of a data directory, by which peers detect that it has lost writes.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use levada_rpc::{Identity, Peer, PeerState, Peers, Roster};
use levada_storage::{LogStore, NODE_STATE, StateKey};
use levada_types::boxed;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::StartError;

/// The interval at which the timelines are written. Each write also advances this node's write count, so that peers
/// detect a rollback to a disk snapshot even if the node was idle.
const TIMELINE_STORE_INTERVAL: Duration = Duration::from_millis(500);
/// How long a starting node waits for unresponsive members. After a power failure, all members start at about the same
/// time.
const PEER_WAIT_TIMEOUT: Duration = Duration::from_secs(2);
const PEER_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Appends this process start to the node's timeline, and returns once that is durable.
#[boxed]
pub async fn start_timeline(me: Identity, log: &LogStore) -> Result<Roster, StartError> {
    let stored = log.state(NODE_STATE, StateKey::TIMELINES);
    let run = rand::random::<u64>().max(1);
    let roster = Roster::start(
        me,
        stored.unwrap_or_default(),
        run,
        log.enable_write_counter(),
    )
    .map_err(|e| StartError::Damaged(format!("failed to read the stored timelines: {e}")))?;
    let (sender, result) = oneshot::channel();
    let done = Box::new(move |result| drop(sender.send(result)));
    log.put_state(NODE_STATE, StateKey::TIMELINES, roster.encode(), done);
    match result.await {
        Ok(Ok(())) => Ok(roster),
        _ => Err(StartError::Failed(
            "failed to write to the Raft log; check the disk".to_owned(),
        )),
    }
}

/// Periodically writes the timelines of this node and its peers to the log, until the node stops.
pub async fn store_timelines(peers: Peers, log: Arc<LogStore>) {
    loop {
        tokio::time::sleep(TIMELINE_STORE_INTERVAL).await;
        if peers.members().is_empty() {
            continue;
        }
        let value = peers.roster().encode();
        // Adding to a full write queue would block, so defer the write unless the queue is empty.
        if log.stats().queue_bytes.load(Ordering::Relaxed) == 0 {
            log.put_state(NODE_STATE, StateKey::TIMELINES, value, Box::new(drop));
        } else {
            log.defer_state(NODE_STATE, StateKey::TIMELINES, value);
        }
    }
}

/// Returns when every member that responds has accepted this node's timeline, or when the node is fenced. It does not
/// return while a member has a conflicting history, because this node's replicas could overwrite that member's data.
#[boxed]
pub async fn wait_for_peer_verification(peers: &Peers, on_divergence: &(dyn Fn() + Sync)) {
    let deadline = Instant::now() + PEER_WAIT_TIMEOUT;
    let mut has_reported = false;
    while peers.roster().fence_reason().is_none() {
        let members = peers.members();
        let is_up = |peer: &Peer| *peer.state().borrow() == PeerState::Up;
        // Use `count`, because `all` would short-circuit. Every peer's state must be read, since that starts the
        // connection to the peer.
        let up = members.iter().filter(|(_, peer)| is_up(peer)).count();
        let is_overdue = Instant::now() >= deadline;
        let has_divergence = members.iter().any(|(_, peer)| peer.has_diverged());
        if up == members.len() || (is_overdue && !has_divergence) {
            return;
        }
        if is_overdue && !std::mem::replace(&mut has_reported, true) {
            on_divergence();
        }
        tokio::time::sleep(PEER_POLL_INTERVAL).await;
    }
}
