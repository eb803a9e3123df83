//! The order in which a receive tries the partitions of a queue.
//!
//! The fullest partitions normally come first, and of these the ones that this node leads. That alone would starve a
//! partition with little traffic, or whose leader has no consumers, so for a quarter of the time one partition, in
//! rotation, takes priority. The rotation uses time slices instead of counting receives: the receives of a busy node then
//! go to a remote leader together and share a proposal. In a three-node cluster, a message can wait up to a second if
//! all consumers are busy with other partitions.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::Instant;

/// How long one partition has priority: long enough for a few commits.
const TIME_SLICE: Duration = Duration::from_millis(50);
/// In one of this many time slices, a rotating partition is tried first. In the others, the order follows the
/// partitions' ranks.
const ROTATION_DIVISOR: u64 = 4;
/// 2^32 divided by the golden ratio. Its multiples spread evenly, even when a consumer samples them at a fixed poll
/// rate.
const GOLDEN_RATIO_HASH: u32 = 0x9e37_79b9;

pub(crate) struct ReceiveOrder {
    started_at: Instant,
    receives: AtomicUsize,
}

impl Default for ReceiveOrder {
    fn default() -> Self {
        Self {
            started_at: Instant::now(),
            receives: AtomicUsize::new(0),
        }
    }
}

impl ReceiveOrder {
    /// Sorts the partitions for one receive: the prioritized one first, then by `rank`, with ties in round-robin
    /// order.
    pub(crate) fn sort<P: Copy + Eq, R: Ord>(&self, partitions: &mut [P], rank: impl Fn(P) -> R) {
        if partitions.len() < 2 {
            return;
        }
        let first_partition = self
            .prioritized_index(partitions.len())
            .map(|at| partitions[at]);
        partitions.rotate_left(self.receives.fetch_add(1, Ordering::Relaxed) % partitions.len());
        // Each rank is computed once, because it can change during the sort, and an inconsistent order can
        // panic.
        partitions.sort_by_cached_key(|partition| {
            (Some(*partition) != first_partition, rank(*partition))
        });
    }

    /// The index of the partition that has priority in the current time slice, if any.
    fn prioritized_index(&self, partition_count: usize) -> Option<usize> {
        let time_slice = (self.started_at.elapsed().as_millis() / TIME_SLICE.as_millis()) as u32;
        let slot = (u64::from(time_slice.wrapping_mul(GOLDEN_RATIO_HASH))
            * partition_count as u64
            * ROTATION_DIVISOR)
            >> u32::BITS;
        usize::try_from(slot)
            .ok()
            .filter(|at| *at < partition_count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The partition that a receive tries first on a node that leads partition 0.
    fn first_partition(order: &ReceiveOrder, partitions: usize) -> usize {
        let mut partitions: Vec<usize> = (0..partitions).collect();
        order.sort(&mut partitions, |partition| u8::from(partition != 0));
        partitions[0]
    }

    #[tokio::test(start_paused = true)]
    async fn every_partition_is_tried_first_for_its_share_of_receives_at_any_poll_rate() {
        const POLLS: usize = 2_400;
        for (partition_count, pause_ms) in [(2, 7), (3, 50), (3, 1_000), (4, 200), (6, 20_000)] {
            let order = ReceiveOrder::default();
            let mut firsts = vec![0_usize; partition_count];
            for _ in 0..POLLS {
                firsts[first_partition(&order, partition_count)] += 1;
                tokio::time::advance(Duration::from_millis(pause_ms)).await;
            }
            let share = POLLS / 4 / partition_count;
            let is_fair = |count: &usize| count.abs_diff(share) < share / 5;
            assert!(firsts[1..].iter().all(is_fair), "{pause_ms}: {firsts:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn priority_is_stable_within_time_slice_and_reaches_each_partition_every_second() {
        let order = ReceiveOrder::default();
        let mut last = [Instant::now(); 3];
        for _ in 0..1_000 {
            let partition = first_partition(&order, 3);
            assert!((0..20).all(|_| first_partition(&order, 3) == partition));
            last[partition] = Instant::now();
            assert!(last.iter().all(|at| at.elapsed() <= 21 * TIME_SLICE));
            tokio::time::advance(TIME_SLICE).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn partitions_of_equal_rank_are_tried_round_robin() {
        let order = ReceiveOrder::default();
        tokio::time::advance(TIME_SLICE).await;
        let orders = [(); 3].map(|()| {
            let mut partitions = [0, 1, 2];
            order.sort(&mut partitions, |partition| u8::from(partition == 2));
            partitions
        });
        assert_eq!(orders, [[0, 1, 2], [1, 0, 2], [0, 1, 2]]);
    }
}
