//! Placement according to the local catalog: which members should have a replica of a partition, which of them should
//! lead it, and which partitions a new queue, topic, shard or table gets.
//!
//! In a cluster of up to [`REPLICATION_FACTOR`] members, each member has a replica of every partition, and the catalog
//! has no placement rows. With more members, or after partitions were added, the catalog has a row for each partition.
//! The catalog itself is replicated to every member: up to [`CATALOG_VOTERS_MAX`] are voters, the rest are learners.

use std::collections::{BTreeMap, BTreeSet};

use levada_engine::QUEUE_PARTITIONS_DEFAULT;
use levada_placement::{
    AvailablePartition, CATALOG_VOTERS_MAX, DesiredVoters, REPLICATION_FACTOR,
    SATURATED_BYTES_PER_S, SharedPartitions, choose_partitions, preferred_leader,
    preferred_leader_in_set,
};
use levada_types::{NodeId, PartitionId};

use crate::{PartitionRoute, Router};

impl Router {
    /// Whether this node should have a replica of the partition; `None` if the catalog has no placement for it yet.
    pub fn is_assigned(&self, partition: PartitionId) -> Option<bool> {
        if partition == PartitionId::CATALOG {
            return Some(true);
        }
        self.catalog().read(|catalog| {
            if let Some(row) = catalog.placement_of(partition) {
                return Some(row.nodes.contains(&self.node().0));
            }
            (1..=REPLICATION_FACTOR)
                .contains(&catalog.members().count())
                .then_some(true)
        })
    }

    /// Whether this node has a replica of every partition, and is supposed to retain all of them.
    pub fn has_all_replicas(&self) -> bool {
        let routes = self.routes();
        routes.iter().all(|route| {
            route.group().is_some() && self.is_assigned(route.partition()) != Some(false)
        })
    }

    /// The members that should have a replica of the partition.
    pub fn replica_set(&self, partition: PartitionId) -> Vec<NodeId> {
        let named = self.catalog().assigned_nodes(partition);
        named.unwrap_or_else(|| self.members().all().into_keys().collect())
    }

    /// The partition's voters according to a current local replica, or else according to the catalog.
    pub fn voters_of(&self, partition: PartitionId) -> BTreeSet<NodeId> {
        let group = self
            .route(partition)
            .and_then(|route| route.serving_group());
        // Ignore a replica that is no longer assigned to this node: it may never receive the new membership, and is not
        // deleted while its group lacks a majority.
        match group.filter(|group| group.is_leader() || self.is_assigned(partition) != Some(false))
        {
            Some(group) => group.status().voters,
            None => self.replica_set(partition).into_iter().collect(),
        }
    }

    /// The nodes that should be voters in a partition's Raft group. `members` are the members listed in the catalog.
    pub fn desired_voters(
        &self,
        partition: PartitionId,
        members: &BTreeMap<NodeId, String>,
    ) -> DesiredVoters {
        let max = if partition == PartitionId::CATALOG {
            CATALOG_VOTERS_MAX
        } else {
            REPLICATION_FACTOR
        };
        match self.catalog().assigned_nodes(partition) {
            Some(nodes) => {
                let replica_count = nodes.len();
                let nodes = nodes.into_iter().filter(|n| members.contains_key(n));
                DesiredVoters::Only {
                    nodes: nodes.collect(),
                    replica_count,
                }
            }
            None if members.len() <= max => DesiredVoters::All,
            None => DesiredVoters::Undecided,
        }
    }

    /// The node that should lead the partition in a healthy cluster.
    pub fn preferred_leader(&self, partition: PartitionId) -> Option<NodeId> {
        let requested_leader = self.catalog().read(|c| c.desired_leader(partition));
        self.choose_leader(requested_leader, partition)
    }

    /// Like [`Self::preferred_leader`], but ignores a leader that an operator has chosen.
    pub fn default_leader(&self, partition: PartitionId) -> Option<NodeId> {
        self.choose_leader(None, partition)
    }

    fn choose_leader(
        &self,
        requested_leader: Option<NodeId>,
        partition: PartitionId,
    ) -> Option<NodeId> {
        if let Some(row) = self.catalog().read(|c| c.placement_of(partition).cloned()) {
            let nodes: Vec<NodeId> = row.nodes.into_iter().map(NodeId).collect();
            let first = NodeId(row.leader);
            return preferred_leader_in_set(
                &nodes,
                first,
                &self.ineligible_leaders(),
                requested_leader,
                partition,
            );
        }
        let members: Vec<NodeId> = self.members().all().into_keys().collect();
        preferred_leader(
            &members,
            &self.ineligible_leaders(),
            requested_leader,
            partition,
        )
    }

    /// Members that should not lead any partition: those that are being drained or removed, have a skewed clock, have a
    /// stalled or full disk, or are isolated.
    pub fn ineligible_leaders(&self) -> BTreeSet<NodeId> {
        let mut ineligible = self.members().skewed();
        ineligible.extend(self.members().stalled());
        ineligible.extend(self.members().isolated());
        ineligible.extend(self.full_members());
        self.catalog().read(|catalog| {
            let drained = catalog.members().filter(|m| m.draining || m.leaving);
            ineligible.extend(drained.map(|m| NodeId(m.node)));
        });
        ineligible
    }

    /// Chooses one of `partitions` for a request: a healthy one that this node leads, else any healthy one, else one
    /// that can elect a leader, else the first. Of several that this node leads, it chooses the one that was added last,
    /// unless that is saturated.
    pub fn nearest_partition(&self, partitions: &[PartitionId]) -> Option<PartitionId> {
        if let [only] = partitions {
            return Some(*only);
        }
        let healthy = || {
            let routes = partitions
                .iter()
                .filter_map(|partition| self.route(*partition));
            routes.filter(|route| route.is_healthy())
        };
        let is_saturated = |route: &PartitionRoute| {
            route.writes.is_congested()
                || self.loads().bytes_per_s(route.partition()) >= SATURATED_BYTES_PER_S
        };
        healthy()
            .filter(|route| route.leader() == Some(self.node()))
            .reduce(|earlier, later| {
                if is_saturated(&later) && !is_saturated(&earlier) {
                    earlier
                } else {
                    later
                }
            })
            .or_else(|| healthy().next())
            .map(|route| route.partition())
            .or_else(|| {
                let can_elect = |id: &&PartitionId| self.has_majority(&self.voters_of(**id));
                partitions.iter().find(can_elect).copied()
            })
            .or(partitions.first().copied())
    }

    /// Partitions that new queues, topics, shards and tables may use: all except the catalog and those whose Raft
    /// groups are still being created.
    pub fn available_partitions(&self) -> Vec<PartitionId> {
        let routes = self.routes();
        self.catalog().read(|catalog| {
            let is_available = |partition: &PartitionId| {
                *partition != PartitionId::CATALOG
                    && catalog
                        .placement_of(*partition)
                        .is_none_or(|row| row.started)
            };
            let partitions = routes.iter().map(|route| route.partition());
            partitions.filter(is_available).collect()
        })
    }

    /// The partitions for a new topic, FIFO queue or delivery queue: one if `single` is set or the cluster has a single
    /// node, else several whose preferred leaders differ.
    pub fn place_queue(&self, name: &str, single: bool) -> Vec<u32> {
        let count = if single {
            1
        } else {
            self.queue_partition_count()
        };
        choose_partitions(
            &self.describe_partitions(Self::preferred_leader),
            count,
            name,
        )
    }

    /// The partitions for a new standard queue: shared partitions of different leaders. On a single node, queues do not
    /// share a partition, because they would not gain another when it is saturated.
    pub fn place_standard_queue(&self, name: &str) -> Vec<u32> {
        let count = self.queue_partition_count();
        let available = self.describe_partitions(Self::preferred_leader);
        let shared = self.choose_shared(&available).all();
        let can_share = count > 1 && shared.len() >= count;
        choose_partitions(if can_share { &shared } else { &available }, count, name)
    }

    /// The current state from which additional partitions for queues and topics are chosen.
    pub fn shared_partitions(&self) -> SharedPartitions {
        self.choose_shared(&self.describe_partitions(Self::default_leader))
    }

    fn choose_shared(&self, available: &[AvailablePartition]) -> SharedPartitions {
        let ids = available
            .iter()
            .map(|available| PartitionId(available.partition));
        let sets = ids.map(|id| (id, self.replica_set(id).into_iter().collect()));
        SharedPartitions::new(available, &sets.collect())
    }

    fn queue_partition_count(&self) -> usize {
        self.members().count().clamp(1, QUEUE_PARTITIONS_DEFAULT)
    }

    fn describe_partitions(
        &self,
        leader_of: fn(&Self, PartitionId) -> Option<NodeId>,
    ) -> Vec<AvailablePartition> {
        let describe = |partition: PartitionId| AvailablePartition {
            partition: partition.0,
            leader: leader_of(self, partition),
            bytes_per_s: self.loads().bytes_per_s(partition),
            queues: self.catalog().read(|c| c.resource_count_in(partition)),
        };
        self.available_partitions()
            .into_iter()
            .map(describe)
            .collect()
    }

    /// Chooses a partition for each of `count` new shards or tables, preferring those with the fewest resources.
    pub fn place_shards(&self, count: usize) -> Vec<u32> {
        // `available_partitions` locks the catalog, and the lock is not reentrant, so call it before `read`.
        let available = self.available_partitions();
        let mut usage: Vec<(usize, u32)> = self.catalog().read(|catalog| {
            let available = available.iter();
            available
                .map(|partition| (catalog.resource_count_in(*partition), partition.0))
                .collect()
        });
        let mut chosen = Vec::with_capacity(count);
        while chosen.len() < count {
            let Some(least) = usage.iter_mut().min() else {
                break;
            };
            chosen.push(least.1);
            least.0 += 1;
        }
        chosen
    }
}
