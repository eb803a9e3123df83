//! Chooses the partitions of a new queue or topic.

use std::collections::BTreeSet;

use levada_types::NodeId;

/// A partition that a new queue may use.
#[derive(Clone, Copy, Debug)]
pub struct AvailablePartition {
    /// The partition's number.
    pub partition: u32,
    /// The partition's preferred leader.
    pub leader: Option<NodeId>,
    /// The partition's write load, in bytes per second.
    pub bytes_per_s: u64,
    /// The number of queues that use the partition.
    pub queues: usize,
}

/// A partition with fewer bytes per second than this counts as idle. Higher loads are rounded to powers of two, so that
/// small differences do not matter.
pub(crate) const ACTIVE_BYTES_PER_S_MIN: u64 = 64 * 1024;

impl AvailablePartition {
    pub(crate) fn load_level(&self) -> u32 {
        (self.bytes_per_s / ACTIVE_BYTES_PER_S_MIN)
            .checked_ilog2()
            .map_or(0, |log| log + 1)
    }
}

/// Chooses the partitions of a new queue, preferring distinct leaders, then the lowest load, then the fewest queues.
/// Ties go to the first partition at or after the index that the queue's name hashes to.
pub fn choose_partitions(
    partitions: &[AvailablePartition],
    partition_count: usize,
    name: &str,
) -> Vec<u32> {
    let hash = name.bytes().fold(0usize, |h, b| {
        h.wrapping_mul(31).wrapping_add(usize::from(b))
    });
    let mut remaining: Vec<(usize, AvailablePartition)> =
        partitions.iter().copied().enumerate().collect();
    let mut leaders: BTreeSet<Option<NodeId>> = BTreeSet::new();
    let mut chosen = Vec::new();
    while chosen.len() < partition_count {
        let count = partitions.len();
        let Some(best) = (0..remaining.len()).min_by_key(|n| {
            let (index, partition) = remaining[*n];
            let distance = (index + count - hash % count) % count;
            (
                leaders.contains(&partition.leader),
                partition.load_level(),
                partition.queues,
                distance,
            )
        }) else {
            break;
        };
        let (_, partition) = remaining.remove(best);
        leaders.insert(partition.leader);
        chosen.push(partition.partition);
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    fn available_partitions(given: &[(u64, u64, usize)]) -> Vec<AvailablePartition> {
        let partition =
            |(n, (leader, bytes_per_s, queues)): (usize, &(u64, u64, usize))| AvailablePartition {
                partition: n as u32 + 1,
                leader: Some(NodeId(*leader)),
                bytes_per_s: *bytes_per_s,
                queues: *queues,
            };
        given.iter().enumerate().map(partition).collect()
    }

    #[test]
    fn new_queue_prefers_distinct_leaders_then_low_load_then_few_queues() {
        let fresh = available_partitions(&[
            (1, 0, 0),
            (2, 0, 0),
            (3, 0, 0),
            (1, 0, 0),
            (2, 0, 0),
            (3, 0, 0),
        ]);
        let chosen = choose_partitions(&fresh, 3, "orders");
        let follows = |a: u32, b: u32| a % 6 + 1 == b;
        assert!(follows(chosen[0], chosen[1]) && follows(chosen[1], chosen[2]));
        assert_ne!(
            chosen,
            choose_partitions(&fresh, 3, "invoices"),
            "the choice depends on the name"
        );
        // A busy partition, partitions that other queues use, and several partitions with the same leader.
        let used = available_partitions(&[
            (1, 9_000_000, 0),
            (1, 0, 1),
            (2, 0, 5),
            (2, 0, 5),
            (1, 0, 0),
        ]);
        let mut chosen = choose_partitions(&used, 2, "orders");
        assert_eq!(chosen[0], 5);
        assert!([3, 4].contains(&chosen[1]), "distinct leaders come first");
        chosen = choose_partitions(&used, 9, "orders");
        assert_eq!(
            (chosen.len(), chosen[4]),
            (5, 1),
            "the busy partition is last"
        );
        // A small difference in load is ignored.
        let alike = available_partitions(&[(1, 70_000, 3), (2, 120_000, 2)]);
        assert_eq!(choose_partitions(&alike, 1, "orders"), [2]);
        assert!(choose_partitions(&[], 3, "orders").is_empty());
    }
}
