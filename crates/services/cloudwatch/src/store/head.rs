//! The head block: the owner's in-memory series names, unflushed points and index of flushed blocks (runs).

use std::collections::BTreeSet;
use std::sync::Arc;

use levada_capacity::MemoryPool;
use serde::{Deserialize, Serialize};

use crate::limits::{BUILT_IN_POINTS_BYTES, DAY, HOUR, MINUTE_MS, POINTS_BYTES_MAX};
use crate::point::Point;
use crate::series::Series;
use crate::store::names::Names;
use crate::store::packed::PackedSeries;
use crate::store::points::Points;
use crate::store::records::{Entry, StoredPoint};
use crate::store::seconds::HighResolutionPoints;

/// The time resolution of a block of flushed points.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Level {
    Minutes,
    Fives,
    Hours,
}

/// An immutable block with the points of one hour or one day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SortedRun {
    pub(crate) level: Level,
    /// The first minute that the block covers, counted from the epoch.
    #[serde(rename = "begin")]
    pub(crate) start: u64,
    /// The log position of the directory that locates the block's chunks.
    pub(crate) directory: u64,
}

/// The checkpoint from which a new owner recovers, stored as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Index {
    pub(crate) runs: Vec<SortedRun>,
    /// Minutes before this one are flushed.
    pub(crate) open_from: u64,
    /// The journal position at which replay starts.
    pub(crate) journal: u64,
    /// Late points (those for hours that were already flushed) before this journal position are flushed too.
    pub(crate) late: u64,
    /// The position of the latest full snapshot in the names log.
    pub(crate) names: u64,
    /// The day of the latest snapshot in the names log.
    pub(crate) names_day: u64,
    /// The next series id. Ids are never reused, even after their series is evicted.
    pub(crate) next_id: u32,
}

/// A series, a minute and its point.
pub(crate) type MinutePoint = (Series, u64, Point);

#[derive(Clone, Debug)]
pub(crate) struct FrozenHour {
    /// The first minute of the hour, counted from the epoch.
    pub(crate) start: u64,
    pub(crate) points: Arc<Points>,
    /// One bit per minute in which built-in metrics were sampled.
    pub(crate) sampled: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Head {
    pub(crate) names: Names,
    open: Points,
    pub(crate) seconds: HighResolutionPoints,
    /// Hours being flushed; held until they are indexed.
    flushing: Vec<FrozenHour>,
    pub(crate) sampled: BTreeSet<u64>,
    pub(crate) index: Index,
    /// The position and latest minute of each journal entry, oldest first.
    pub(crate) journal: Vec<(u64, u64)>,
    /// The position after the last entry that was read or written.
    pub(crate) journal_end: u64,
    /// The last minute that a node claimed for sampling.
    pub(crate) claimed_minute: u64,
}

impl Head {
    /// Whether the points of custom metrics, or of built-in ones, must wait for a flush.
    pub(crate) fn is_full(&self, is_built_in: bool, memory: &MemoryPool) -> bool {
        // Metrics may take half of the state's limit, but must not keep a nearly full node full.
        let share = if memory.level() >= levada_capacity::Level::Limited {
            8
        } else {
            2
        };
        let bytes_max = memory.state_limit() / share;
        if is_built_in {
            self.point_bytes() > POINTS_BYTES_MAX || self.bytes() > bytes_max + bytes_max / 4
        } else {
            self.point_bytes() > POINTS_BYTES_MAX - BUILT_IN_POINTS_BYTES
                || self.bytes() > bytes_max
        }
    }

    fn point_bytes(&self) -> usize {
        self.open.bytes()
            + self
                .flushing
                .iter()
                .map(|hour| hour.points.bytes())
                .sum::<usize>()
    }

    /// The estimated memory.
    pub(crate) fn bytes(&self) -> u64 {
        (self.point_bytes() + self.seconds.bytes() + self.names.bytes()) as u64
    }

    /// Builds a journal entry, assigning ids to new series. The series of a point that exceeds the limit is passed to `omit`.
    pub(crate) fn entry(
        &mut self,
        points: Vec<MinutePoint>,
        mut omit: impl FnMut(Series),
    ) -> Entry {
        let mut new_series = Vec::new();
        let points = points.into_iter().filter_map(|(series, minute, point)| {
            Some(StoredPoint {
                id: self
                    .names
                    .id(series, &mut new_series)
                    .map_err(|series| omit(*series))
                    .ok()?,
                minute,
                point: Some(point),
            })
        });
        let points = points.collect();
        Entry {
            new_series,
            points,
            open_from: self.index.open_from,
            ..Entry::default()
        }
    }

    pub(crate) fn apply(&mut self, position: u64, entry: Entry) {
        let minutes = entry.points.iter().map(|stored| stored.minute);
        let latest = minutes
            .chain(entry.sampled.iter().copied())
            .chain(entry.claimed_minute)
            .max()
            .unwrap_or(0);
        self.journal.push((position, latest));
        self.sampled.extend(&entry.sampled);
        self.claimed_minute = entry.claimed_minute.unwrap_or(self.claimed_minute);
        for stored in entry.points {
            let Some(point) = stored.point else {
                continue;
            };
            self.names.mark_seen(stored.id, stored.minute / DAY);
            self.open.add(stored.id, stored.minute, &point);
        }
    }

    /// Applies the unflushed points of an entry during recovery.
    pub(crate) fn replay(&mut self, position: u64, mut entry: Entry) {
        if entry.position.is_some_and(|expected| expected != position) {
            return;
        }
        for series in std::mem::take(&mut entry.new_series) {
            self.names.restore(series);
        }
        let (open_from, late) = (self.index.open_from, self.index.late);
        entry.points.retain(|stored| {
            let was_late = stored.minute < entry.open_from;
            if was_late {
                position >= late
            } else {
                stored.minute >= open_from
            }
        });
        entry.sampled.retain(|minute| *minute >= open_from);
        self.apply(position, entry);
    }

    pub(crate) fn points(&self, id: u32) -> impl Iterator<Item = (u64, Point)> {
        let flushing = self.flushing.iter().map(|hour| &*hour.points);
        let all = flushing.chain([&self.open]);
        all.filter_map(move |points| points.get(id))
            .flat_map(PackedSeries::points)
    }

    /// Freezes the hours before the minute `end`. They stay readable until [`Head::finish_flush`].
    pub(crate) fn begin_flush(&mut self, end: u64) -> Vec<FrozenHour> {
        let sampled = self.sampled.range(..end).copied();
        let minutes = self
            .open
            .hours()
            .filter(|start| *start < end)
            .chain(sampled);
        let hours: BTreeSet<u64> = minutes.map(|minute| minute / HOUR * HOUR).collect();
        for start in hours {
            let sampled = self.sampled.range(start..start + HOUR);
            self.flushing.push(FrozenHour {
                start,
                sampled: sampled.fold(0, |bits, minute| bits | 1 << (minute - start)),
                points: Arc::new(self.open.take_hour(start)),
            });
        }
        // From now on, points for the frozen hours count as late, and need another flush.
        self.index.open_from = end;
        self.flushing.clone()
    }

    /// Drops the frozen hours, which `index` now covers.
    pub(crate) fn finish_flush(&mut self, index: Index) {
        let left = std::mem::take(&mut self.flushing);
        self.sampled
            .retain(|minute| left.iter().all(|hour| hour.start != minute / HOUR * HOUR));
        self.index = index;
    }
}

pub(crate) const fn minute_of(ms: u64) -> u64 {
    ms / MINUTE_MS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::tests::series;

    fn named(series: &Series, minute: u64, value: f64) -> MinutePoint {
        (series.clone(), minute, Point::from_samples(value, 1.0))
    }

    #[test]
    fn replay_restores_only_unflushed_points() {
        let (mut first, mut next) = (Head::default(), Head::default());
        first.index.open_from = 60;
        next.index = Index {
            open_from: 120,
            late: 2,
            ..Index::default()
        };
        let item = series("a", "");
        for (position, minute) in [(1, 10), (2, 11), (3, 70), (4, 130)] {
            let entry = first.entry(vec![named(&item, minute, 1.0)], drop);
            next.replay(position, entry.clone());
            first.apply(position, entry);
        }
        // Minute 10 was late and is flushed; minute 70 was flushed on time.
        let minutes = |head: &Head| -> Vec<u64> { head.points(0).map(|stored| stored.0).collect() };
        assert_eq!(minutes(&next), [11, 130]);
        let hours: Vec<u64> = first
            .begin_flush(120)
            .iter()
            .map(|hour| hour.start)
            .collect();
        assert_eq!(hours, [0, 60]);
        assert_eq!(minutes(&first), [10, 11, 70, 130], "still found");
        first.finish_flush(Index::default());
        assert_eq!(minutes(&first), [130]);
    }
}
