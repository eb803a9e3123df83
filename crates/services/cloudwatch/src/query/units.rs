//! Separates a metric's points by unit. A read without a unit merges all units, which is correct only if there is one.

use crate::builtin;
use crate::point::Point;
use crate::shapes::StandardUnit;
use crate::store::{Metrics, QueryError, RangeQuery};

/// The periods that have data, by start time, oldest first.
pub type Periods = Vec<(u64, Point)>;

/// The points of each query, by unit in alphabetical order. Units without data are omitted.
pub(crate) async fn read_by_unit(
    metrics: &Metrics,
    ranges: Vec<RangeQuery>,
) -> Result<Vec<Vec<(String, Periods)>>, QueryError> {
    let mut all_units = StandardUnit::NAMES.to_vec();
    all_units.sort_unstable();
    // Read without separating units first. No second read is needed if the unit is known or there is no data.
    let first = metrics.read(ranges.clone()).await?;
    let mut unit_ranges = Vec::new();
    let resolved: Vec<Option<(String, Periods)>> = ranges
        .into_iter()
        .zip(first)
        .map(|(item, periods)| {
            let unit = match &*item.series.unit {
                "" if builtin::is_reserved(&item.series.namespace) => {
                    builtin::unit(&item.series.name)
                }
                "" if periods.is_empty() => "",
                "" => {
                    unit_ranges.extend(all_units.iter().map(|unit| in_unit(&item, unit)));
                    return None;
                }
                unit => unit,
            };
            Some((unit.to_owned(), periods))
        })
        .collect();
    let by_unit = if unit_ranges.is_empty() {
        Vec::new()
    } else {
        metrics.read(unit_ranges).await?
    };
    let mut by_unit = by_unit.into_iter();
    let found = resolved.into_iter().map(|known| {
        let units: Vec<(String, Periods)> = match known {
            Some(known) => vec![known],
            None => all_units
                .iter()
                .map(|unit| (*unit).to_owned())
                .zip(by_unit.by_ref())
                .collect(),
        };
        units
            .into_iter()
            .filter(|(_, periods)| !periods.is_empty())
            .collect()
    });
    Ok(found.collect())
}

fn in_unit(range: &RangeQuery, unit: &str) -> RangeQuery {
    let mut range = range.clone();
    range.series.unit = unit.to_owned();
    range
}
