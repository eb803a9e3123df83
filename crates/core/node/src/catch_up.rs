//! Tracks whether this node has the data that the cluster has acknowledged (ADR 17).
//!
//! A node catches up with every leader after its start, and again after anything that may have left it far behind: a
//! pause of its process, a partition without a reachable leader, or a replica that lags. Until then it is not ready,
//! because the cluster would not survive the loss of another disk.

use std::time::Duration;

use futures::future::join_all;
use levada_maintenance::Maintenance;
use levada_router::Router;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::options::RepairOptions;
use crate::readiness::{Readiness, missing_replica_count};

/// Maximum delay between two attempts to catch up with a partition's leader.
const RETRY_DELAY_MAX: Duration = Duration::from_millis(100);
/// The first delay between attempts to catch up. It is short, because a single node elects itself within milliseconds.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(2);
/// Interval at which a node that has caught up confirms that it still is.
const CONFIRM_INTERVAL: Duration = Duration::from_millis(500);
/// A confirmation expires after this time, so that a resumed process is not ready before it has noticed its pause.
const CONFIRMATION_LIFETIME: Duration = Duration::from_secs(3);
/// If catching up takes longer than this, the node is behind again by then.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(2);

/// Whether a node has caught up.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum CatchUp {
    /// Not since its start.
    #[default]
    Starting,
    /// It has fallen behind.
    Behind,
    /// It had at this time.
    Confirmed(Instant),
}

impl CatchUp {
    pub(crate) fn is_current(self) -> bool {
        matches!(self, Self::Confirmed(at) if at.elapsed() < CONFIRMATION_LIFETIME)
    }
}

pub(crate) type CatchUpState = watch::Sender<CatchUp>;

/// Updates the node's [`CatchUp`] state until the node stops.
pub(crate) async fn track_catch_up(
    readiness: Readiness,
    maintenance: Maintenance,
    repair: RepairOptions,
) {
    let Readiness {
        router,
        cluster,
        catch_up: state,
    } = &readiness;
    catch_up_after_start(router).await;
    let started = Instant::now();
    maintenance.repair_missing_blocks().await;
    // The node serves clients from now on, so replicas that move here later are limited to the repair rate.
    router
        .replicas()
        .receive_limit
        .set_move_rate_limit(u64::from(repair.mib_per_sec) << 20);
    let mut confirmed = CatchUp::Confirmed(started);
    loop {
        let has_leaders = router.routes().iter().all(|route| route.is_healthy());
        if !confirmed.is_current() || !has_leaders || cluster.is_far_behind() {
            state.send_replace(CatchUp::Behind);
            while !try_catch_up(router).await {
                sleep(RETRY_DELAY_MAX).await;
            }
        }
        confirmed = CatchUp::Confirmed(Instant::now());
        state.send_replace(confirmed);
        sleep(CONFIRM_INTERVAL).await;
    }
}

/// Waits until this node has every entry that was acknowledged before it started.
async fn catch_up_after_start(router: &Router) {
    let mut delay = RETRY_DELAY_MIN;
    // Partitions catch up sequentially, because each request costs the leader a round trip to members that may be busy.
    // For each partition, first wait until its Raft group lists this node as a voter or learner.
    for route in router.routes() {
        while let Some(group) = route.group() {
            let status = group.status();
            let has_replica =
                status.voters.contains(&router.node()) || status.learners.contains(&router.node());
            if has_replica && route.is_healthy() && router.catch_up(&group).await.is_ok() {
                break;
            }
            sleep(delay).await;
            delay = RETRY_DELAY_MAX.min(2 * delay);
        }
    }
    while missing_replica_count(router) > 0 {
        sleep(RETRY_DELAY_MAX).await;
    }
}

/// Whether all replicas reach their leaders' current entries quickly. Those that are moving to or from this node, or
/// are paused, may lag.
async fn try_catch_up(router: &Router) -> bool {
    let routes = router.routes();
    if !routes.iter().all(|route| route.is_healthy()) {
        return false;
    }
    let groups = routes.iter().filter_map(|route| route.serving_group());
    let groups = groups.filter(|group| router.is_assigned(group.id()) != Some(false));
    let started = Instant::now();
    let results = join_all(groups.map(|group| async move { router.catch_up(&group).await })).await;
    results.iter().all(Result::is_ok) && started.elapsed() < CATCH_UP_TIME_MAX
}
