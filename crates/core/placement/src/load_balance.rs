//! Balances leaders by load: two nodes swap a busy partition for a quieter one, so that their leader counts do not
//! change.
//!
//! A swap happens only if one node was much busier than the rest for a whole minute, and the swap reduces its load
//! significantly. A five-minute cooldown follows. Leadership therefore does not flap: no swap undoes the previous one.

use std::collections::{BTreeMap, BTreeSet};

use levada_types::{NodeId, PartitionId};

use crate::replica_sets::ReplicaSets;

/// A node whose write load is below this many bytes per second never counts as busy.
const BUSY_BYTES_PER_S_MIN: u64 = 4 * 1024 * 1024;
/// A node counts as busy if its load exceeds this multiple of the mean load of all nodes.
const BUSY_LOAD_FACTOR: u64 = 2;
/// Consecutive calls of [`LoadBalancer::check`] that must find the same node busy: one minute, at one call every ten
/// seconds.
const BUSY_CHECKS_MIN: u32 = 6;
/// Calls of [`LoadBalancer::check`] that are skipped after a swap: five minutes.
const COOLDOWN_CHECKS: u32 = 30;

/// The leaders, replica sets and write load of the partitions.
pub struct Workload<'a> {
    /// The default leader of each partition.
    pub leaders: &'a BTreeMap<PartitionId, NodeId>,
    /// The replica set of each partition.
    pub sets: &'a ReplicaSets,
    /// The write load of each partition, in bytes per second.
    pub loads: &'a BTreeMap<PartitionId, u64>,
    /// Members that may lead.
    pub may_lead: &'a BTreeSet<NodeId>,
}

/// Two partitions that swap their leaders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderSwap {
    /// The partition that the overloaded node leads.
    pub busy: PartitionId,
    /// The less loaded partition. Its current leader takes over `busy` in exchange.
    pub quiet: PartitionId,
}

/// Detects a node that stays overloaded across calls of [`LoadBalancer::check`].
#[derive(Debug, Default)]
pub struct LoadBalancer {
    overloaded_node: Option<NodeId>,
    busy_checks: u32,
    cooldown_checks_left: u32,
}

impl LoadBalancer {
    /// Checks the load once. Returns a swap if one is due.
    pub fn check(&mut self, workload: &Workload<'_>) -> Option<LeaderSwap> {
        if self.cooldown_checks_left > 0 {
            self.cooldown_checks_left -= 1;
            return None;
        }
        let busiest = workload.overloaded_node();
        if busiest.is_none() || busiest != self.overloaded_node {
            self.overloaded_node = busiest;
            self.busy_checks = 0;
        }
        self.busy_checks += 1;
        let swap = self
            .overloaded_node
            .filter(|_| self.busy_checks >= BUSY_CHECKS_MIN)
            .and_then(|node| workload.best_swap(node))?;
        *self = Self {
            cooldown_checks_left: COOLDOWN_CHECKS,
            ..Self::default()
        };
        Some(swap)
    }
}

impl Workload<'_> {
    fn load(&self, partition: PartitionId) -> u64 {
        self.loads.get(&partition).copied().unwrap_or(0)
    }

    fn node_load(&self, node: NodeId) -> u64 {
        let partitions = self.leaders.iter().filter(|(_, leader)| **leader == node);
        partitions.map(|(partition, _)| self.load(*partition)).sum()
    }

    /// The node with the highest load, if it counts as busy.
    fn overloaded_node(&self) -> Option<NodeId> {
        let loads = self
            .may_lead
            .iter()
            .map(|node| (self.node_load(*node), *node));
        let (load, node) = loads.max()?;
        let sum: u64 = self.may_lead.iter().map(|node| self.node_load(*node)).sum();
        let mean = sum.checked_div(self.may_lead.len() as u64)?;
        (load >= BUSY_BYTES_PER_S_MIN && load > BUSY_LOAD_FACTOR * mean).then_some(node)
    }

    /// The swap that minimizes the higher load of its two nodes, if the result is at least a quarter below the current
    /// load of `node`.
    fn best_swap(&self, node: NodeId) -> Option<LeaderSwap> {
        let before = self.node_load(node);
        let can_lead = |partition: PartitionId, node: NodeId| {
            self.sets
                .get(&partition)
                .is_some_and(|set| set.contains(&node))
        };
        let mine = self.leaders.iter().filter(|(_, leader)| **leader == node);
        let all = mine.flat_map(|(busy, _)| {
            let others = self.leaders.iter().filter(move |(quiet, other)| {
                **other != node
                    && self.may_lead.contains(other)
                    && can_lead(*busy, **other)
                    && can_lead(**quiet, node)
            });
            others.map(move |(quiet, other)| {
                let swap = LeaderSwap {
                    busy: *busy,
                    quiet: *quiet,
                };
                let (gives, gets) = (self.load(*busy), self.load(*quiet));
                let mine = (before + gets).saturating_sub(gives);
                let theirs = (self.node_load(*other) + gives).saturating_sub(gets);
                (mine.max(theirs), swap)
            })
        });
        let (after, swap) = all.min_by_key(|(after, e)| (*after, e.busy, e.quiet))?;
        (after <= before / 4 * 3).then_some(swap)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1024 * 1024;

    /// Runs one check on six partitions that are replicated on three nodes, with round-robin leaders. `loads` are in
    /// MiB/s.
    fn check(balancer: &mut LoadBalancer, loads: [u64; 6], may_lead: &[u64]) -> Option<LeaderSwap> {
        let nodes: BTreeSet<NodeId> = [1, 2, 3].map(NodeId).into();
        let partitions = || (1..=6).map(PartitionId);
        let workload = Workload {
            leaders: &partitions()
                .map(|p| (p, NodeId(u64::from(p.0 - 1) % 3 + 1)))
                .collect(),
            sets: &partitions().map(|p| (p, nodes.clone())).collect(),
            loads: &partitions().zip(loads.map(|mib| mib * MIB)).collect(),
            may_lead: &may_lead.iter().copied().map(NodeId).collect(),
        };
        balancer.check(&workload)
    }

    #[test]
    fn sustained_overload_swaps_leaders_then_cools_down() {
        let mut balancer = LoadBalancer::default();
        // Node 1 leads both busy partitions, 1 and 4.
        let busy = [9, 1, 0, 9, 1, 0];
        for _ in 1..BUSY_CHECKS_MIN {
            assert_eq!(check(&mut balancer, busy, &[1, 2, 3]), None);
        }
        let found = check(&mut balancer, busy, &[1, 2, 3]);
        let expected = LeaderSwap {
            busy: PartitionId(1),
            quiet: PartitionId(3),
        };
        assert_eq!(found, Some(expected));
        for _ in 0..COOLDOWN_CHECKS + BUSY_CHECKS_MIN - 1 {
            assert_eq!(check(&mut balancer, busy, &[1, 2, 3]), None, "cooldown");
        }
        assert!(check(&mut balancer, busy, &[1, 2, 3]).is_some());
    }

    #[test]
    fn leaders_are_not_swapped_if_load_is_low_even_brief_or_in_one_partition() {
        let never = |loads: [u64; 6]| {
            let mut balancer = LoadBalancer::default();
            (0..50).all(|_| check(&mut balancer, loads, &[1, 2, 3]).is_none())
        };
        assert!(never([0; 6]) && never([1, 0, 0, 1, 0, 0]), "low load");
        assert!(
            never([9, 9, 9, 9, 9, 9]) && never([9, 6, 6, 9, 6, 6]),
            "even load"
        );
        assert!(
            never([18, 0, 0, 0, 0, 0]),
            "moving a single hot partition does not help"
        );
        let mut balancer = LoadBalancer::default();
        for index in 0..50 {
            let loads = if index % 5 == 4 {
                [0; 6]
            } else {
                [9, 0, 0, 9, 0, 0]
            };
            assert_eq!(check(&mut balancer, loads, &[1, 2, 3]), None, "brief load");
        }
    }

    #[test]
    fn leader_swap_never_gives_a_partition_to_an_ineligible_node() {
        let mut balancer = LoadBalancer::default();
        let found =
            (0..BUSY_CHECKS_MIN).find_map(|_| check(&mut balancer, [9, 0, 0, 9, 0, 0], &[1, 2]));
        assert_eq!(
            found, None,
            "neither of two nodes can exceed twice the mean"
        );
        let found = (0..60).find_map(|_| check(&mut balancer, [9, 0, 0, 9, 0, 0], &[1, 3, 4]));
        assert_eq!(found.map(|e| e.quiet), Some(PartitionId(3)));
    }
}
