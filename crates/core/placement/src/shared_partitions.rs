//! Concentrates the traffic of standard queues in one *shared partition* per node (ADR 91).
//!
//! A log entry costs about the same however many commands it has, and only commands for one partition can share an
//! entry. A queue therefore starts on shared partitions, and gains others only when their load requires it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use levada_types::{NodeId, PartitionId};

use crate::partition_choice::{ACTIVE_BYTES_PER_S_MIN, AvailablePartition};
use crate::{REPLICATION_FACTOR, ReplicaSets};

/// A partition with this many resources is no longer shared, which bounds the size of its checkpoints.
const SHARED_RESOURCES_MAX: usize = 1_024;
/// A partition with this load fills its entries anyway, and may be limited by the one core that applies them.
pub const SATURATED_BYTES_PER_S: u64 = 32 << 20;
/// No partitions are shared if two nodes would differ by more than this in their number of shared replicas.
const REPLICA_IMBALANCE_MAX: usize = 2;
/// Maximum number of passes of the search for shared partitions with evenly spread replicas.
const SEARCH_PASSES_MAX: usize = 4;
/// The queues of a partition with this load spread to idle nodes.
const SPREAD_BYTES_PER_S_MIN: u64 = 256 << 10;
/// A node is idle if it leads less than this fraction of the load of the partition that could spread to it.
const IDLE_LOAD_DIVISOR: u64 = 4;
/// A queue with this many partitions gains none on idle nodes, because each one makes its receives more expensive.
const SPREAD_PARTITIONS_MAX: usize = 9;

/// The available partitions of each preferred leader, and which of them is shared.
pub struct SharedPartitions(Vec<Leader>);

struct Leader {
    /// In descending order of their numbers.
    partitions: Vec<AvailablePartition>,
    shared: Option<AvailablePartition>,
}

impl Leader {
    /// The partitions that can be shared. The highest number comes first, because shards and tables start at the lowest.
    fn shareable(&self) -> impl Iterator<Item = &AvailablePartition> {
        self.partitions
            .iter()
            .filter(|candidate| has_capacity(candidate))
    }

    /// The partition for a resource that needs one at this leader.
    fn preferred(&self) -> Option<u32> {
        self.shared
            .map(|shared| shared.partition)
            .or_else(|| self.least_loaded(&[]))
    }

    fn least_loaded(&self, excluded: &[u32]) -> Option<u32> {
        let candidates = self
            .partitions
            .iter()
            .filter(|candidate| !excluded.contains(&candidate.partition));
        let least = candidates.min_by_key(|candidate| (candidate.load_level(), candidate.queues));
        least.map(|least| least.partition)
    }

    fn bytes_per_s(&self) -> u64 {
        self.partitions
            .iter()
            .map(|own| own.bytes_per_s)
            .fold(0, u64::saturating_add)
    }

    /// Those of a resource's `partitions` that have this leader.
    fn among(&self, partitions: &[u32]) -> Vec<&AvailablePartition> {
        self.partitions
            .iter()
            .filter(|own| partitions.contains(&own.partition))
            .collect()
    }
}

const fn has_capacity(partition: &AvailablePartition) -> bool {
    partition.queues < SHARED_RESOURCES_MAX && partition.bytes_per_s < SATURATED_BYTES_PER_S
}

impl SharedPartitions {
    /// Chooses a shared partition for each leader, such that all nodes replicate about the same number of them. Chooses
    /// none if that is impossible, for example while replicas move to a new node.
    pub fn new(available: &[AvailablePartition], replica_sets: &ReplicaSets) -> Self {
        let mut by_leader = BTreeMap::<_, Vec<_>>::new();
        for partition in available {
            if let Some(leader) = partition.leader {
                by_leader.entry(leader).or_default().push(*partition);
            }
        }
        let leaders = by_leader.into_values().map(|mut partitions| {
            partitions.sort_unstable_by_key(|candidate| Reverse(candidate.partition));
            let shared = partitions.iter().copied().find(has_capacity);
            Leader { partitions, shared }
        });
        let mut leaders: Vec<_> = leaders.collect();
        if !spread_replicas(&mut leaders, replica_sets) {
            for leader in &mut leaders {
                leader.shared = None;
            }
        }
        Self(leaders)
    }

    /// The shared partitions: at most one for each leader.
    pub fn all(&self) -> Vec<AvailablePartition> {
        self.0.iter().filter_map(|leader| leader.shared).collect()
    }

    /// The partitions that a busy queue or topic should gain: one for each leader that has none of its `current` ones.
    pub fn for_missing_leaders(&self, current: &[u32]) -> Vec<u32> {
        let missing = self
            .0
            .iter()
            .filter(|leader| leader.among(current).is_empty());
        missing.filter_map(Leader::preferred).collect()
    }

    /// The partitions that the standard queue `id` should gain, given that it stores messages in the partition `source`.
    pub fn for_active_queue(&self, id: u64, current: &[u32], source: u32) -> Vec<u32> {
        let mut leaders = self.0.iter();
        let Some((leader, source)) =
            leaders.find_map(|leader| Some((leader, leader.among(&[source]).pop()?)))
        else {
            return Vec::new();
        };
        if let Some(partition) = self.on_idle_leader(id, current, source) {
            return vec![partition];
        }
        if leader.among(current).len() > 1 {
            return Vec::new();
        }
        if source.bytes_per_s >= SATURATED_BYTES_PER_S {
            return Vec::from_iter(leader.least_loaded(current));
        }
        // If every node has every replica, moving a leader's only active partition gains nothing.
        let ignored = if self.0.len() <= REPLICATION_FACTOR {
            source.bytes_per_s
        } else {
            0
        };
        if leader.bytes_per_s() - ignored < ACTIVE_BYTES_PER_S_MIN {
            return Vec::new();
        }
        self.missing_shared_partitions(current)
    }

    /// A partition of an idle leader that has none of the queue's partitions. Queues choose different leaders.
    fn on_idle_leader(&self, id: u64, current: &[u32], source: &AvailablePartition) -> Option<u32> {
        if source.bytes_per_s < SPREAD_BYTES_PER_S_MIN || current.len() >= SPREAD_PARTITIONS_MAX {
            return None;
        }
        let is_idle = |leader: &&Leader| {
            leader.bytes_per_s() < source.bytes_per_s / IDLE_LOAD_DIVISOR
                && leader.among(current).is_empty()
        };
        let idle: Vec<_> = self.0.iter().filter(is_idle).collect();
        idle[id.checked_rem(idle.len() as u64)? as usize].preferred()
    }

    /// The shared partitions of the leaders at which the queue has exactly one other partition. A full partition batches
    /// as well as a shared one, so its queues stay.
    fn missing_shared_partitions(&self, current: &[u32]) -> Vec<u32> {
        let missing = self.0.iter().filter_map(|leader| {
            let shared = leader.shared?.partition;
            let should_move =
                |only: &AvailablePartition| only.partition != shared && has_capacity(only);
            matches!(leader.among(current)[..], [only] if should_move(only)).then_some(shared)
        });
        missing.collect()
    }
}

/// Replaces one shared partition at a time with another of its leader, while that spreads their replicas more evenly.
/// Returns whether the result is even enough.
fn spread_replicas(leaders: &mut [Leader], replica_sets: &ReplicaSets) -> bool {
    let replicas = |partition: &AvailablePartition| {
        replica_sets
            .get(&PartitionId(partition.partition))
            .into_iter()
            .flatten()
    };
    let nodes: BTreeSet<&NodeId> = replica_sets.values().flatten().collect();
    let mut counts: BTreeMap<&NodeId, usize> = nodes.into_iter().map(|node| (node, 0)).collect();
    for node in leaders
        .iter()
        .flat_map(|leader| &leader.shared)
        .flat_map(replicas)
    {
        *counts.entry(node).or_default() += 1;
    }
    for _ in 0..SEARCH_PASSES_MAX {
        for leader in &mut *leaders {
            let Some(current) = leader.shared else {
                continue;
            };
            replicas(&current).for_each(|node| *counts.entry(node).or_default() -= 1);
            let load = |candidate: &AvailablePartition| {
                replicas(candidate)
                    .filter_map(|node| counts.get(node))
                    .sum::<usize>()
            };
            let best = std::iter::once(&current)
                .chain(leader.shareable())
                .copied()
                .min_by_key(load);
            leader.shared = best;
            best.iter()
                .flat_map(replicas)
                .for_each(|node| *counts.entry(node).or_default() += 1);
        }
    }
    let (min, max) = (counts.values().min(), counts.values().max());
    min.zip(max)
        .is_none_or(|(min, max)| max - min <= REPLICA_IMBALANCE_MAX)
}

#[cfg(test)]
mod tests;
