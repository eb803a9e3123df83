//! Tracks whether each partition has a reachable leader and a reachable majority, from this node's point of view.
//!
//! One task per partition is the only writer of the flag. With two writers, a stale value could be written last and
//! never be corrected.

use std::sync::Arc;
use std::time::Duration;

use levada_types::NodeId;
use tokio::sync::{Notify, watch};

use crate::Router;
use crate::leader_tracker::LeaderTracker;
use crate::route::PartitionRoute;

/// Interval at which an unhealthy partition is rechecked. Polling is needed because nothing signals a change of voters.
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Starts the task that updates `route.healthy`.
pub fn watch_health(router: &Router, route: Arc<PartitionRoute>) {
    router.supervise(
        "partition-health",
        &(router.clone(), route),
        track_route_health,
    );
}

async fn track_route_health((router, route): (Router, Arc<PartitionRoute>)) {
    let is_alive = |leader| {
        router.is_healthy(leader) && router.has_majority(&router.voters_of(route.partition()))
    };
    track_health(&route.tracker, &route.recheck, is_alive, &route.healthy).await;
}

async fn track_health(
    tracker: &LeaderTracker,
    recheck: &Notify,
    is_alive: impl Fn(Option<NodeId>) -> bool,
    healthy: &watch::Sender<bool>,
) {
    loop {
        let leader = tracker.leader();
        let now = is_alive(leader);
        healthy.send_if_modified(|was| std::mem::replace(was, now) != now);
        tokio::select! {
            _ = tracker.leader_changed(leader) => {}
            () = recheck.notified() => {}
            () = tokio::time::sleep(RECHECK_INTERVAL), if !now && leader.is_some() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use levada_types::PartitionId;

    use super::*;

    #[tokio::test]
    async fn health_flag_is_correct_after_rapid_leader_changes() {
        let (tracker, recheck) = (LeaderTracker::new(PartitionId(1), None), Notify::new());
        let (healthy, is_up) = (watch::Sender::new(false), AtomicBool::new(true));
        let is_alive = |leader: Option<NodeId>| leader.is_some() && is_up.load(Ordering::Relaxed);
        let tracking = track_health(&tracker, &recheck, is_alive, &healthy);
        let scenario = async {
            let mut seen = healthy.subscribe();
            let leader = NodeId(1);
            tracker.set_leader(leader, 5);
            seen.wait_for(|healthy| *healthy).await.unwrap();
            // The leader is lost, rediscovered and lost again before the task can run.
            tracker.clear_leader(leader);
            tracker.set_leader(leader, 5);
            tracker.clear_leader(leader);
            recheck.notify_one();
            seen.wait_for(|healthy| !healthy).await.unwrap();
            tracker.set_leader(leader, 5);
            seen.wait_for(|healthy| *healthy).await.unwrap();
            is_up.store(false, Ordering::Relaxed);
            recheck.notify_one();
            seen.wait_for(|healthy| !healthy).await.unwrap();
        };
        tokio::select! {
            () = tracking => unreachable!("the task never returns"),
            () = scenario => {}
        }
    }
}
