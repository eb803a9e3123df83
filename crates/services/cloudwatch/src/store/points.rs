//! The in-memory points of many series, with their memory usage.

use std::collections::BTreeMap;

use crate::point::Point;
use crate::store::packed::PackedSeries;

#[derive(Debug, Default)]
pub(crate) struct Points {
    series: BTreeMap<u32, PackedSeries>,
    bytes: usize,
}

impl Points {
    pub(crate) fn add(&mut self, id: u32, minute: u64, point: &Point) {
        self.bytes += self.series.entry(id).or_default().add(minute, point);
    }

    pub(crate) fn get(&self, id: u32) -> Option<&PackedSeries> {
        self.series.get(&id)
    }

    pub(crate) fn series(&self) -> impl Iterator<Item = (u32, &PackedSeries)> {
        self.series.iter().map(|(id, packed)| (*id, packed))
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The first minute of each hour that has points, repeated per series.
    pub(crate) fn hours(&self) -> impl Iterator<Item = u64> {
        self.series.values().flat_map(PackedSeries::start_ticks)
    }

    pub(crate) fn take_hour(&mut self, start: u64) -> Self {
        let mut taken = Self::default();
        self.series.retain(|id, packed| {
            if let Some(hour) = packed.take(start) {
                taken.bytes += hour.bytes();
                taken.series.insert(*id, hour);
            }
            !packed.is_empty()
        });
        self.bytes = self.bytes.saturating_sub(taken.bytes);
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removing_an_hour_updates_memory_usage() {
        let mut points = Points::default();
        for minute in 0..180 {
            points.add(1, minute, &Point::from_samples(1.0, 1.0));
        }
        points.add(2, 61, &Point::from_samples(1.0, 3.0));
        let all = points.bytes();
        let taken = points.take_hour(60);
        assert_eq!(taken.get(1).unwrap().points().count(), 60);
        assert_eq!(taken.get(2).unwrap().points().next().unwrap().1.count, 3.0);
        assert_eq!(points.get(1).unwrap().points().count(), 120);
        assert!(points.get(2).is_none());
        assert_eq!(taken.bytes() + points.bytes(), all);
        assert_eq!(points.hours().collect::<Vec<_>>(), [0, 120]);
    }
}
