//! The write load of each partition. It is measured at the local replica, which applies every write. Without a local
//! replica, the value that the leader reports is used.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use levada_types::PartitionId;

use crate::Router;

/// Interval between two measurements.
const MEASURE_INTERVAL: Duration = Duration::from_secs(2);
/// Weight of the newest measurement in the moving average: a short burst counts for little, and a load that has ended
/// fades within half a minute.
const SAMPLE_WEIGHT_PERCENT: u64 = 25;

/// The latest write load of each partition.
#[derive(Default)]
pub struct Loads {
    by_partition: Mutex<BTreeMap<PartitionId, PartitionLoad>>,
}

#[derive(Clone, Copy, Default)]
struct PartitionLoad {
    bytes_per_s: u64,
    /// The total bytes that the local replica had applied at the last measurement.
    applied: Option<u64>,
}

impl Loads {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<PartitionId, PartitionLoad>> {
        self.by_partition.lock().unwrap_or_else(|e| e.into_inner())
    }

    /// A partition's proposal bytes per second, as a moving average.
    pub fn bytes_per_s(&self, partition: PartitionId) -> u64 {
        self.lock().get(&partition).map_or(0, |f| f.bytes_per_s)
    }

    /// Stores the load that the leader reports for a partition without a local replica.
    pub(crate) fn set_reported(&self, partition: PartitionId, bytes_per_s: u64) {
        let load = PartitionLoad {
            bytes_per_s,
            applied: None,
        };
        self.lock().insert(partition, load);
    }

    fn measure(&self, partition: PartitionId, applied: u64) {
        let mut by_partition = self.lock();
        let load = by_partition.entry(partition).or_default();
        if let Some(before) = load.applied.replace(applied) {
            let new = applied.saturating_sub(before) / MEASURE_INTERVAL.as_secs();
            let old = load.bytes_per_s;
            load.bytes_per_s =
                (new * SAMPLE_WEIGHT_PERCENT + old * (100 - SAMPLE_WEIGHT_PERCENT)) / 100;
        }
    }
}

/// Measures the load of the local replicas until the node stops.
pub async fn measure_loads(router: Router) {
    loop {
        tokio::time::sleep(MEASURE_INTERVAL).await;
        for group in router.local_groups() {
            router.loads().measure(group.id(), group.applied_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_is_moving_average_of_applied_bytes_per_second() {
        let loads = Loads::default();
        let p = PartitionId(1);
        loads.measure(p, 1 << 40);
        assert_eq!(
            loads.bytes_per_s(p),
            0,
            "the first sample is only a baseline"
        );
        let mut applied = 1 << 40;
        for _ in 0..20 {
            applied += 2_000_000;
            loads.measure(p, applied);
        }
        assert!(loads.bytes_per_s(p) > 990_000 && loads.bytes_per_s(p) <= 1_000_000);
        for _ in 0..20 {
            loads.measure(p, applied);
        }
        assert!(loads.bytes_per_s(p) < 5_000);
        loads.set_reported(p, 7);
        assert_eq!(loads.bytes_per_s(p), 7);
    }
}
