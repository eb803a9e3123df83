//! High-resolution points (`StorageResolution` 1), held in memory for three hours in addition to their minutes.
//!
//! They have a separate log, so that they do not lengthen the journal's replay.

use std::collections::BTreeMap;

use levada_broker::RouteError;
use levada_types::Timestamp;

use crate::limits::{HIGH_RESOLUTION_BYTES_MAX, HIGH_RESOLUTION_RETENTION_MS, MINUTE_MS};
use crate::point::Point;
use crate::store::head::Head;
use crate::store::owner::{Owner, State};
use crate::store::packed::PackedSeries;
use crate::store::points::Points;
use crate::store::records;
use crate::store::rpc::{Add, Query, SeriesPoint};

/// The length of a slice: high-resolution points in one slice are evicted together.
const EVICTION_SLICE_SECS: u64 = 600;

/// Points by the first second of their slice.
#[derive(Debug, Default)]
pub(crate) struct HighResolutionPoints(BTreeMap<u64, Points>);

impl HighResolutionPoints {
    /// Adds a point, then evicts the oldest slices that are expired or over the memory limit.
    pub(crate) fn add(&mut self, id: u32, second: u64, point: &Point, now_ms: u64) {
        let oldest = now_ms.saturating_sub(HIGH_RESOLUTION_RETENTION_MS) / 1_000;
        if second < oldest {
            return;
        }
        let slice = self
            .0
            .entry(second / EVICTION_SLICE_SECS * EVICTION_SLICE_SECS)
            .or_default();
        slice.add(id, second, point);
        while let Some((start, _)) = self.0.first_key_value() {
            if start + EVICTION_SLICE_SECS > oldest && self.bytes() <= HIGH_RESOLUTION_BYTES_MAX {
                break;
            }
            self.0.pop_first();
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.values().map(Points::bytes).sum()
    }

    fn series_points(
        &self,
        id: u32,
        seconds: std::ops::Range<u64>,
    ) -> impl Iterator<Item = (u64, Point)> {
        let slices = self
            .0
            .range(seconds.start / EVICTION_SLICE_SECS * EVICTION_SLICE_SECS..seconds.end);
        let points = slices.filter_map(move |(_, points)| points.get(id));
        points
            .flat_map(PackedSeries::points)
            .filter(move |(second, _)| seconds.contains(second))
    }

    /// Splits minutes into shorter periods. A minute without high-resolution points is reported at its first second.
    pub(crate) fn split_minutes(
        &self,
        mut periods: BTreeMap<u64, Point>,
        ids: &[u32],
        query: &Query,
    ) -> BTreeMap<u64, Point> {
        let length_ms = u64::from(query.period_secs.max(1)) * 1_000;
        let from_ms = query.from_ms - query.from_ms % length_ms;
        // Widen the range to whole minutes, so that a minute whose seconds are all outside it is removed too.
        let whole = from_ms / MINUTE_MS * 60..query.to_ms.div_ceil(MINUTE_MS) * 60;
        let found: Vec<(u64, Point)> = ids
            .iter()
            .flat_map(|id| self.series_points(*id, whole.clone()))
            .collect();
        for (second, _) in &found {
            periods.remove(&(second * 1_000 / MINUTE_MS * MINUTE_MS));
        }
        for (second, point) in found {
            let at_ms = second * 1_000;
            if (from_ms..query.to_ms).contains(&at_ms) {
                let start = at_ms / length_ms * length_ms;
                periods.entry(start).or_default().merge(&point);
            }
        }
        periods.retain(|start, _| (from_ms..query.to_ms).contains(start));
        periods
    }
}

impl Head {
    /// Adds high-resolution points. The journal must already have assigned ids to their series.
    fn apply_seconds(&mut self, points: Vec<SeriesPoint>, now_ms: u64) {
        for named in points {
            let (Some(series), Some(point), Some(second)) =
                (named.series, named.point, named.second)
            else {
                continue;
            };
            if let Some(id) = self.names.id_of(&series.into()) {
                let second = named.minute * 60 + u64::from(second);
                self.seconds.add(id, second, &point, now_ms);
            }
        }
    }
}

impl Owner {
    pub(crate) async fn write_seconds(
        &self,
        state: &State,
        reports: Vec<Vec<SeriesPoint>>,
    ) -> Result<(), RouteError> {
        let add = |points| Add {
            points,
            is_atomic: true,
        };
        let adds: Vec<_> = reports.into_iter().map(add).collect();
        let records = adds.iter().map(records::pack).collect();
        self.logs.seconds.put(&self.broker, records).await?;
        for add in adds {
            state.head().apply_seconds(add.points, self.broker.now_ms());
        }
        Ok(())
    }

    pub(crate) async fn load_seconds(&self, head: &mut Head) -> Result<(), RouteError> {
        let now_ms = self.broker.now_ms();
        let since = Timestamp::from_millis(now_ms.saturating_sub(HIGH_RESOLUTION_RETENTION_MS));
        let log = &self.logs.seconds;
        let (from, end) = log.since(&self.broker, since).await?;
        let take = |_, add: Add| head.apply_seconds(add.points, now_ms);
        log.read_each(&self.broker, from..end, take).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_800_000_000_000;

    fn divided(
        seconds: &HighResolutionPoints,
        minutes: &[u64],
        period_secs: u32,
    ) -> Vec<(u64, f64)> {
        divided_until(60_000, seconds, minutes, period_secs)
    }

    fn divided_until(
        end_ms: u64,
        seconds: &HighResolutionPoints,
        minutes: &[u64],
        period_secs: u32,
    ) -> Vec<(u64, f64)> {
        let query = Query {
            from_ms: NOW_MS - 60_000,
            to_ms: NOW_MS + end_ms,
            period_secs,
            ..Query::default()
        };
        let minutes = minutes
            .iter()
            .map(|at| (NOW_MS + at, Point::from_samples(100.0, 1.0)));
        let divided = seconds.split_minutes(minutes.collect(), &[7], &query);
        let seen = divided.into_iter();
        seen.map(|(at, point)| (at - NOW_MS, point.sum)).collect()
    }

    #[test]
    fn only_high_resolution_minutes_are_split() {
        let mut seconds = HighResolutionPoints::default();
        for (second, value) in [(0, 1.0), (9, 2.0), (10, 4.0), (31, 8.0)] {
            let point = Point::from_samples(value, 1.0);
            seconds.add(7, NOW_MS / 1_000 + second, &point, NOW_MS);
        }
        seconds.add(8, NOW_MS / 1_000, &Point::from_samples(50.0, 1.0), NOW_MS);
        assert_eq!(
            divided(&seconds, &[0], 10),
            [(0, 3.0), (10_000, 4.0), (30_000, 8.0)]
        );
        assert_eq!(divided(&seconds, &[0], 30), [(0, 7.0), (30_000, 8.0)]);
        assert_eq!(
            divided_until(30_000, &seconds, &[0], 10),
            [(0, 3.0), (10_000, 4.0)]
        );
        let mut late = HighResolutionPoints::default();
        late.add(
            7,
            NOW_MS / 1_000 + 41,
            &Point::from_samples(100.0, 1.0),
            NOW_MS,
        );
        assert!(
            divided_until(40_000, &late, &[0], 20).is_empty(),
            "points after the range are excluded"
        );
        assert_eq!(
            divided(&HighResolutionPoints::default(), &[0], 10),
            [(0, 100.0)],
            "standard-resolution points are not split"
        );
    }

    #[test]
    fn oldest_seconds_are_evicted_when_expired_or_over_the_memory_limit() {
        let (mut seconds, now) = (HighResolutionPoints::default(), NOW_MS / 1_000);
        let item = Point::from_samples(1.0, 1.0);
        seconds.add(
            1,
            now - HIGH_RESOLUTION_RETENTION_MS / 1_000 - 1,
            &item,
            NOW_MS,
        );
        assert!(seconds.0.is_empty());
        seconds.add(1, now, &item, NOW_MS);
        let later_ms = NOW_MS + HIGH_RESOLUTION_RETENTION_MS + EVICTION_SLICE_SECS * 1_000;
        seconds.add(1, later_ms / 1_000, &item, later_ms);
        assert_eq!(seconds.0.len(), 1);
        // Distinct values take more memory.
        let many =
            Point::from_weighted_values((1..200).map(|value| (f64::from(value), 1.0))).unwrap();
        for id in 0..80_000 {
            seconds.add(
                id,
                later_ms / 1_000 + u64::from(id) % 3_600,
                &many,
                later_ms,
            );
        }
        assert!(seconds.bytes() <= HIGH_RESOLUTION_BYTES_MAX);
        assert!(seconds.0.len() > 1);
    }
}
