//! Runs schedules under the time zone database releases 2025b and 2026f. Times are `MM-DDTHH:MM` in 2027, in UTC.

use levada_host::clock;
use levada_types::calendar::rfc3339_ms;

use super::*;
use crate::model::Schedule;

const MINUTE_MS: u64 = 60_000;

fn ms(time: &str) -> u64 {
    rfc3339_ms(&format!("2027-{time}:00Z")).unwrap() as u64
}

fn text(times: impl IntoIterator<Item = u64>) -> String {
    Vec::from_iter(times.into_iter().map(|ms| clock::iso(ms)[5..16].to_owned())).join(" ")
}

/// The timetables under the old and the new release.
fn timetables(expression: &str, zone: &str) -> [Timetable; 2] {
    let mut schedule = Schedule::default();
    schedule.settings.schedule_expression = expression.to_owned();
    schedule.settings.schedule_expression_timezone = Some(zone.to_owned());
    let embedded = Database::embedded();
    [Database::legacy(), &embedded].map(|zones| Timetable::new(&schedule, zones).unwrap())
}

/// Simulates the partition's leader during `period`, and returns the occurrences that fire.
fn simulate_leader(
    progress: &mut Progress,
    timetable: &Timetable,
    period: [u64; 2],
) -> Vec<Progress> {
    progress.recompute(timetable, period[0]);
    let mut fired = Vec::new();
    while !progress.is_complete() && progress.due_ms(timetable) < period[1] {
        let now_ms = progress.due_ms(timetable).max(period[0]);
        progress.start(timetable);
        fired.push(progress.clone());
        progress.advance(timetable, now_ms);
    }
    fired
}

/// The fields of a [`Progress`] that version 0.3.0 preserves.
fn stored_by_legacy(occurrence_ms: u64) -> Progress {
    Progress {
        occurrence_ms,
        ..Progress::default()
    }
}

#[test]
fn pending_occurrence_retains_its_local_time_when_zone_rules_change() {
    #[rustfmt::skip]
    let cases = [
        // Expression, zone, creation, change of the rules, end, and all scheduled times.
        ("at(2027-01-01T09:00:00)", "America/Vancouver", "01-01T00:00 01-01T01:00 01-03T00:00", "01-01T16:00"),
        ("at(2027-01-01T09:00:00)", "America/Edmonton", "01-01T00:00 01-01T15:30 01-03T00:00", "01-01T15:00"),
        ("at(2027-01-01T09:00:00)", "America/Winnipeg", "01-01T00:00 01-01T01:00 01-03T00:00", "01-01T14:00"),
        ("at(2027-01-01T09:00:00)", "America/Havana", "01-01T00:00 01-01T01:00 01-03T00:00", "01-01T13:00"),
        ("at(2027-01-01T09:00:00)", "Africa/Casablanca", "01-01T00:00 01-01T07:59 01-03T00:00", "01-01T09:00"),
        ("at(2027-01-01T09:00:00)", "Africa/Casablanca", "01-01T00:00 01-01T08:30 01-03T00:00", "01-01T08:00"),
        // The new time has already passed.
        ("cron(0 9 * * ? *)", "America/Vancouver", "01-01T00:00 01-02T16:30 01-04T00:00", "01-01T17:00 01-02T16:00 01-03T16:00"),
        ("cron(0,20 9 * * ? *)", "America/Vancouver", "01-01T00:00 01-01T16:50 01-02T00:00", "01-01T16:00 01-01T16:20"),
        // The old time of one occurrence is the new time of another.
        ("cron(0 9,10 * * ? *)", "America/Vancouver", "01-01T00:00 01-01T01:00 01-02T00:00", "01-01T16:00 01-01T17:00"),
        // The clocks show 09:00 again after the change.
        ("cron(0 9 * * ? *)", "Africa/Casablanca", "01-01T00:00 01-01T08:30 01-03T00:00", "01-01T08:00 01-02T09:00"),
        // Only the old rules have a gap on March 14, and an overlap on November 7.
        ("cron(30 2 * * ? *)", "America/Vancouver", "03-13T00:00 03-13T12:00 03-16T00:00", "03-13T10:30 03-14T09:30 03-15T09:30"),
        ("cron(30 1 * * ? *)", "America/Vancouver", "11-07T00:00 11-07T09:10 11-09T00:00", "11-07T08:30 11-08T08:30"),
        ("cron(30 0 * * ? *)", "America/Havana", "03-13T00:00 03-13T12:00 03-16T00:00", "03-13T05:30 03-14T04:30 03-15T04:30"),
        // An hourly expression neither pauses nor bursts.
        ("cron(0/30 * * * ? *)", "America/Vancouver", "01-01T00:10 01-01T00:40 01-01T01:40", "01-01T00:30 01-01T01:00 01-01T01:30"),
        ("cron(0/30 * * * ? *)", "Africa/Casablanca", "01-01T00:10 01-01T00:40 01-01T01:40", "01-01T00:30 01-01T01:00 01-01T01:30"),
        ("cron(0 * ? * MON *)", "America/Vancouver", "01-01T00:00 01-04T07:30 01-04T08:30", "01-04T07:00 01-04T08:00"),
        ("cron(0 9 * * ? *)", "Europe/Lisbon", "01-01T00:00 01-01T09:30 01-03T00:00", "01-01T09:00 01-02T09:00"),
    ];
    for (expression, zone, times, expected) in cases {
        let [old, new] = timetables(expression, zone);
        let times = Vec::from_iter(times.split(' ').map(ms));
        for is_upgrade in [false, true] {
            let mut progress = Progress::first(&old, times[0]);
            let mut fired = simulate_leader(&mut progress, &old, [times[0], times[1]]);
            if is_upgrade {
                progress = stored_by_legacy(progress.scheduled_ms());
            }
            fired.extend(simulate_leader(&mut progress, &new, [times[1], times[2]]));
            let actual = text(fired.iter().map(Progress::scheduled_ms));
            assert_eq!(
                actual, expected,
                "{expression} in {zone}, upgrade: {is_upgrade}"
            );
        }
    }
}

#[test]
fn each_occurrence_fires_once_while_leaders_alternate() {
    let (start_ms, end_ms) = (ms("01-01T00:00"), ms("01-04T00:00"));
    for zone in ["America/Vancouver", "Africa/Casablanca"] {
        for expression in [
            "cron(0 9 * * ? *)",
            "cron(0/20 9-11 * * ? *)",
            "cron(15 * * * ? *)",
        ] {
            let [old, new] = timetables(expression, zone);
            let all = std::iter::successors(old.next(start_ms), |at_ms| old.next(*at_ms));
            let expected = text(all.take_while(|at_ms| *at_ms < end_ms));
            // Terms are in minutes. The second leader either has old rules, or runs version 0.3.0.
            for (term, is_legacy) in [7, 25, 45, 60, 90]
                .into_iter()
                .flat_map(|term| [(term, false), (term, true)])
            {
                let (mut progress, mut fired) =
                    (Progress::first(&new, start_ms + 1_000), Vec::new());
                let mut due_ms = progress.due_ms(&new);
                for (leader_index, from_ms) in (start_ms..end_ms)
                    .step_by((term * MINUTE_MS) as usize)
                    .enumerate()
                {
                    let period = [from_ms, end_ms.min(from_ms + term * MINUTE_MS)];
                    if leader_index % 2 == 1 && is_legacy {
                        while due_ms < period[1] {
                            fired.push(progress.occurrence_ms);
                            due_ms = old.next(progress.occurrence_ms).unwrap();
                            progress = stored_by_legacy(due_ms);
                        }
                    } else {
                        let timetable = [&new, &old][leader_index % 2];
                        fired.extend(
                            simulate_leader(&mut progress, timetable, period)
                                .iter()
                                .map(|each| each.occurrence_ms),
                        );
                        due_ms = progress.due_ms(timetable);
                    }
                }
                assert_eq!(
                    text(fired),
                    expected,
                    "{expression} in {zone}, {term} minutes, {is_legacy}"
                );
            }
        }
    }
}

#[test]
fn retry_after_a_zone_rule_change_does_not_repeat_the_occurrence() {
    for (expression, expected) in [
        ("at(2027-01-01T09:00:00)", ""),
        ("cron(0 9 * * ? *)", "01-02T09:00"),
    ] {
        let [old, new] = timetables(expression, "Africa/Casablanca");
        let mut current = Progress::first(&old, ms("01-01T00:00"));
        current.start(&old);
        for mut progress in [stored_by_legacy(current.scheduled_ms()), current] {
            progress.failures = 1;
            let fired =
                simulate_leader(&mut progress, &new, [ms("01-01T08:10"), ms("01-03T00:00")]);
            assert_eq!(fired[0].scheduled_ms(), ms("01-01T08:00"));
            assert_eq!(
                text(fired[1..].iter().map(Progress::scheduled_ms)),
                expected
            );
        }
    }
}

#[test]
fn only_timers_of_changed_zones_are_outdated() {
    for (expression, zone, expected) in [
        ("cron(0 9 * * ? *)", "America/Vancouver", true),
        ("cron(0 9 * * ? *)", "UTC", false),
        ("cron(0 9 * * ? *)", "UTC+1", false),
        ("rate(1 day)", "America/Vancouver", false),
    ] {
        let [old, new] = timetables(expression, zone);
        let is_outdated = |progress: &Progress| {
            Progress::is_outdated(&progress.encode_to_vec(), &Database::embedded())
        };
        let mut progress = Progress::first(&old, ms("01-01T00:00"));
        assert_eq!(is_outdated(&progress), expected, "{expression} in {zone}");
        progress = stored_by_legacy(progress.scheduled_ms());
        assert!(is_outdated(&progress));
        progress.recompute(&new, ms("01-01T00:00"));
        assert!(!is_outdated(&progress));
    }
}
