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

/// The interval between checks. Time is counted in checks, so that a suspended process does not blame its disk.
const INTERVAL: Duration = Duration::from_secs(1);
/// After this many checks without a sync the disk is too slow for an election. An idle node writes its probe at the first.
const SLOW_CHECKS: u32 = 2;
/// After this many checks the disk is stalled: a write has waited for 5 s, half of a request's timeout.
const STALLED_CHECKS: u32 = 6;
/// Timely syncs that a disk must complete to leave either state, so that an occasional sync does not make it flap.
const RECOVERY_SYNCS: u32 = 3;

#[derive(Default)]
struct Detector {
    checks_without_sync: u32,
    /// The syncs that are still needed to leave each state.
    slow_for: u32,
    stalled_for: u32,
}

impl Detector {
    fn check(&mut self, has_synced: bool) -> DiskHealth {
        self.checks_without_sync = if has_synced {
            0
        } else {
            self.checks_without_sync.saturating_add(1)
        };
        for (needed, limit) in [
            (&mut self.slow_for, SLOW_CHECKS),
            (&mut self.stalled_for, STALLED_CHECKS),
        ] {
            *needed = if self.checks_without_sync >= limit {
                RECOVERY_SYNCS
            } else {
                needed.saturating_sub(u32::from(has_synced))
            };
        }
        match (self.stalled_for, self.slow_for) {
            (0, 0) => DiskHealth::Healthy,
            (0, _) => DiskHealth::Slow,
            _ => DiskHealth::Stalled,
        }
    }
}

/// Runs as long as the node.
pub async fn watch_disk(router: Router, log: Arc<LogStore>) {
    let (mut detector, mut syncs) = (Detector::default(), 0);
    loop {
        tokio::time::sleep(INTERVAL).await;
        let before = std::mem::replace(&mut syncs, log.stats().syncs.load(Relaxed));
        let health = detector.check(syncs != before);
        // A queued write serves as the probe, and adding to a full queue would block.
        if (syncs == before || health != DiskHealth::Healthy)
            && log.stats().queue_bytes.load(Relaxed) == 0
        {
            let probe = Bytes::from_static(&[0]);
            log.put_state(PartitionId::CATALOG, StateKey::PROBE, probe, Box::new(drop));
        }
        let (was_stalled, is_stalled) = (router.is_disk_stalled(), health == DiskHealth::Stalled);
        router.members().set_disk(router.node(), health);
        if is_stalled != was_stalled {
            router.refresh_gossip_need();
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

/// Raft reports a new leader only after it has stored the vote. Until then this node's workers would continue to run.
fn mark_replaced_leaders(router: &Router) {
    for route in router.routes() {
        let Some(group) = route.group() else { continue };
        let leadership = group.leadership();
        if leadership.leader == Some(router.node())
            && route.leader().is_some_and(|leader| leader != router.node())
        {
            group.mark_replaced(leadership.term);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `s` is a check after a sync. In the result, `w` is slow and `X` is stalled.
    fn states(checks: &str) -> String {
        let mut detector = Detector::default();
        let state = |check| match detector.check(check == 's') {
            DiskHealth::Healthy => '-',
            DiskHealth::Slow => 'w',
            DiskHealth::Stalled => 'X',
        };
        checks.chars().map(state).collect()
    }

    #[test]
    fn an_idle_disk_is_healthy() {
        assert_eq!(states("s.s.s.s.s"), "---------");
    }

    #[test]
    fn a_stalled_disk_recovers_after_several_syncs() {
        assert_eq!(states("s.......ssss"), "--wwwwXXXX--");
        assert_eq!(states("......s..s..s..s"), "-wwwwXXXXXXXwwww");
    }

    #[test]
    fn an_occasional_sync_does_not_end_a_stall() {
        assert!(
            states(&"......s".repeat(9))[5..]
                .chars()
                .all(|state| state == 'X')
        );
    }
}
