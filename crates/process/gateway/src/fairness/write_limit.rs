//! Limits the writes in progress to as many as the cluster can commit without making them wait for each other.
//!
//! That number depends on the disks and the network, so it is found by trial. In each period, the limit starts at its
//! minimum, and grows for as long as the latency stays close to what it was there.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use levada_capacity::{FairSemaphore, Permit, run_write};
use levada_types::AccountId;
use tokio::time::Instant;

/// The small writes that one account may always have in progress, for each core.
pub(super) const WRITES_PER_CORE_MIN: usize = 8;
/// The length of a period. All nodes start theirs together, by cluster time, so that none measures the others' excess.
const PERIOD_MS: u64 = 5_000;
/// The limit grows while the latency is at most this many times the period's lowest.
const LATENCY_FACTOR_MAX: f64 = 1.5;
/// The fewest writes whose mean latency changes the limit.
const ROUND_WRITES_MIN: u32 = 8;

#[derive(Debug)]
pub(super) struct WriteLimit {
    slots: FairSemaphore,
    limit_min: usize,
    controller: Mutex<Controller>,
}

/// Derives one account's limit from the latencies of writes.
#[derive(Debug, Default)]
struct Controller {
    period: u64,
    limit: usize,
    lowest: Option<Duration>,
    /// The writes that have completed under the current limit: their cost, number and total latency.
    round: (usize, u32, Duration),
}

impl Controller {
    /// Records a write. Returns whether the limit has changed.
    fn record(
        &mut self,
        cost: usize,
        latency: Duration,
        limit_min: usize,
        is_contended: impl Fn() -> bool,
    ) -> bool {
        let (costs, count, total) = (
            self.round.0 + cost,
            self.round.1 + 1,
            self.round.2 + latency,
        );
        self.round = (costs, count, total);
        if count < ROUND_WRITES_MIN || costs < 2 * self.limit {
            return false;
        }
        self.round = Default::default();
        let mean = total / count;
        let lowest = *self
            .lowest
            .insert(self.lowest.map_or(mean, |lowest| lowest.min(mean)));
        if mean > lowest.mul_f64(LATENCY_FACTOR_MAX) {
            self.limit = limit_min.max(self.limit * 3 / 4);
        } else if is_contended() {
            self.limit += self.limit.div_ceil(4);
        }
        true
    }
}

/// A write in progress.
pub(crate) struct WriteSlot<'a> {
    limit: &'a WriteLimit,
    permit: Permit,
    started: Instant,
}

impl WriteLimit {
    pub(super) fn new(limit_min: usize) -> Self {
        let controller = Controller {
            limit: limit_min,
            ..Controller::default()
        };
        Self {
            slots: FairSemaphore::new(2 * limit_min),
            limit_min,
            controller: Mutex::new(controller),
        }
    }

    fn update(&self, change: impl FnOnce(&mut Controller) -> bool) {
        let mut controller = self
            .controller
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if change(&mut controller) {
            // An account gets half of a semaphore.
            self.slots.resize(|_| 2 * controller.limit);
        }
    }

    pub(super) async fn acquire(
        &self,
        account: Option<AccountId>,
        cost: usize,
        now_ms: u64,
    ) -> WriteSlot<'_> {
        let period = now_ms / PERIOD_MS;
        self.update(|controller| {
            let is_new = period > controller.period;
            if is_new {
                *controller = Controller {
                    period,
                    limit: self.limit_min,
                    ..Controller::default()
                };
            }
            is_new
        });
        let permit = self.slots.acquire(account, cost.min(self.limit_min)).await;
        WriteSlot {
            limit: self,
            permit,
            started: Instant::now(),
        }
    }
}

impl WriteSlot<'_> {
    /// Runs the write, and releases the slot.
    pub(crate) async fn run<T>(self, write: impl Future<Output = T>) -> T {
        let (result, permit) = run_write(self.permit, write).await;
        let Some(permit) = permit else {
            return result;
        };
        let WriteLimit {
            slots, limit_min, ..
        } = self.limit;
        self.limit.update(|controller| {
            controller.record(permit.bytes(), self.started.elapsed(), *limit_min, || {
                slots.is_contended()
            })
        });
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit after many writes to a cluster that commits `parallel` writes in the time of one.
    fn settled_limit(parallel: usize) -> usize {
        let mut controller = Controller {
            limit: 8,
            ..Controller::default()
        };
        for _ in 0..100_000 {
            let latency = Duration::from_millis(10)
                .mul_f64((controller.limit as f64 / parallel as f64).max(1.0));
            controller.record(1, latency, 8, || true);
        }
        controller.limit
    }

    #[test]
    fn the_limit_settles_where_writes_start_to_queue() {
        assert!((8..=17).contains(&settled_limit(4)));
        assert!((550..=950).contains(&settled_limit(500)));
    }
}
