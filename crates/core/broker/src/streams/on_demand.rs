//! Scales streams in on-demand mode: measures the load of each shard, and decides which shards to split or merge.
//!
//! As at AWS, a stream has capacity for twice its peak of the last 30 days, and for its warm throughput. A shard above
//! half of its limit is split, so that keys next to a hot key have capacity too. Shards are merged when half of them
//! would have sufficed for 30 days.

use std::collections::HashMap;
use std::time::Duration;

use futures::future::join_all;
use levada_engine::proto::{DayPeak, ShardRow, StreamRow, StreamStatus};
use levada_types::limits::{
    ON_DEMAND_HISTORY_DAYS, ON_DEMAND_SHARDS, ON_DEMAND_SHARDS_MAX, SHARD_BYTES_PER_S,
    SHARD_RECORDS_PER_S,
};
use tokio::time::Instant;

use super::reshard::{Resharding, with_child_shards};
use crate::broker::Broker;
use crate::catalog::CatalogChanges;
use crate::model::{decode_hash_key, is_open};

const DAY_MS: u64 = 86_400_000;
/// Capacity is provisioned for this multiple of the load.
const HEADROOM_FACTOR: u64 = 2;
/// A day's peak rate is written to the catalog only if it exceeds the stored peak by more than `stored / divisor`.
const PEAK_GROWTH_DIVISOR: u64 = 8;

/// A shard's write rate per second, averaged over one measurement window.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct ShardLoad {
    bytes: u64,
    records: u64,
}

impl ShardLoad {
    /// The load as a share of AWS's limits for a shard, in thousandths.
    fn utilization_per_mille(self) -> u64 {
        let share = |rate: u64, limit: u64| rate.saturating_mul(1_000) / limit;
        share(self.bytes, SHARD_BYTES_PER_S).max(share(self.records, SHARD_RECORDS_PER_S))
    }

    fn is_hot(self) -> bool {
        self.utilization_per_mille() * HEADROOM_FACTOR > 1_000
    }
}

/// A shard's counters at one moment.
#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Instant,
    next: u64,
    bytes: u64,
}

/// Measures the shards of on-demand streams once per `window`. A new catalog leader starts without samples, and has
/// rates after one window.
pub(super) struct Autoscaler {
    window: Duration,
    measured_at: Option<Instant>,
    samples: HashMap<u64, Sample>,
}

impl Autoscaler {
    pub(super) fn new(window: Duration) -> Self {
        Self {
            window,
            measured_at: None,
            samples: HashMap::new(),
        }
    }

    /// Drops all samples. The reconciler calls this method while this node does not lead the catalog.
    pub(super) fn clear(&mut self) {
        self.measured_at = None;
        self.samples.clear();
    }

    /// Time until the next measurement is due; zero before the first one.
    pub(super) fn next_measurement_in(&self) -> Duration {
        self.measured_at.map_or(Duration::ZERO, |at| {
            (at + self.window).saturating_duration_since(Instant::now())
        })
    }

    /// Returns the updated rows of the on-demand streams that need resharding or have a new peak. If the measurement
    /// window has ended, measures all on-demand streams; otherwise checks only the changed ones.
    pub(super) async fn evaluate(
        &mut self,
        broker: &Broker,
        changes: &CatalogChanges,
    ) -> Vec<StreamRow> {
        let is_window_over = self.next_measurement_in().is_zero();
        let changes = if is_window_over {
            &CatalogChanges::All
        } else {
            changes
        };
        let rows: Vec<StreamRow> = broker.router.catalog().read(|catalog| {
            let streams = changes.streams(catalog).into_iter();
            let streams = streams.filter(|s| s.on_demand && s.status() == StreamStatus::Active);
            streams.cloned().collect()
        });
        let day = broker.router.catalog().group().now().as_millis() / DAY_MS;
        let mut rates = HashMap::new();
        if is_window_over {
            self.measured_at = Some(Instant::now());
            rates = self.measure(broker, &rows).await;
        }
        rows.into_iter()
            .filter_map(|row| {
                let row = if is_window_over {
                    with_peak(&row, day, &rates)
                } else {
                    None
                }
                .unwrap_or(row);
                let steps = plan_resharding(&row, day, &rates);
                if !steps.is_empty() {
                    tracing::info!(
                        stream = row.name,
                        steps = steps.len(),
                        "scaling the shards of an on-demand stream"
                    );
                    let partitions = broker.router.place_shards(steps.len());
                    return Some(with_child_shards(&row, &steps, &partitions));
                }
                let has_new_peaks = broker.router.catalog().read(|catalog| {
                    catalog
                        .stream(row.stream)
                        .is_some_and(|now| now.peaks != row.peaks)
                });
                has_new_peaks.then_some(row)
            })
            .collect()
    }

    /// Samples all open shards, and returns the write rates, by log ID, of those that have an earlier sample.
    async fn measure(&mut self, broker: &Broker, rows: &[StreamRow]) -> HashMap<u64, ShardLoad> {
        let shards = rows.iter().flat_map(|row| &row.shards);
        let shards: Vec<&ShardRow> = shards.filter(|shard| is_open(shard)).collect();
        let queries = shards
            .iter()
            .map(|shard| broker.streams().shard_progress(shard));
        let seen = join_all(queries).await;
        let now = Instant::now();
        let mut samples = HashMap::with_capacity(shards.len());
        let mut rates = HashMap::with_capacity(shards.len());
        for (shard, seen) in shards.into_iter().zip(seen) {
            // A shard whose leader does not respond retains its old sample, so its next rate is averaged over a longer
            // time.
            let Ok((next, bytes)) = seen else {
                if let Some(sample) = self.samples.get(&shard.log) {
                    samples.insert(shard.log, *sample);
                }
                continue;
            };
            let sample = Sample {
                at: now,
                next,
                bytes,
            };
            if let Some(before) = self.samples.get(&shard.log) {
                rates.insert(shard.log, rate(before, &sample));
            }
            samples.insert(shard.log, sample);
        }
        self.samples = samples;
        rates
    }
}

fn rate(before: &Sample, after: &Sample) -> ShardLoad {
    let ms = u64::try_from(after.at.duration_since(before.at).as_millis()).unwrap_or(u64::MAX);
    let per_s =
        |before: u64, after: u64| after.saturating_sub(before).saturating_mul(1_000) / ms.max(1);
    ShardLoad {
        bytes: per_s(before.bytes, after.bytes),
        records: per_s(before.next, after.next),
    }
}

/// Returns the stream's row with today's peak write rate updated, or `None` if the peak has not grown enough.
fn with_peak(row: &StreamRow, day: u64, rates: &HashMap<u64, ShardLoad>) -> Option<StreamRow> {
    let of_open = row.shards.iter().filter_map(|shard| rates.get(&shard.log));
    let (bytes, records) = of_open.fold((0, 0), |(b, r), rate| (b + rate.bytes, r + rate.records));
    let mut row = row.clone();
    row.peaks
        .retain(|peak| peak.day + ON_DEMAND_HISTORY_DAYS > day);
    let Some(today) = row.peaks.iter_mut().find(|peak| peak.day == day) else {
        row.peaks.push(DayPeak {
            day,
            bytes_per_s: bytes,
            records_per_s: records,
        });
        return Some(row);
    };
    let has_grown = |now: u64, before: u64| now > before + before / PEAK_GROWTH_DIVISOR;
    if !has_grown(bytes, today.bytes_per_s) && !has_grown(records, today.records_per_s) {
        return None;
    }
    today.bytes_per_s = today.bytes_per_s.max(bytes);
    today.records_per_s = today.records_per_s.max(records);
    Some(row)
}

/// The minimum number of shards for the stream's peaks and its warm throughput. As at AWS, a stream that was
/// provisioned with fewer shards than the on-demand default retains that count until its load grows.
fn required_shards(row: &StreamRow) -> u32 {
    let shards_for =
        |rate: u64, of_shard: u64| rate.saturating_mul(HEADROOM_FACTOR).div_ceil(of_shard);
    let for_peaks = row.peaks.iter().map(|peak| {
        shards_for(peak.bytes_per_s, SHARD_BYTES_PER_S)
            .max(shards_for(peak.records_per_s, SHARD_RECORDS_PER_S))
    });
    let desired = for_peaks
        .max()
        .unwrap_or(0)
        .max(u64::from(row.warm_mib_per_s));
    let desired = u32::try_from(desired).unwrap_or(u32::MAX);
    desired.clamp(1, ON_DEMAND_SHARDS_MAX.max(row.warm_mib_per_s))
}

/// The shards to split or merge now.
fn plan_resharding(row: &StreamRow, day: u64, rates: &HashMap<u64, ShardLoad>) -> Vec<Resharding> {
    let mut open: Vec<&ShardRow> = row.shards.iter().filter(|shard| is_open(shard)).collect();
    let desired = required_shards(row) as usize;
    let rate_of = |shard: &ShardRow| rates.get(&shard.log).copied().unwrap_or_default();
    // Split hot shards first, then as many of the widest shards as are needed to reach the required count.
    let width =
        |shard: &ShardRow| decode_hash_key(&shard.last_hash) - decode_hash_key(&shard.first_hash);
    open.sort_by_key(|shard| {
        (
            std::cmp::Reverse(rate_of(shard).utilization_per_mille()),
            std::cmp::Reverse(width(shard)),
            shard.number,
        )
    });
    let hot = open.iter().filter(|shard| rate_of(shard).is_hot()).count();
    let max = (ON_DEMAND_SHARDS_MAX as usize)
        .max(desired)
        .saturating_sub(open.len());
    let missing = desired.saturating_sub(open.len()).max(hot).min(max);
    if missing > 0 {
        open[hot..].sort_by_key(|shard| (std::cmp::Reverse(width(shard)), shard.number));
        let to_split = open.iter().filter(|shard| width(shard) > 0).take(missing);
        return to_split
            .map(|shard| Resharding::Split(shard.number, middle_hash_key(shard)))
            .collect();
    }
    let has_full_history = row
        .peaks
        .iter()
        .any(|peak| peak.day + ON_DEMAND_HISTORY_DAYS <= day + 1);
    let desired = desired.max(ON_DEMAND_SHARDS as usize);
    if !has_full_history || open.len() < 2 * desired {
        return Vec::new();
    }
    open.sort_by_key(|shard| decode_hash_key(&shard.first_hash));
    let pairs = open.as_chunks().0.iter().take(open.len() - desired);
    pairs
        .map(|[lower, upper]| Resharding::Merge(lower.number, upper.number))
        .collect()
}

/// The first hash key of the upper half of a shard's range.
fn middle_hash_key(shard: &ShardRow) -> u128 {
    let (first, last) = (
        decode_hash_key(&shard.first_hash),
        decode_hash_key(&shard.last_hash),
    );
    first + (last - first) / 2 + 1
}

#[cfg(test)]
mod tests {
    use super::super::reshard::evenly_split_shards;
    use super::*;

    const MIB: u64 = 1_048_576;

    fn stream(shards: u32) -> StreamRow {
        let mut row = StreamRow {
            on_demand: true,
            shards: evenly_split_shards(shards, &vec![1; shards as usize]),
            ..StreamRow::default()
        };
        for shard in &mut row.shards {
            shard.log = 100 + u64::from(shard.number);
        }
        row
    }

    fn bytes(rates: &[u64]) -> HashMap<u64, ShardLoad> {
        let rates = (100..).zip(rates);
        rates
            .map(|(log, bytes)| {
                (
                    log,
                    ShardLoad {
                        bytes: *bytes,
                        records: 0,
                    },
                )
            })
            .collect()
    }

    fn split_shards(steps: &[Resharding]) -> Vec<u32> {
        let split = |step: &Resharding| match step {
            Resharding::Split(number, _) => Some(*number),
            Resharding::Merge(..) => None,
        };
        steps.iter().filter_map(split).collect()
    }

    #[test]
    fn hot_shard_is_split_at_its_midpoint() {
        let row = stream(4);
        assert!(plan_resharding(&row, 0, &bytes(&[MIB / 2; 4])).is_empty());
        let found = plan_resharding(&row, 0, &bytes(&[0, MIB / 2 + 2_000, 0, 0]));
        assert_eq!(found, [Resharding::Split(1, (1 << 126) + (1 << 125))]);
        let records = HashMap::from([(
            103,
            ShardLoad {
                bytes: 0,
                records: 502,
            },
        )]);
        assert_eq!(split_shards(&plan_resharding(&row, 0, &records)), [3]);
    }

    #[test]
    fn shards_are_split_to_handle_twice_the_peak_rate_or_the_warm_throughput() {
        let mut row = with_peak(&stream(4), 7, &bytes(&[MIB, MIB, MIB / 2, MIB / 4])).unwrap();
        assert_eq!(required_shards(&row), 6);
        assert_eq!(
            split_shards(&plan_resharding(&row, 7, &HashMap::new())),
            [0, 1]
        );
        row.warm_mib_per_s = 7;
        assert_eq!(
            split_shards(&plan_resharding(&row, 7, &HashMap::new())),
            [0, 1, 2]
        );
        // One iteration can at most double the shard count. The next one adds the rest.
        row.warm_mib_per_s = 30;
        assert_eq!(
            split_shards(&plan_resharding(&row, 7, &HashMap::new())).len(),
            4
        );
    }

    #[test]
    fn daily_peak_rate_is_updated_only_when_it_grows_by_more_than_an_eighth() {
        let row = with_peak(&stream(4), 7, &bytes(&[1_000, 0, 0, 0])).unwrap();
        assert!(with_peak(&row, 7, &bytes(&[1_100, 0, 0, 0])).is_none());
        let row = with_peak(&row, 7, &bytes(&[1_200, 0, 0, 0])).unwrap();
        assert_eq!(row.peaks[0].bytes_per_s, 1_200);
        let row = with_peak(&row, 8, &HashMap::new()).unwrap();
        assert_eq!(row.peaks.len(), 2);
        let row = with_peak(&row, 37, &HashMap::new()).unwrap();
        assert_eq!(row.peaks.iter().map(|p| p.day).collect::<Vec<_>>(), [8, 37]);
    }

    #[test]
    fn shards_are_merged_after_thirty_days_of_low_load() {
        let mut row = stream(16);
        for day in 1..30 {
            row.peaks.push(DayPeak {
                day,
                ..DayPeak::default()
            });
        }
        assert!(
            plan_resharding(&row, 29, &HashMap::new()).is_empty(),
            "only 29 days of history"
        );
        let merges = plan_resharding(&row, 30, &HashMap::new());
        assert_eq!(merges.len(), 8);
        assert_eq!(merges[0], Resharding::Merge(0, 1));
        assert!(
            plan_resharding(&stream(2), 30, &HashMap::new()).is_empty(),
            "a stream below the default count is not merged"
        );
        let warm = StreamRow {
            warm_mib_per_s: 9,
            ..row.clone()
        };
        assert!(
            plan_resharding(&warm, 30, &HashMap::new()).is_empty(),
            "the warm throughput needs more than half of the shards"
        );
        row.shards.truncate(7);
        assert!(
            plan_resharding(&row, 30, &HashMap::new()).is_empty(),
            "fewer than half of the shards are surplus"
        );
        assert!(
            plan_resharding(&stream(200), 30, &bytes(&[MIB; 200])).is_empty(),
            "the shard limit stops further splits"
        );
    }
}
