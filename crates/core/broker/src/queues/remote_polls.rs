//! Long polls on queue partitions that have no local replica. All polls on this node share one request per queue
//! partition, which waits at the leader until there is a message to receive.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_replica::Group;
use levada_router::method::{self, malformed, not_leader};
use levada_router::{PartitionRoute, PeerRequest, RouteError, Router, proto};
use levada_rpc::{Class, RemoteError};
use levada_types::ResourceId;
use prost::Message as _;
use tokio::time::Instant;

use crate::broker::{Broker, Queues};
use crate::model::PartitionSet;

/// Maximum number of queue partitions that are watched on other nodes. Further polls are rejected.
const WATCHED_PARTITIONS_MAX: usize = 8_192;
/// How long the leader waits for a message before it responds that there is none. It bounds the cost of abandoned
/// polls.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(5);
/// Timeout of a request to the leader. It must exceed [`LEADER_WAIT_MAX`].
const PEER_TIMEOUT: Duration = Duration::from_secs(7);
/// Minimum interval between requests, which gives the woken polls time to claim.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(5);
/// Delay before a failed request to the same leader is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl Queues {
    /// Watches the partitions of a queue that have no local replica. The caller's poll must already be in the wait
    /// list.
    pub(super) fn watch_remote_partitions(&self, queue: &PartitionSet) -> Result<(), RouteError> {
        for partition in &queue.partitions {
            let Some(route) = self
                .router
                .route(*partition)
                .filter(|r| r.serving_group().is_none())
            else {
                continue;
            };
            let mut watched = self.state.queues.remote.lock();
            if watched.contains(&(queue.id, *partition)) {
                continue;
            }
            if watched.len() >= WATCHED_PARTITIONS_MAX {
                return Err(RouteError::Overloaded);
            }
            watched.insert((queue.id, *partition));
            drop(watched);
            self.router
                .spawn(watch_partition(Broker::clone(self), route, queue.id));
        }
        Ok(())
    }
}

/// Long-polls the leader of one queue partition, and wakes the local polls when it has messages. Runs until no poll is
/// waiting.
async fn watch_partition(broker: Broker, route: Arc<PartitionRoute>, queue: ResourceId) {
    while should_keep_watching(&broker, &route, queue) {
        let sent_at = Instant::now();
        match poll_leader(&broker.router, &route, queue).await {
            Some(0) => {}
            Some(messages) => broker.router.waiters().wake(queue, messages),
            None => {
                let leader = route.leader();
                let changed = route.leader_changed(leader);
                // After the timeout, retry even if the leader has not changed.
                let _ = tokio::time::timeout(RETRY_DELAY, changed).await;
            }
        }
        tokio::time::sleep_until(sent_at + POLL_INTERVAL_MIN).await;
    }
}

/// Whether long polls are still waiting and the partition still has no local replica. If not, marks the partition as
/// unwatched, so that the next poll starts a new watch.
fn should_keep_watching(broker: &Broker, route: &PartitionRoute, queue: ResourceId) -> bool {
    // Under the lock, a poll that starts waiting concurrently is either seen here or finds the partition unwatched.
    let mut watched = broker.state.queues.remote.lock();
    let should_keep_watching =
        broker.router.waiters().has_parked_polls(queue) && route.serving_group().is_none();
    if !should_keep_watching {
        watched.remove(&(queue, route.partition()));
    }
    should_keep_watching
}

async fn poll_leader(router: &Router, route: &PartitionRoute, queue: ResourceId) -> Option<u32> {
    let peer = router.members().peer(route.leader()?)?;
    let body = proto::AwaitRequest { queue: queue.0 }
        .encode_to_vec()
        .into();
    let call = peer.call(
        Class::Request,
        method::AWAIT_MESSAGES,
        route.partition().0,
        body,
        PEER_TIMEOUT,
    );
    let reply = tokio::select! {
        reply = call => reply.ok()?,
        _ = route.leader_changed(route.leader()) => return None,
    };
    Some(proto::AwaitReply::decode(reply).ok()?.messages)
}

/// Handles a peer's request to wait for messages in a partition that this node leads.
pub(super) async fn handle_request(
    router: &Router,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let request = proto::AwaitRequest::decode(peer_request.body).map_err(malformed)?;
    let queue = ResourceId(request.queue);
    let route = router.route(peer_request.partition);
    let group = route
        .and_then(|route| route.leader_group())
        .ok_or_else(not_leader)?;
    let listener = router.waiters().listen(queue);
    let deadline = Instant::now() + LEADER_WAIT_MAX;
    loop {
        // Register for wake-ups before checking for messages, so that none is missed between the check and the wait.
        let mut notified = std::pin::pin!(listener.wake_ups.notified());
        notified.as_mut().enable();
        if !group.is_leader() {
            return Err(not_leader());
        }
        let messages = claimable_count(&group, queue);
        if messages > 0 || tokio::time::timeout_at(deadline, notified).await.is_err() {
            return Ok(proto::AwaitReply { messages }.encode_to_vec().into());
        }
    }
}

fn claimable_count(group: &Group, queue: ResourceId) -> u32 {
    let now = group.now();
    group.read(|partition| {
        let is_due = partition.next_due().is_some_and(|due| due <= now);
        let view = partition
            .view_any_queue(queue)
            .filter(|view| view.claimable_now());
        let ready = view.map_or(0, |view| view.counts.ready.max(1));
        u32::try_from(ready)
            .unwrap_or(u32::MAX)
            .max(u32::from(is_due))
    })
}
