//! Detects a disk that has stopped completing syncs.
//!
//! The other members learn of it through the clock probes (`clocks`). A stalled member is ineligible as a leader, so
//! `leader_balance` transfers its leaderships, and its workers move with them.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use levada_router::{DiskHealth, Router};
use levada_storage::{LogStore, StateKey};
use levada_types::PartitionId;

/// The interval between disk checks. Time is counted in checks, so that a suspension of the process is not mistaken for
/// a stalled disk.
const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After this many checks without a completed sync, the disk counts as too slow for a leader election. An idle node is
/// not affected, because it issues a test write after the first check without a sync.
const CHECKS_UNTIL_SLOW: u32 = 2;
/// After this many checks without a sync, the disk counts as stalled: a write has waited for 5 s, half of a request's
/// timeout.
const CHECKS_UNTIL_STALLED: u32 = 6;
/// The number of timely syncs after which a slow or stalled disk counts as recovered. One occasional sync must not make
/// the state flap.
const SYNCS_TO_RECOVER: u32 = 3;

#[derive(Default)]
struct StallDetector {
    checks_without_sync: u32,
    /// The number of timely syncs that are still needed before the disk no longer counts as slow.
    syncs_to_clear_slow: u32,
    /// The number of timely syncs that are still needed before the disk no longer counts as stalled.
    syncs_to_clear_stall: u32,
}

impl StallDetector {
    fn check(&mut self, has_synced: bool) -> DiskHealth {
        self.checks_without_sync = if has_synced {
            0
        } else {
            self.checks_without_sync.saturating_add(1)
        };
        for (needed, limit) in [
            (&mut self.syncs_to_clear_slow, CHECKS_UNTIL_SLOW),
            (&mut self.syncs_to_clear_stall, CHECKS_UNTIL_STALLED),
        ] {
            *needed = if self.checks_without_sync >= limit {
                SYNCS_TO_RECOVER
            } else {
                needed.saturating_sub(u32::from(has_synced))
            };
        }
        match (self.syncs_to_clear_stall, self.syncs_to_clear_slow) {
            (0, 0) => DiskHealth::Healthy,
            (0, _) => DiskHealth::Slow,
            _ => DiskHealth::Stalled,
        }
    }
}

/// Monitors the Raft log's syncs and updates this node's disk health, until the node stops.
pub async fn watch_disk(router: Router, log: Arc<LogStore>) {
    let (mut detector, mut syncs) = (StallDetector::default(), 0);
    loop {
        tokio::time::sleep(DISK_CHECK_INTERVAL).await;
        let before = std::mem::replace(&mut syncs, log.stats().syncs.load(Relaxed));
        let health = detector.check(syncs != before);
        // Issue a test write only if the write queue is empty. A queued write already tests the disk, and adding to a
        // full queue would block.
        if (syncs == before || health != DiskHealth::Healthy)
            && log.stats().queue_bytes.load(Relaxed) == 0
        {
            let probe = Bytes::from_static(&[0]);
            log.put_state(PartitionId::CATALOG, StateKey::PROBE, probe, Box::new(drop));
        }
        let (was_stalled, is_stalled) = (router.is_disk_stalled(), health == DiskHealth::Stalled);
        router.members().set_disk(router.node(), health);
        if is_stalled != was_stalled {
            router.update_needs_gossip();
            for route in router.routes() {
                route.set_stalled(is_stalled);
            }
            router.waiters().wake_all();
            if is_stalled {
                tracing::error!(
                    "the disk has stalled; reporting not ready and transferring leadership"
                );
            } else {
                tracing::info!("the disk is responding again");
            }
        }
        if is_stalled {
            mark_replaced_leaders(&router);
        }
    }
}

/// Marks the groups in which another node has taken over leadership, so that this node's workers stop. Raft itself
/// reports a new leader only after storing the vote, which a stalled disk prevents.
fn mark_replaced_leaders(router: &Router) {
    for route in router.routes() {
        let Some(group) = route.group() else { continue };
        let leadership = group.leadership();
        if leadership.leader == Some(router.node())
            && route.leader().is_some_and(|leader| leader != router.node())
        {
            group.mark_deposed(leadership.term);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs the detector. In `checks`, `s` is a check after a sync and `.` one without. In the result, `w` is slow and
    /// `X` is stalled.
    fn disk_health_after(checks: &str) -> String {
        let mut detector = StallDetector::default();
        let state = |check| match detector.check(check == 's') {
            DiskHealth::Healthy => '-',
            DiskHealth::Slow => 'w',
            DiskHealth::Stalled => 'X',
        };
        checks.chars().map(state).collect()
    }

    #[test]
    fn idle_disk_that_syncs_every_second_check_is_healthy() {
        assert_eq!(disk_health_after("s.s.s.s.s"), "---------");
    }

    #[test]
    fn stalled_disk_recovers_after_several_syncs() {
        assert_eq!(disk_health_after("s.......ssss"), "--wwwwXXXX--");
        assert_eq!(disk_health_after("......s..s..s..s"), "-wwwwXXXXXXXwwww");
    }

    #[test]
    fn occasional_sync_does_not_end_a_disk_stall() {
        assert!(
            disk_health_after(&"......s".repeat(9))[5..]
                .chars()
                .all(|state| state == 'X')
        );
    }
}
