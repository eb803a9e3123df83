//! What the home of all metrics has in memory: their names, the points of the hour, and where the older ones are.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::block::{At, Entry, Known};
use crate::limits::{HOUR, MINUTE_MS, POINTS_BYTES_MAX, SERIES_BYTES_MAX, SERIES_MAX};
use crate::line::Line;
use crate::point::Point;
use crate::points::Points;
use crate::question::Name;
use crate::seconds::Seconds;
use crate::series::Series;

/// How finely points are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Level {
    Minutes,
    Fives,
    Hours,
}

/// Points of an hour or of a day that were put away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Run {
    pub(crate) level: Level,
    /// Its first minute.
    pub(crate) begin: u64,
    /// Where its directory is.
    pub(crate) directory: u64,
}

/// Where everything is, as the cluster keeps it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Index {
    pub(crate) runs: Vec<Run>,
    /// Minutes before this one were put away.
    pub(crate) open_from: u64,
    /// What came from here on is still to be put away.
    pub(crate) journal: u64,
    /// The same of what came late.
    pub(crate) late: u64,
}

/// Values of a metric, and their minute.
pub(crate) type Put = (Series, u64, Point);

/// An hour on its way to the disks.
#[derive(Clone, Debug)]
pub(crate) struct Leaving {
    /// Its first minute.
    pub(crate) begin: u64,
    pub(crate) points: Arc<Points>,
    /// A bit for each minute in which the cluster's own figures were taken.
    pub(crate) covered: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Book {
    ids: BTreeMap<Arc<Series>, u32>,
    /// By number: the metric, and the last minute in which it had a point.
    series: Vec<(Arc<Series>, u64)>,
    bytes: usize,
    /// New since names were last written down.
    pub(crate) news: Vec<Known>,
    open: Points,
    pub(crate) seconds: Seconds,
    /// What is being put away, until the index says where it is.
    leaving: Vec<Leaving>,
    pub(crate) covered: BTreeSet<u64>,
    pub(crate) index: Index,
    /// Records of the journal with their latest minutes, the oldest first.
    pub(crate) journal: Vec<(u64, u64)>,
}

impl Book {
    /// The number of a metric. None, if there are too many.
    fn id(&mut self, series: Series, news: &mut Vec<Known>) -> Option<u32> {
        if let Some(id) = self.ids.get(&series) {
            return Some(*id);
        }
        if self.series.len() >= SERIES_MAX || self.bytes + series.bytes() > SERIES_BYTES_MAX {
            return None;
        }
        let id = u32::try_from(self.series.len()).ok()?;
        news.push(Known {
            id,
            name: Some(Name::from(&series)),
        });
        self.learn(id, series);
        Some(id)
    }

    /// The number of a metric that is known.
    pub(crate) fn id_of(&self, series: &Series) -> Option<u32> {
        self.ids.get(series).copied()
    }

    /// Learns a name that was written down.
    pub(crate) fn learn(&mut self, id: u32, series: Series) {
        if id as usize != self.series.len() {
            return;
        }
        self.bytes += series.bytes();
        let series = Arc::new(series);
        self.series.push((Arc::clone(&series), 0));
        self.ids.insert(series, id);
    }

    /// Whether there is room for all metrics that are named.
    pub(crate) fn has_room_for(&self, points: &[Put]) -> bool {
        let new: BTreeSet<&Series> = points
            .iter()
            .map(|(series, ..)| series)
            .filter(|series| !self.ids.contains_key(*series))
            .collect();
        let bytes: usize = new.iter().map(|series| series.bytes()).sum();
        new.is_empty()
            || (self.series.len() + new.len() <= SERIES_MAX
                && self.bytes + bytes <= SERIES_BYTES_MAX)
    }

    /// Whether the points in memory are as many as may be.
    pub(crate) fn is_full(&self) -> bool {
        let leaving = self.leaving.iter().map(|hour| hour.points.bytes());
        self.open.bytes() + leaving.sum::<usize>() > POINTS_BYTES_MAX
    }

    /// What is to be written down of points that came.
    pub(crate) fn entry(&mut self, points: Vec<Put>) -> Entry {
        let mut news = Vec::new();
        let points = points.into_iter().filter_map(|(series, minute, point)| {
            Some(At {
                id: self.id(series, &mut news)?,
                minute,
                point: Some(point),
            })
        });
        let points = points.collect();
        self.news.extend(news.iter().cloned());
        Entry {
            news,
            points,
            covered: Vec::new(),
            open_from: self.index.open_from,
        }
    }

    /// Takes in what was written down at a position of the journal.
    pub(crate) fn take(&mut self, position: u64, entry: Entry) {
        let minutes = entry.points.iter().map(|at| at.minute);
        let latest = minutes
            .chain(entry.covered.iter().copied())
            .max()
            .unwrap_or(0);
        self.journal.push((position, latest));
        self.covered.extend(&entry.covered);
        for at in entry.points {
            let Some(point) = at.point else {
                continue;
            };
            if let Some((_, seen)) = self.series.get_mut(at.id as usize) {
                *seen = at.minute.max(*seen);
            }
            self.open.add(at.id, at.minute, &point);
        }
    }

    /// Takes in again what is still to be put away, after another node was the home.
    pub(crate) fn replay(&mut self, position: u64, mut entry: Entry) {
        for known in std::mem::take(&mut entry.news) {
            if let Some(name) = known.name.clone() {
                if known.id as usize == self.series.len() {
                    self.news.push(known.clone());
                }
                self.learn(known.id, name.into());
            }
        }
        let (open_from, late) = (self.index.open_from, self.index.late);
        entry.points.retain(|at| {
            let was_late = at.minute < entry.open_from;
            if was_late {
                position >= late
            } else {
                at.minute >= open_from
            }
        });
        entry.covered.retain(|minute| *minute >= open_from);
        self.take(position, entry);
    }

    /// The numbers that a query means.
    pub(crate) fn matching(&self, wanted: &Series) -> Vec<u32> {
        let first = Series {
            unit: String::new(),
            ..wanted.clone()
        };
        let all = self
            .ids
            .range::<Series, _>(first..)
            .take_while(|(series, _)| {
                series.answers(&Series {
                    unit: String::new(),
                    ..wanted.clone()
                })
            });
        all.filter(|(series, _)| series.answers(wanted))
            .map(|(_, id)| *id)
            .collect()
    }

    /// Metrics of an account in a region that had a point after a minute.
    pub(crate) fn list(&self, account: &str, region: &str, after: u64) -> Vec<Series> {
        let wanted = |series: &Series| series.account == account && series.region == region;
        let seen = |id: u32| {
            self.series
                .get(id as usize)
                .is_some_and(|(_, seen)| *seen >= after)
        };
        let all = self
            .ids
            .iter()
            .filter(|(series, id)| wanted(series) && seen(**id));
        all.map(|(series, _)| Series::clone(series)).collect()
    }

    /// Whether a number stands for one of the cluster's own metrics.
    pub(crate) fn is_own(&self, id: u32) -> bool {
        self.series
            .get(id as usize)
            .is_some_and(|(series, _)| crate::own::is_own(series))
    }

    /// The points in memory of a metric.
    pub(crate) fn points(&self, id: u32) -> impl Iterator<Item = (u64, Point)> {
        let leaving = self.leaving.iter().map(|hour| &*hour.points);
        let all = leaving.chain([&self.open]);
        all.filter_map(move |points| points.of(id))
            .flat_map(Line::points)
    }

    /// Sets aside the hours before a minute, to be put away. They are found by questions until [`Book::has_left`].
    pub(crate) fn leave(&mut self, end: u64) -> Vec<Leaving> {
        let covered = self.covered.range(..end).copied();
        let minutes = self
            .open
            .hours()
            .filter(|begin| *begin < end)
            .chain(covered);
        let hours: BTreeSet<u64> = minutes.map(|minute| minute / HOUR * HOUR).collect();
        for begin in hours {
            let covered = self.covered.range(begin..begin + HOUR);
            self.leaving.push(Leaving {
                begin,
                covered: covered.fold(0, |bits, minute| bits | 1 << (minute - begin)),
                points: Arc::new(self.open.take_hour(begin)),
            });
        }
        self.leaving.clone()
    }

    /// Forgets what was set aside: the index says where it is.
    pub(crate) fn has_left(&mut self, index: Index) {
        let left = std::mem::take(&mut self.leaving);
        self.covered
            .retain(|minute| left.iter().all(|hour| hour.begin != minute / HOUR * HOUR));
        self.index = index;
    }
}

/// The minute of a time.
pub(crate) const fn minute_of(ms: u64) -> u64 {
    ms / MINUTE_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(name: &str, unit: &str) -> Series {
        Series {
            account: "1".to_owned(),
            region: "r".to_owned(),
            namespace: "app".to_owned(),
            name: name.to_owned(),
            dimensions: vec![("host".to_owned(), "a".to_owned())],
            unit: unit.to_owned(),
        }
    }

    fn named(series: &Series, minute: u64, value: f64) -> Put {
        (series.clone(), minute, Point::of(value, 1.0))
    }

    #[test]
    fn a_query_without_a_unit_takes_all_of_them() {
        let mut book = Book::default();
        let all = [
            series("a", "Bytes"),
            series("a", "Count"),
            series("ab", "Count"),
        ];
        let entry = book.entry(all.iter().map(|one| named(one, 5, 1.0)).collect());
        assert_eq!(entry.news.len(), 3);
        book.take(1, entry);
        assert_eq!(book.matching(&series("a", "")), [0, 1]);
        assert_eq!(book.matching(&series("a", "Count")), [1]);
        assert_eq!(book.list("1", "r", 5).len(), 3);
        assert!(book.list("1", "r", 6).is_empty() && book.list("2", "r", 0).is_empty());
    }

    #[test]
    fn who_takes_over_has_what_was_not_put_away_and_no_more() {
        let (mut first, mut next) = (Book::default(), Book::default());
        first.index.open_from = 60;
        next.index = Index {
            open_from: 120,
            late: 2,
            ..Index::default()
        };
        let one = series("a", "");
        for (position, minute) in [(1, 10), (2, 11), (3, 70), (4, 130)] {
            let entry = first.entry(vec![named(&one, minute, 1.0)]);
            next.replay(position, entry.clone());
            first.take(position, entry);
        }
        // 10 was late and has been put away since, as 70 has in its time.
        let minutes = |book: &Book| -> Vec<u64> { book.points(0).map(|at| at.0).collect() };
        assert_eq!(minutes(&next), [11, 130]);
        let hours: Vec<u64> = first.leave(120).iter().map(|hour| hour.begin).collect();
        assert_eq!(hours, [0, 60]);
        assert_eq!(minutes(&first), [10, 11, 70, 130], "still found");
        first.has_left(Index::default());
        assert_eq!(minutes(&first), [130]);
    }

    #[test]
    fn a_metric_too_many_is_seen_before_it_is_learned() {
        let mut book = Book::default();
        let long = Series {
            name: "n".repeat(SERIES_BYTES_MAX / 2),
            ..series("", "")
        };
        let first = named(&long, 1, 1.0);
        assert!(book.has_room_for(&[first.clone(), first.clone()]));
        book.entry(vec![first.clone()]);
        assert!(book.has_room_for(&[first]));
        let other = Series {
            unit: "Count".to_owned(),
            ..long
        };
        assert!(!book.has_room_for(&[named(&other, 1, 1.0)]));
    }
}
