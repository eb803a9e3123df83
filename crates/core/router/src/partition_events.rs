//! Handles the events of a local replica: wakes polls, advances the partition's time, and notifies watchers of catalog
//! and leadership changes.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{Fuse, FusedFuture as _, FutureExt as _};
use levada_replica::{Group, Leadership, PendingEvents};
use levada_types::{PartitionId, Timestamp};
use tokio::time::Instant;

use crate::route::PartitionRoute;
use crate::{CatalogChange, Router};

/// Minimum time between two ticks (commands that apply expired timers) of one partition. Claims that expire within it
/// share one tick.
const TICK_INTERVAL_MIN: Duration = Duration::from_millis(10);
/// The longest sleep before the partition's time is read again: it jumps when a suspended machine resumes.
const SLEEP_MAX: Duration = Duration::from_secs(5);

/// How long a former leader continues to report traced messages that enter its queues. Its last entries can be applied
/// while the partition has no leader to report them.
const ARRIVALS_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Handles the events of the local replica, for as long as the node has one.
pub async fn handle_partition_events(
    router: Router,
    route: Arc<PartitionRoute>,
    group: Arc<Group>,
) {
    let partition = group.id();
    let mut known = Leadership::default();
    let mut ticked = Instant::now();
    let mut overlap_ends = Instant::now();
    // The tick in flight is polled alongside other events, because it takes as long as a commit, or a second if there
    // is no leader.
    let mut ticking = pin!(Fuse::terminated());
    // This future is reused rather than recreated, because the loop runs once for each log entry.
    let mut leadership_changed = group.leadership_changed(known);
    loop {
        // Use `leader`, which reads the same watch channel as `leadership_changed`. `is_leader` can lag behind that
        // channel, and nothing would wake this loop when it catches up.
        let leading = group.leader() == Some(router.node());
        let due = leading.then(|| group.read(|p| p.next_due())).flatten();
        group.events().set_timer_deadline(due);
        tokio::select! {
            pending = group.events().next() => {
                for (queue, count) in &pending.wake {
                    router.waiters().wake(*queue, *count);
                    if leading {
                        // A message that was in transit can recreate a deleted subscription's queue, so have the
                        // reconciler drop it again.
                        if queue.subscription().is_some() && router.catalog().is_deleted(*queue) {
                            route.changed.mark_resources(&[*queue].into());
                        }
                        for watcher in router.watchers() {
                            watcher.claimable(&router, *queue, partition);
                        }
                    }
                }
                for (queue, count) in pending.expired.iter().filter(|_| group.is_leader()) {
                    for watcher in router.watchers() {
                        watcher.expired(&router, *queue, *count);
                    }
                }
                if !pending.arrivals.is_empty()
                    && (group.is_leader() || known.leader == Some(router.node()) || Instant::now() < overlap_ends)
                {
                    for watcher in router.watchers() {
                        watcher.arrived(partition, &pending.arrivals);
                    }
                }
                if !pending.outbox.is_empty() {
                    route.outbox_changed.notify_one();
                }
                if partition == PartitionId::CATALOG {
                    catalog_changed(&router, &pending);
                }
                if pending.snapshot_installed {
                    router.waiters().wake_all();
                }
                if !pending.unreadable.is_empty() {
                    let (records, group) = (router.records().clone(), group.clone());
                    router.spawn(async move { records.restore_blocks(&group, pending.unreadable).await });
                }
            }
            () = sleep_until_due(&group, due, ticked), if ticking.is_terminated() => {
                ticked = Instant::now();
                // If the tick fails, the timer remains due and the loop ticks again.
                ticking.set(route.tick().fuse());
            }
            () = &mut ticking => {}
            leadership = &mut leadership_changed => {
                if [known.leader, leadership.leader].contains(&Some(router.node())) {
                    router.shared.leadership.send_modify(|version| *version = version.wrapping_add(1));
                    router.catalog().row_changes().request_rescan();
                    overlap_ends = Instant::now() + ARRIVALS_GRACE_PERIOD;
                }
                known = leadership;
                leadership_changed = group.leadership_changed(known);
                if known.leader == Some(router.node()) {
                    for watcher in router.watchers() {
                        watcher.became_leader(&router, &group);
                    }
                }
                route.changed.mark_all();
                route.outbox_changed.notify_one();
                // The new leader may have messages that a poll could not get from the old one.
                router.waiters().wake_all();
            }
        }
    }
}

/// Sleeps until the partition's time reaches `due`, or forever if `due` is `None`.
async fn sleep_until_due(group: &Group, due: Option<Timestamp>, ticked: Instant) {
    let Some(due) = due else {
        return std::future::pending().await;
    };
    while due - group.now() > SLEEP_MAX {
        tokio::time::sleep(SLEEP_MAX).await;
    }
    let ahead = due - group.now();
    tokio::time::sleep_until((Instant::now() + ahead).max(ticked + TICK_INTERVAL_MIN)).await;
}

fn catalog_changed(router: &Router, pending: &PendingEvents) {
    let all = pending.catalog_other || pending.snapshot_installed;
    let change = CatalogChange {
        members: all,
        placement: all || !pending.catalog_partitions.is_empty(),
    };
    for watcher in router.watchers() {
        watcher.catalog_changed(router, change);
    }
    let generation = &router.shared.catalog_generation;
    generation.send_replace(router.catalog().generation());
    let queues = &pending.catalog_queues;
    for route in router.routes() {
        if all {
            route.recheck.notify_one();
            route.changed.mark_all();
            continue;
        }
        if pending.catalog_partitions.contains(&route.partition()) {
            route.recheck.notify_one();
            route.changed.mark_members();
        }
        if !queues.is_empty() {
            route.changed.mark_resources(queues);
        }
    }
    for queue in queues {
        // Polls on a deleted queue end now instead of timing out. Polls on a changed queue start to watch any new
        // partitions.
        if router
            .catalog()
            .read(|catalog| catalog.is_deleted(*queue) || catalog.queue(*queue).is_some())
        {
            router.waiters().wake(*queue, u32::MAX);
        }
    }
}
