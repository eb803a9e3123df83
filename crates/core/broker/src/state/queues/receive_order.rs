//! Which part of a queue a receive asks first.
//!
//! That is one that this node leads. But a part whose leader has no consumers must not be starved by a busier one, so for a quarter of
//! the time each part in turn is asked before those. Turns go by time and not by the count of receives: the callers of a busy node
//! then go to another node together and share a proposal, where every fourth would make one of its own.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::Instant;

/// A few commits long.
const TURN: Duration = Duration::from_millis(50);
/// One in so many turns is a part's; the others are for those that this node leads.
const ONE_IN: u64 = 4;
/// 2^32 by the golden ratio. Its multiples spread evenly, and in the long run so do those that a consumer meets at a fixed rate of polls.
const GOLDEN: u32 = 0x9e37_79b9;

pub(crate) struct Turns {
    begun: Instant,
    receives: AtomicUsize,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            begun: Instant::now(),
            receives: AtomicUsize::new(0),
        }
    }
}

impl Turns {
    /// Puts the parts into the order in which one receive asks them: the one whose turn it is, then by `distance`, and in rotation.
    pub(crate) fn order<P: Copy + Eq>(&self, parts: &mut [P], distance: impl Fn(P) -> u8) {
        if parts.len() < 2 {
            return;
        }
        let first = self.whose(parts.len()).map(|at| parts[at]);
        parts.rotate_left(self.receives.fetch_add(1, Ordering::Relaxed) % parts.len());
        // Each distance is asked once: leaders may change meanwhile, and a sort may panic if its order does.
        parts.sort_by_cached_key(|part| (Some(*part) != first, distance(*part)));
    }

    /// Of so many parts the one whose turn it is now, if any.
    fn whose(&self, parts: usize) -> Option<usize> {
        let turn = (self.begun.elapsed().as_millis() / TURN.as_millis()) as u32;
        let lot = (u64::from(turn.wrapping_mul(GOLDEN)) * parts as u64 * ONE_IN) >> u32::BITS;
        usize::try_from(lot).ok().filter(|at| *at < parts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first of so many parts for a receive at a node that leads part 0.
    fn first(turns: &Turns, parts: usize) -> usize {
        let mut parts: Vec<usize> = (0..parts).collect();
        turns.order(&mut parts, |part| u8::from(part != 0));
        parts[0]
    }

    #[tokio::test(start_paused = true)]
    async fn every_part_has_its_share_at_any_rate_of_polls() {
        const POLLS: usize = 2_400;
        for (parts, pause_ms) in [(2, 7), (3, 50), (3, 1_000), (4, 200), (6, 20_000)] {
            let turns = Turns::default();
            let mut firsts = vec![0_usize; parts];
            for _ in 0..POLLS {
                firsts[first(&turns, parts)] += 1;
                tokio::time::advance(Duration::from_millis(pause_ms)).await;
            }
            let share = POLLS / 4 / parts;
            let is_fair = |count: &usize| count.abs_diff(share) < share / 5;
            assert!(firsts[1..].iter().all(is_fair), "{pause_ms}: {firsts:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn callers_go_together_and_each_of_three_parts_is_first_within_about_a_second() {
        let turns = Turns::default();
        let mut last = [Instant::now(); 3];
        for _ in 0..1_000 {
            let part = first(&turns, 3);
            assert!((0..20).all(|_| first(&turns, 3) == part));
            last[part] = Instant::now();
            assert!(last.iter().all(|at| at.elapsed() <= 21 * TURN));
            tokio::time::advance(TURN).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn parts_that_are_as_near_rotate() {
        let turns = Turns::default();
        tokio::time::advance(TURN).await;
        let orders = [(); 3].map(|()| {
            let mut parts = [0, 1, 2];
            turns.order(&mut parts, |part| u8::from(part == 2));
            parts
        });
        assert_eq!(orders, [[0, 1, 2], [1, 0, 2], [0, 1, 2]]);
    }
}
