//! Tests of daily rollups, and of which blocks of points a read selects.

use super::*;

#[test]
fn reads_use_the_finest_resolution_of_each_day() {
    let run = |level, start| SortedRun {
        level,
        start,
        directory: 0,
    };
    let runs = [
        run(Level::Hours, 0),
        run(Level::Hours, DAY),
        run(Level::Fives, DAY),
        run(Level::Hours, 2 * DAY),
        run(Level::Fives, 2 * DAY),
        run(Level::Minutes, 2 * DAY),
        run(Level::Minutes, 2 * DAY + HOUR),
    ];
    let found = finest_runs(&runs, &(0..2 * DAY + HOUR));
    assert_eq!(found, [runs[0], runs[2], runs[5]]);
}

#[test]
fn rollup_counts_sampled_minutes_without_points_as_zero() {
    let mut day = DayRollup::default();
    for minute in 0..4 {
        day.add(DAY, DAY + minute, &Point::from_samples(2.0, 1.0));
    }
    day.add_zeros(DAY, &[0b11_1111, 0b1]);
    let of = |packed: &PackedSeries| -> Vec<(u64, f64, f64)> {
        let points = packed.points();
        points
            .map(|(minute, point)| (minute - DAY, point.count, point.sum))
            .collect()
    };
    assert_eq!(
        of(&day.rollups[0]),
        [(0, 5.0, 8.0), (5, 1.0, 0.0), (60, 1.0, 0.0)]
    );
    assert_eq!(of(&day.rollups[1]), [(0, 6.0, 8.0), (60, 1.0, 0.0)]);
}

#[test]
fn only_finished_days_are_rolled_up() {
    let run = |level, start| SortedRun {
        level,
        start,
        directory: 0,
    };
    let runs = [
        run(Level::Minutes, 0),
        run(Level::Hours, 0),
        run(Level::Minutes, DAY + HOUR),
        run(Level::Minutes, 2 * DAY),
    ];
    assert_eq!(pending_rollups(&runs, 2 * DAY), [DAY]);
}
