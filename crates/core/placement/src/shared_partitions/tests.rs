//! Tests the choice of shared partitions, with the replica sets and leaders that the cluster's planner produces.

use super::*;
use crate::{Candidate, choose_partitions, plan, plan_leaders};

const MIB: u64 = 1 << 20;

struct Cluster {
    sets: ReplicaSets,
    leaders: BTreeMap<PartitionId, NodeId>,
    /// Index 0 is partition 1.
    available: Vec<AvailablePartition>,
}

impl Cluster {
    fn new(nodes: u64, partitions: u32) -> Self {
        let mut cluster = Self {
            sets: (1..=partitions)
                .map(|number| (PartitionId(number), BTreeSet::new()))
                .collect(),
            leaders: BTreeMap::new(),
            available: Vec::new(),
        };
        cluster.grow_to(nodes);
        cluster
    }

    fn grow_to(&mut self, nodes: u64) {
        let candidate = Candidate {
            zone: String::new(),
            accepts_replicas: true,
        };
        let candidates: BTreeMap<_, _> = (1..=nodes)
            .map(|node| (NodeId(node), candidate.clone()))
            .collect();
        self.sets = plan(&candidates, &self.sets, REPLICATION_FACTOR);
        self.leaders = plan_leaders(&self.sets, &self.leaders, &candidates.into_keys().collect());
        let idle = self
            .leaders
            .iter()
            .map(|(partition, leader)| AvailablePartition {
                partition: partition.0,
                leader: Some(*leader),
                bytes_per_s: 0,
                queues: 0,
            });
        self.available = idle.collect();
    }

    fn with_loads(mut self, loads: &[(usize, u64)]) -> Self {
        for (partition, bytes_per_s) in loads {
            self.available[partition - 1].bytes_per_s = *bytes_per_s;
        }
        self
    }

    fn shared(&self) -> SharedPartitions {
        SharedPartitions::new(&self.available, &self.sets)
    }

    /// Creates queues, and returns the number in each partition.
    fn create(&mut self, count: usize) -> Vec<usize> {
        for number in 0..count {
            for partition in choose_partitions(&self.shared().all(), 3, &number.to_string()) {
                self.available[partition as usize - 1].queues += 1;
            }
        }
        self.available
            .iter()
            .map(|partition| partition.queues)
            .collect()
    }

    /// The partitions that a queue gains while it stores messages in its first one.
    fn gained(&self, id: u64, current: &[u32]) -> Vec<u32> {
        let mut added = self.shared().for_active_queue(id, current, current[0]);
        added.sort_unstable();
        added
    }
}

#[test]
fn new_queues_fill_one_partition_of_every_node_at_a_time() {
    assert_eq!(Cluster::new(6, 12).create(100), [[0; 6], [50; 6]].concat());
    let full = SHARED_RESOURCES_MAX;
    assert_eq!(
        Cluster::new(3, 9).create(full + 5),
        [[0; 3], [5; 3], [full; 3]].concat()
    );
}

#[test]
fn new_queue_avoids_a_saturated_partition() {
    let mut cluster = Cluster::new(3, 6).with_loads(&[(6, SATURATED_BYTES_PER_S)]);
    assert_eq!(cluster.create(1), [0, 0, 1, 1, 1, 0]);
}

#[test]
fn every_node_of_a_grown_cluster_replicates_its_share() {
    let mut cluster = Cluster::new(3, 24);
    for nodes in 4..=8 {
        cluster.grow_to(nodes);
        let shared = cluster.shared().all();
        assert_eq!(shared.len() as u64, nodes);
        for node in (1..=nodes).map(NodeId) {
            let sets = shared
                .iter()
                .map(|shared| &cluster.sets[&PartitionId(shared.partition)]);
            let replicas = sets.filter(|set| set.contains(&node)).count();
            assert!(
                (2..=4).contains(&replicas),
                "{node} of {nodes} has {replicas}"
            );
        }
    }
}

#[test]
fn nothing_is_shared_while_a_new_node_has_few_replicas() {
    let mut cluster = Cluster::new(3, 12);
    cluster.available[0].leader = Some(NodeId(4));
    cluster
        .sets
        .insert(PartitionId(1), [2, 3, 4].map(NodeId).into());
    assert!(cluster.shared().all().is_empty());
    assert_eq!(cluster.shared().for_missing_leaders(&[10, 11, 12]), [1]);
}

#[test]
fn old_queue_gains_the_shared_partitions_once_if_its_leader_has_other_traffic() {
    let cluster = Cluster::new(3, 12).with_loads(&[(1, MIB)]);
    assert!(cluster.gained(0, &[1, 2, 3]).is_empty());
    let mut cluster = cluster.with_loads(&[(4, MIB), (10, MIB)]);
    assert_eq!(cluster.gained(0, &[1, 2, 3]), [10, 11, 12]);
    assert!(cluster.gained(0, &[1, 2, 3, 10, 11, 12]).is_empty());
    assert!(cluster.gained(0, &[10, 11, 12]).is_empty());
    for full in &mut cluster.available[9..] {
        full.queues = SHARED_RESOURCES_MAX;
    }
    assert_eq!(cluster.gained(0, &[1, 2, 3]), [7, 8, 9]);
    assert!(cluster.gained(0, &[10, 11, 12]).is_empty());
}

#[test]
fn queue_in_a_saturated_partition_gains_one_more_at_the_same_leader() {
    let cluster =
        Cluster::new(3, 12).with_loads(&[(10, SATURATED_BYTES_PER_S), (1, MIB), (7, MIB)]);
    assert_eq!(cluster.gained(0, &[10, 11, 12]), [4]);
    assert!(cluster.gained(0, &[10, 11, 12, 4]).is_empty());
}

#[test]
fn small_queues_spread_to_idle_nodes_only() {
    let cluster = Cluster::new(6, 12).with_loads(&[(10, MIB), (11, MIB), (12, MIB), (7, MIB / 2)]);
    let mut added = [0, 1, 2, 3].map(|id| cluster.gained(id, &[10, 11, 12]));
    added.sort_unstable();
    assert_eq!(added, [[8], [8], [9], [9]]);
    assert!(cluster.gained(0, &[10, 11, 12, 8, 9]).is_empty());
}
