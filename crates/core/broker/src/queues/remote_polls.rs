//! Long polls on queue parts without a local copy: for each such part one request waits at the part's leader until
//! there is something to receive, however many polls are parked here.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_replica::Group;
use levada_router::method::{self, malformed, not_leader};
use levada_router::{Question, Route, RouteError, Router, proto};
use levada_rpc::{Class, RemoteError};
use levada_types::QueueId;
use prost::Message as _;
use tokio::time::Instant;

use crate::broker::Broker;
use crate::model::Parts;

/// Limit of parts that are watched at other nodes at one time; beyond it a poll is refused.
const WATCHED_MAX: usize = 8_192;
/// After this time a leader answers even if there is nothing. It is also the longest that polls which have gone away
/// cost anything.
const ANSWER_AFTER: Duration = Duration::from_secs(5);
/// Time-out of a request; longer than [`ANSWER_AFTER`].
const ASK_TIMEOUT: Duration = Duration::from_secs(7);
/// Least time between two requests: the polls that were woken have claimed by then.
const PAUSE: Duration = Duration::from_millis(5);
/// Pause before the same leader is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl Broker {
    /// Watches those parts of a queue that have no copy here. The caller must have parked its poll already.
    pub(super) fn watch_remote_parts(&self, queue: &Parts) -> Result<(), RouteError> {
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
            if watched.len() >= WATCHED_MAX {
                return Err(RouteError::Overloaded);
            }
            watched.insert((queue.id, *partition));
            drop(watched);
            self.router.spawn(watch(self.clone(), route, queue.id));
        }
        Ok(())
    }
}

/// Wakes the polls that are parked on one part. Runs as long as there are any.
async fn watch(broker: Broker, route: Arc<Route>, queue: QueueId) {
    while is_needed(&broker, &route, queue) {
        let asked = Instant::now();
        match ask(&broker.router, &route, queue).await {
            Some(0) => {}
            Some(messages) => broker.router.waiters().wake(queue, messages),
            None => {
                let leader = route.leader();
                let changed = route.leader_changed(leader);
                // At the time-out the leader is asked again, changed or not.
                let _ = tokio::time::timeout(RETRY_PAUSE, changed).await;
            }
        }
        tokio::time::sleep_until(asked + PAUSE).await;
    }
}

/// Whether polls are still parked and the part still has no copy here. If not, the part is taken from the list, and the
/// next poll starts a new watch.
fn is_needed(broker: &Broker, route: &Route, queue: QueueId) -> bool {
    // Under the lock, so that a poll that is parked now is either seen here or finds the part not watched.
    let mut watched = broker.state.queues.remote.lock();
    let is_needed = broker.router.waiters().any(queue) && route.serving_group().is_none();
    if !is_needed {
        watched.remove(&(queue, route.partition()));
    }
    is_needed
}

async fn ask(router: &Router, route: &Route, queue: QueueId) -> Option<u32> {
    let peer = router.members().peer(route.leader()?)?;
    let body = proto::AwaitRequest { queue: queue.0 }
        .encode_to_vec()
        .into();
    let call = peer.call(
        Class::Request,
        method::AWAIT,
        route.partition().0,
        body,
        ASK_TIMEOUT,
    );
    let reply = tokio::select! {
        reply = call => reply.ok()?,
        _ = route.leader_changed(route.leader()) => return None,
    };
    Some(proto::AwaitReply::decode(reply).ok()?.messages)
}

/// Answers another node, which has polls for messages of a queue that this node leads.
pub(super) async fn answer(router: &Router, question: Question) -> Result<Bytes, RemoteError> {
    let request = proto::AwaitRequest::decode(question.body).map_err(malformed)?;
    let queue = QueueId(request.queue);
    let route = router.route(question.partition);
    let group = route
        .and_then(|route| route.led_group())
        .ok_or_else(not_leader)?;
    let listener = router.waiters().listen(queue);
    let deadline = Instant::now() + ANSWER_AFTER;
    loop {
        // Enabled before the check, so that a wake in between is not missed.
        let mut heard = std::pin::pin!(listener.heard.notified());
        heard.as_mut().enable();
        if !group.is_leader() {
            return Err(not_leader());
        }
        let messages = claimable(&group, queue);
        if messages > 0 || tokio::time::timeout_at(deadline, heard).await.is_err() {
            return Ok(proto::AwaitReply { messages }.encode_to_vec().into());
        }
    }
}

fn claimable(group: &Group, queue: QueueId) -> u32 {
    let now = group.now();
    group.read(|partition| {
        let is_due = partition.next_due().is_some_and(|due| due <= now);
        let view = partition
            .claims_of(queue)
            .filter(|view| view.claimable_now());
        let ready = view.map_or(0, |view| view.counts.ready.max(1));
        u32::try_from(ready)
            .unwrap_or(u32::MAX)
            .max(u32::from(is_due))
    })
}
