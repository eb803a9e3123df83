//! Transfers leadership to the preferred leaders, a few partitions at a time, once those nodes are up and have caught
//! up.

use std::collections::BTreeMap;
use std::time::Duration;

use levada_replica::Group;
use levada_router::Router;
use levada_rpc::PeerState;
use levada_types::{NodeId, PartitionId};

use crate::leader_transfer;

/// Interval between two checks for partitions that should have another leader.
const BALANCE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A preferred leader regains its partitions after it has been up for this many consecutive balance checks.
const HEALTHY_CHECKS_BEFORE_LEADING: u32 = 3;
/// A new leader retains a partition for at least this many balance checks.
const CHECKS_AS_LEADER_MIN: u32 = 2;
/// Maximum number of leadership transfers per balance check, because each briefly interrupts a partition's clients.
const TRANSFERS_PER_CHECK_MAX: usize = 4;

/// Periodically transfers partitions to their preferred leaders, until the node stops.
pub async fn balance_leaders(router: Router) {
    let mut checks_up: BTreeMap<NodeId, u32> = BTreeMap::new();
    let mut checks_as_leader: BTreeMap<PartitionId, u32> = BTreeMap::new();
    loop {
        tokio::time::sleep(BALANCE_CHECK_INTERVAL).await;
        for node in router
            .members()
            .all()
            .into_keys()
            .filter(|n| *n != router.node())
        {
            let up = router.members().state(node) == Some(PeerState::Up);
            let checks = checks_up.entry(node).or_default();
            *checks = if up { checks.saturating_add(1) } else { 0 };
        }

        if router.is_shutting_down() {
            return;
        }
        router
            .replicas()
            .set_ineligible_leaders(router.ineligible_leaders());
        let mut leader_groups = router.local_groups();
        leader_groups.retain(|group| group.is_leader());
        checks_as_leader = leader_groups
            .iter()
            .map(|group| {
                (
                    group.id(),
                    checks_as_leader
                        .get(&group.id())
                        .map_or(0, |checks| checks.saturating_add(1)),
                )
            })
            .collect();
        // A new leader waits before it transfers a partition again. The previous leader may have a full disk or be
        // stopping, which this node learns only from its next probe.
        let is_ineligible = router.ineligible_leaders().contains(&router.node());
        leader_groups
            .retain(|group| is_ineligible || checks_as_leader[&group.id()] >= CHECKS_AS_LEADER_MIN);
        let is_isolated = router.members().isolated().contains(&router.node());
        let limit = if router.is_disk_full() || is_isolated {
            leader_groups.len()
        } else {
            TRANSFERS_PER_CHECK_MAX
        };
        let due = leader_groups
            .iter()
            .filter_map(|group| Some((group, ready_successor(&router, group, &checks_up)?)));
        for (group, successor) in due.take(limit) {
            tracing::debug!(partition = %group.id(), heir = %successor, "transferring leadership to rebalance the cluster");
            group.transfer_leader(successor).await;
        }
    }
}

/// The node that should lead instead of this one, if it is ready to take over.
fn ready_successor(
    router: &Router,
    group: &Group,
    checks_up: &BTreeMap<NodeId, u32>,
) -> Option<NodeId> {
    let preferred = router.preferred_leader(group.id())?;
    if preferred == router.node() {
        return None;
    }
    let is_healthy = checks_up
        .get(&preferred)
        .is_some_and(|checks| *checks >= HEALTHY_CHECKS_BEFORE_LEADING);
    if is_healthy && leader_transfer::can_lead(router, group, preferred).is_ok() {
        return Some(preferred);
    }
    // If this node is ineligible as a leader, it transfers to any suitable voter instead of waiting for the preferred
    // one.
    let ineligible = router.ineligible_leaders();
    if !ineligible.contains(&router.node()) {
        return None;
    }
    // Transfer only to nodes that will remain voters. A node that is being removed would transfer the leadership back,
    // and the membership change would never finish.
    let set = router.replica_set(group.id());
    let may_lead = |node: &NodeId| !ineligible.contains(node) && set.contains(node);
    leader_transfer::leader_candidates(router, group)
        .into_iter()
        .find(|node| may_lead(node) && leader_transfer::can_lead(router, group, *node).is_ok())
}
