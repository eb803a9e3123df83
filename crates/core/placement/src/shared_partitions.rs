//! Concentrates the traffic of standard queues in one *shared partition* per node (ADR 91).
//!
//! A log entry costs about the same however many commands it has, and only commands for one partition can share an
//! entry. A queue therefore starts on shared partitions, and gains others only when their load requires it.

use std::collections::BTreeMap;

use levada_types::NodeId;

use crate::partition_choice::{ACTIVE_BYTES_PER_S_MIN, AvailablePartition};

/// A partition with this many resources accepts no more as a shared partition, which bounds its checkpoints.
const SHARED_RESOURCES_MAX: usize = 1_024;
/// A partition with this load fills its entries anyway, and may be limited by the one core that applies them.
pub const SATURATED_BYTES_PER_S: u64 = 32 << 20;
/// The queues of a partition with this load spread to idle nodes.
const SPREAD_BYTES_PER_S_MIN: u64 = 256 << 10;
/// A node is idle if it leads less than this fraction of the load of the partition that could spread to it.
const IDLE_LOAD_DIVISOR: u64 = 4;
/// A queue with this many partitions gains none on idle nodes, because every partition makes its receives more expensive.
const SPREAD_PARTITIONS_MAX: usize = 9;

/// The available partitions, by their preferred leader.
pub struct SharedPartitions(BTreeMap<NodeId, LedPartitions>);

/// The partitions of one leader. There is at least one.
#[derive(Default)]
struct LedPartitions(Vec<AvailablePartition>);

impl LedPartitions {
    /// The highest-numbered partition that has capacity, because shards and tables start at the lowest.
    fn shared(&self) -> Option<&AvailablePartition> {
        let has_capacity = |candidate: &&AvailablePartition| {
            candidate.queues < SHARED_RESOURCES_MAX && candidate.bytes_per_s < SATURATED_BYTES_PER_S
        };
        self.0
            .iter()
            .filter(has_capacity)
            .max_by_key(|candidate| candidate.partition)
    }

    /// The partition for a resource that needs one at this leader.
    fn preferred(&self) -> Option<&AvailablePartition> {
        self.shared().or_else(|| self.least_loaded(&[]))
    }

    fn least_loaded(&self, excluded: &[u32]) -> Option<&AvailablePartition> {
        let candidates = self
            .0
            .iter()
            .filter(|candidate| !excluded.contains(&candidate.partition));
        candidates.min_by_key(|candidate| (candidate.load_level(), candidate.queues))
    }

    fn bytes_per_s(&self) -> u64 {
        self.0
            .iter()
            .map(|led| led.bytes_per_s)
            .fold(0, u64::saturating_add)
    }

    /// Those of a resource's `partitions` that have this leader.
    fn among(&self, partitions: &[u32]) -> Vec<&AvailablePartition> {
        self.0
            .iter()
            .filter(|led| partitions.contains(&led.partition))
            .collect()
    }
}

impl SharedPartitions {
    /// Groups the partitions by leader, and ignores those without one.
    pub fn new(available: &[AvailablePartition]) -> Self {
        let mut by_leader = BTreeMap::<_, LedPartitions>::new();
        for partition in available {
            if let Some(leader) = partition.leader {
                by_leader.entry(leader).or_default().0.push(*partition);
            }
        }
        Self(by_leader)
    }

    /// The candidates for a new standard queue: one partition for each leader.
    pub fn candidates(&self) -> Vec<AvailablePartition> {
        self.0
            .values()
            .filter_map(LedPartitions::preferred)
            .copied()
            .collect()
    }

    /// The partitions that a busy queue or topic should gain: one for each leader that has none of its `current` ones.
    pub fn for_missing_leaders(&self, current: &[u32]) -> Vec<u32> {
        let missing = self.0.values().filter(|led| led.among(current).is_empty());
        missing
            .filter_map(|led| Some(led.preferred()?.partition))
            .collect()
    }

    /// The partitions that the standard queue `id` should gain, given that it receives messages in the partition `source`.
    pub fn for_active_queue(&self, id: u64, current: &[u32], source: u32) -> Vec<u32> {
        let mut leaders = self.0.values();
        let Some((led, source)) = leaders.find_map(|led| Some((led, led.among(&[source]).pop()?)))
        else {
            return Vec::new();
        };
        if let Some(partition) = self.on_idle_leader(id, current, source) {
            return vec![partition];
        }
        if led.among(current).len() > 1 {
            return Vec::new();
        }
        if source.bytes_per_s >= SATURATED_BYTES_PER_S {
            return Vec::from_iter(led.least_loaded(current).map(|overflow| overflow.partition));
        }
        // Sharing gains nothing while the leader's other partitions are idle.
        if led.bytes_per_s() - source.bytes_per_s < ACTIVE_BYTES_PER_S_MIN {
            return Vec::new();
        }
        self.missing_shared_partitions(current)
    }

    /// A partition of an idle leader that has none of the queue's partitions. Queues choose different leaders.
    fn on_idle_leader(&self, id: u64, current: &[u32], source: &AvailablePartition) -> Option<u32> {
        if source.bytes_per_s < SPREAD_BYTES_PER_S_MIN || current.len() >= SPREAD_PARTITIONS_MAX {
            return None;
        }
        let is_idle = |led: &&LedPartitions| {
            led.bytes_per_s() < source.bytes_per_s / IDLE_LOAD_DIVISOR
                && led.among(current).is_empty()
        };
        let idle: Vec<_> = self.0.values().filter(is_idle).collect();
        let index = id.checked_rem(idle.len() as u64)?;
        Some(idle[index as usize].preferred()?.partition)
    }

    /// The shared partitions of the leaders at which the queue has only a lower-numbered partition. A higher-numbered
    /// one was shared until it became full.
    fn missing_shared_partitions(&self, current: &[u32]) -> Vec<u32> {
        let missing = self.0.values().filter_map(|led| {
            let shared = led.shared()?.partition;
            matches!(led.among(current)[..], [only] if only.partition < shared).then_some(shared)
        });
        missing.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::choose_partitions;

    const MIB: u64 = 1 << 20;

    /// Partitions 1 to 12 with leaders in rotation, and the given loads.
    fn cluster(nodes: u32, loads: &[(u32, u64)]) -> Vec<AvailablePartition> {
        let partition = |partition| AvailablePartition {
            partition,
            leader: Some(NodeId((partition % nodes).into())),
            bytes_per_s: loads
                .iter()
                .find(|(loaded, _)| *loaded == partition)
                .map_or(0, |(_, load)| *load),
            queues: 0,
        };
        (1..=12).map(partition).collect()
    }

    /// Creates queues, and returns the number in each partition.
    fn create(mut available: Vec<AvailablePartition>, count: usize) -> Vec<usize> {
        for number in 0..count {
            let candidates = SharedPartitions::new(&available).candidates();
            for partition in choose_partitions(&candidates, 3, &number.to_string()) {
                available[partition as usize - 1].queues += 1;
            }
        }
        available.iter().map(|partition| partition.queues).collect()
    }

    fn gained(available: &[AvailablePartition], id: u64, current: &[u32]) -> Vec<u32> {
        let mut added = SharedPartitions::new(available).for_active_queue(id, current, current[0]);
        added.sort_unstable();
        added
    }

    #[test]
    fn new_queues_fill_one_partition_of_every_node_at_a_time() {
        assert_eq!(create(cluster(6, &[]), 100), [[0; 6], [50; 6]].concat());
        let full = SHARED_RESOURCES_MAX;
        assert_eq!(
            create(cluster(3, &[]), full + 5),
            [[0; 3], [0; 3], [5; 3], [full; 3]].concat()
        );
        assert_eq!(create(cluster(3, &[]), 4 * full + 8), [full + 2; 12]);
    }

    #[test]
    fn new_queue_avoids_a_saturated_partition() {
        let created = create(cluster(3, &[(12, SATURATED_BYTES_PER_S)]), 1);
        assert_eq!(created[8..], [1, 1, 1, 0]);
    }

    #[test]
    fn old_queue_gains_the_shared_partitions_once_if_its_leader_has_other_traffic() {
        assert!(gained(&cluster(3, &[(1, MIB)]), 0, &[1, 2, 3]).is_empty());
        let mut loaded = cluster(3, &[(1, MIB), (4, MIB), (10, MIB)]);
        assert_eq!(gained(&loaded, 0, &[1, 2, 3]), [10, 11, 12]);
        assert!(gained(&loaded, 0, &[1, 2, 3, 10, 11, 12]).is_empty());
        assert!(gained(&loaded, 0, &[10, 11, 12]).is_empty());
        loaded[9..]
            .iter_mut()
            .for_each(|full| full.queues = SHARED_RESOURCES_MAX);
        assert_eq!(gained(&loaded, 0, &[1, 2, 3]), [7, 8, 9]);
        assert!(gained(&loaded, 0, &[10, 11, 12]).is_empty());
    }

    #[test]
    fn queue_in_a_saturated_partition_gains_one_more_at_the_same_leader() {
        let loaded = cluster(3, &[(10, SATURATED_BYTES_PER_S), (1, MIB), (7, MIB)]);
        assert_eq!(gained(&loaded, 0, &[10, 11, 12]), [4]);
        assert!(gained(&loaded, 0, &[10, 11, 12, 4]).is_empty());
    }

    #[test]
    fn small_queues_spread_to_idle_nodes_only() {
        let grown = cluster(6, &[(10, MIB), (11, MIB), (12, MIB), (7, MIB / 2)]);
        let added = [0, 1, 2, 3].map(|id| gained(&grown, id, &[10, 11, 12]));
        assert_eq!(added, [[8], [9], [8], [9]]);
        assert!(gained(&grown, 0, &[10, 11, 12, 8, 9]).is_empty());
    }

    #[test]
    fn busy_resource_gains_a_partition_at_every_other_leader() {
        let shared = SharedPartitions::new(&cluster(6, &[]));
        assert_eq!(shared.for_missing_leaders(&[6, 1, 2]), [9, 10, 11]);
    }
}
