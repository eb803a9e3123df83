//! Maps series to the ids that stored records use. Ids are never reused.
//!
//! A new name is first written to the journal. Each hourly flush appends new and changed names to the names log. A daily snapshot
//! of all names outlives the log's retention and bounds recovery time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use crate::limits::{LISTING_IDLE_DAYS_MAX, METRIC_DATA_MAX, RETENTION_1H_DAYS};
use crate::series::Series;
use crate::store::records::{self, SeriesBatch, SeriesEntry};
use crate::store::rpc::{List, SeriesName};
use crate::store::shares::{SeriesQuotas, Usage};

/// An account's idle series are evicted until it has capacity for its current usage divided by this number.
const GROWTH_DIVISOR: usize = 3;
/// A series' entries in the two maps, and the rounding of its allocations.
const ENTRY_BYTES: usize = 160;
/// The target size of a record in the names log.
const RECORD_BYTES: usize = 256 << 10;

#[derive(Debug, Default)]
pub(crate) struct Names {
    ids: BTreeMap<Arc<Series>, u32>,
    rows: BTreeMap<u32, Row>,
    pub(crate) next_id: u32,
    shares: SeriesQuotas,
}

#[derive(Debug)]
struct Row {
    series: Arc<Series>,
    /// The last day with a point, counted from the epoch.
    day: u64,
    /// Whether the names log is up to date for this series.
    is_written: bool,
}

impl Names {
    /// Looks up or assigns an id, and appends a new series to `new_series`. At the limit, the error is the series.
    pub(crate) fn id(
        &mut self,
        series: Series,
        new_series: &mut Vec<SeriesEntry>,
    ) -> Result<u32, Box<Series>> {
        if let Some(id) = self.id_of(&series) {
            return Ok(id);
        }
        if !self.has_capacity(&series, 1) {
            return Err(series.into());
        }
        let (id, name) = (self.next_id, Some(SeriesName::from(&series)));
        new_series.push(SeriesEntry { id, name, day: 0 });
        self.insert(id, series, 0);
        Ok(id)
    }

    pub(crate) fn id_of(&self, series: &Series) -> Option<u32> {
        self.ids.get(series).copied()
    }

    /// Restores a stored name. A series that was evicted and recreated keeps its later id.
    pub(crate) fn restore(&mut self, entry: SeriesEntry) {
        let series = Series::from(entry.name.unwrap_or_default());
        match self.id_of(&series) {
            Some(id) if id >= entry.id => return self.mark_seen(id, entry.day),
            Some(earlier) => self.remove(earlier),
            None => {}
        }
        if !self.rows.contains_key(&entry.id) {
            self.insert(entry.id, series, entry.day);
        }
    }

    pub(crate) fn mark_seen(&mut self, id: u32, day: u64) {
        if let Some(row) = self.rows.get_mut(&id).filter(|row| row.day < day) {
            (row.day, row.is_written) = (day, false);
        }
    }

    /// Whether all of these series fit. They must be of one account, and either all custom or all built-in.
    pub(crate) fn has_capacity_for<'a>(&self, all: impl Iterator<Item = &'a Series>) -> bool {
        let new: BTreeSet<_> = all.filter(|item| !self.ids.contains_key(*item)).collect();
        let usage = Usage {
            count: new.len(),
            bytes: new.iter().map(|item| item.bytes()).sum(),
        };
        new.first()
            .is_none_or(|first| self.shares.has_quota_for(first, usage))
    }

    /// Whether the series limit may have rejected `query`'s series: none matches, and its account has no capacity for
    /// another full request.
    pub(crate) fn may_have_rejected(&self, query: &Series) -> bool {
        !self.has_capacity(query, METRIC_DATA_MAX) && self.matching(query).is_empty()
    }

    pub(crate) fn matching(&self, pattern: &Series) -> Vec<u32> {
        let any_unit = Series {
            unit: String::new(),
            ..pattern.clone()
        };
        let from_there = self.ids.range::<Series, _>(&any_unit..);
        from_there
            .take_while(|(series, _)| series.matches(&any_unit))
            .filter(|(series, _)| series.matches(pattern))
            .map(|(_, id)| *id)
            .collect()
    }

    /// The first series with recent data that a request selects, in order.
    pub(crate) fn list(&self, list: &List, today: u64) -> Vec<Series> {
        let position = list.position();
        let from_there = self.ids.range::<Series, _>(&list.lower_bound()..);
        from_there
            .take_while(|(series, _)| list.reaches(series))
            .filter(|(series, id)| {
                list.accepts(series, position.as_ref()) && is_listed(self.rows[*id].day, today)
            })
            .take(list.limit())
            .map(|(series, _)| Series::clone(series))
            .collect()
    }

    /// The estimated memory.
    pub(super) fn bytes(&self) -> usize {
        let Usage { count, bytes } = self.shares.total();
        bytes + count * ENTRY_BYTES
    }

    pub(crate) fn has_implicit_zeros(&self, id: u32) -> bool {
        let row = self.rows.get(&id);
        row.is_some_and(|row| crate::builtin::has_implicit_zeros(&row.series))
    }

    /// Evicts series whose points have all expired. While an account is close to its limit, also evicts its series that
    /// are too idle to be listed, longest idle first.
    pub(crate) fn evict_idle(&mut self, today: u64) {
        let idle = self
            .rows
            .iter()
            .filter(|(_, row)| !is_listed(row.day, today));
        let idle: BTreeSet<_> = idle.map(|(id, row)| (row.day, *id)).collect();
        for (day, id) in idle {
            let has_capacity = self.rows.get(&id).is_some_and(|Row { series, .. }| {
                let Usage { count, bytes } = self.shares.usage(series);
                let (count, bytes) = (count / GROWTH_DIVISOR, bytes / GROWTH_DIVISOR);
                self.shares.has_quota_for(series, Usage { count, bytes })
            });
            if !has_capacity || day + RETENTION_1H_DAYS < today {
                self.remove(id);
            }
        }
    }

    /// Encodes all names, or only changed ones, and marks them as written.
    pub(crate) fn records(&mut self, all: bool) -> Vec<Bytes> {
        let rows = self
            .rows
            .iter_mut()
            .filter(|(_, row)| all || !row.is_written);
        let mut names = rows.map(|(id, row)| {
            row.is_written = true;
            SeriesEntry {
                id: *id,
                name: Some(SeriesName::from(&*row.series)),
                day: row.day,
            }
        });
        let record = || {
            let (mut entries, mut bytes) = (Vec::new(), 0);
            while bytes < RECORD_BYTES
                && let Some(item) = names.next()
            {
                bytes += item.encoded_len();
                entries.push(item);
            }
            (!entries.is_empty()).then(|| records::pack(&SeriesBatch { series: entries }))
        };
        std::iter::from_fn(record).collect()
    }

    /// Whether `count` series like this one fit.
    fn has_capacity(&self, series: &Series, count: usize) -> bool {
        let bytes = count * series.bytes();
        self.shares.has_quota_for(series, Usage { count, bytes })
    }

    fn insert(&mut self, id: u32, series: Series, day: u64) {
        self.shares.add(&series);
        self.next_id = self.next_id.max(id.saturating_add(1));
        let series = Arc::new(series);
        self.ids.insert(Arc::clone(&series), id);
        self.rows.insert(
            id,
            Row {
                series,
                day,
                is_written: false,
            },
        );
    }

    fn remove(&mut self, id: u32) {
        if let Some(row) = self.rows.remove(&id) {
            self.shares.remove(&row.series);
            self.ids.remove(&row.series);
        }
    }
}

const fn is_listed(day: u64, today: u64) -> bool {
    day + LISTING_IDLE_DAYS_MAX >= today
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::SERIES_BYTES_MAX;
    use crate::store::tests::series;

    fn record(names: &mut Names, series: &Series, day: u64) -> Option<u32> {
        let id = names.id(series.clone(), &mut Vec::new()).ok()?;
        names.mark_seen(id, day);
        Some(id)
    }

    #[test]
    fn query_without_a_unit_matches_all_units() {
        let mut names = Names::default();
        for (name, unit) in [("a", "Bytes"), ("a", "Count"), ("ab", "Count")] {
            record(&mut names, &series(name, unit), 5);
        }
        assert_eq!(names.matching(&series("a", "")), [0, 1]);
        assert_eq!(names.matching(&series("a", "Count")), [1]);
        assert_eq!(
            names
                .list(
                    &List {
                        account: "1".into(),
                        region: "r".into(),
                        ..List::default()
                    },
                    5 + LISTING_IDLE_DAYS_MAX
                )
                .len(),
            3
        );
        assert!(
            names
                .list(
                    &List {
                        account: "1".into(),
                        region: "r".into(),
                        ..List::default()
                    },
                    6 + LISTING_IDLE_DAYS_MAX
                )
                .is_empty()
        );
        assert!(
            names
                .list(
                    &List {
                        account: "2".into(),
                        region: "r".into(),
                        ..List::default()
                    },
                    5
                )
                .is_empty()
        );
    }

    #[test]
    fn evicting_idle_series_frees_capacity() {
        let mut names = Names::default();
        let long = "n".repeat(SERIES_BYTES_MAX / 5 * 4);
        let (first, other) = (series(&long, ""), series(&long, "Count"));
        assert!(names.has_capacity_for([&first, &first].into_iter()));
        record(&mut names, &first, 1);
        record(&mut names, &series("later", ""), 2);
        names.evict_idle(1 + LISTING_IDLE_DAYS_MAX);
        assert!(names.has_capacity_for([&first].into_iter()));
        assert!(!names.has_capacity_for([&other].into_iter()));
        assert_eq!(record(&mut names, &other, 2), None);
        names.evict_idle(100);
        assert_eq!(
            record(&mut names, &other, 100),
            Some(2),
            "ids are not reused"
        );
        assert_eq!(
            names.id_of(&series("later", "")),
            Some(1),
            "eviction stops once there is capacity"
        );
    }
}
