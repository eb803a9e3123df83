//! The times at which a schedule fires.
//!
//! As on AWS, a cron expression skips a local time that does not exist, and fires once for one that occurs twice. A rate ignores
//! the time zone.

use chrono::{MappedLocalTime, NaiveDateTime, Offset as _, TimeZone as _};
use chrono_tz::Tz;
use levada_host::expressions::Schedule as Cron;
use levada_types::Timestamp;
use levada_types::calendar::utc;
use levada_wire::message::deduplication::hash;

use crate::model::Schedule;
use crate::shapes::FlexibleTimeWindowMode;

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
/// Candidates that a change of the offset can invalidate: the minutes of a day.
const CANDIDATES_MAX: usize = 1_500;

enum Expression {
    At(u64),
    Rate {
        interval_ms: u64,
    },
    /// An expression for every hour also fires in a repeated one.
    Cron {
        cron: Cron,
        is_hourly: bool,
    },
}

pub(crate) struct Timetable {
    expression: Expression,
    zone: Tz,
    start_ms: u64,
    end_ms: u64,
    /// The schedule's fixed position in its flexible window.
    pub(crate) offset_ms: u64,
}

impl Timetable {
    /// The error is the message of a `ValidationException`.
    pub(crate) fn new(schedule: &Schedule) -> Result<Self, String> {
        let settings = &schedule.settings;
        let (text, zone) = (
            &settings.schedule_expression,
            settings
                .schedule_expression_timezone
                .as_deref()
                .unwrap_or("UTC"),
        );
        let zone = zone.parse().map_err(|_| {
            format!(
                "Invalid timezone {zone}. Use a name from the IANA database, such as Europe/Lisbon."
            )
        })?;
        let window_secs = match (settings.flexible_time_window.mode, settings.flexible_time_window.maximum_window_in_minutes) {
            (FlexibleTimeWindowMode::Off, None) => 1,
            (FlexibleTimeWindowMode::Flexible, Some(minutes @ 1..)) => u64::from(minutes) * 60,
            _ => return Err("MaximumWindowInMinutes is required if the Mode of FlexibleTimeWindow is FLEXIBLE, and must be absent if it is OFF.".to_owned()),
        };
        Ok(Self {
            expression: parse(text, zone)
                .ok_or_else(|| format!("Invalid Schedule Expression {text}."))?,
            zone,
            start_ms: schedule.start_ms,
            end_ms: settings.end_date.map_or(u64::MAX, Timestamp::as_millis),
            offset_ms: u128::from_be_bytes(hash(settings.name.as_bytes())) as u64 % window_secs
                * 1_000,
        })
    }

    pub(crate) const fn is_one_time(&self) -> bool {
        matches!(self.expression, Expression::At(_))
    }

    /// The first time of a schedule that is created now. A one-time schedule fires even if its time has passed.
    pub(crate) fn first(&self, now_ms: u64) -> Option<u64> {
        self.next(if self.is_one_time() {
            0
        } else {
            (now_ms - now_ms % 1_000).saturating_sub(1)
        })
    }

    pub(crate) fn next(&self, after_ms: u64) -> Option<u64> {
        let next_ms = match &self.expression {
            Expression::At(at_ms) => return (*at_ms > after_ms).then_some(*at_ms),
            Expression::Rate { interval_ms } => after_ms
                .checked_sub(self.start_ms)
                .map_or(self.start_ms, |elapsed| {
                    after_ms + interval_ms - elapsed % interval_ms
                }),
            Expression::Cron { cron, is_hourly } => self.next_cron(
                cron,
                *is_hourly,
                after_ms.max(self.start_ms.saturating_sub(1)),
            )?,
        };
        (next_ms <= self.end_ms).then_some(next_ms)
    }

    fn next_cron(&self, cron: &Cron, is_hourly: bool, after_ms: u64) -> Option<u64> {
        let first_with_offset_at =
            |at_ms| cron.next(0, after_ms.checked_add_signed(offset_ms(self.zone, at_ms))?);
        let candidates =
            std::iter::successors(first_with_offset_at(after_ms), |local| cron.next(0, *local));
        let regular = candidates
            .take(CANDIDATES_MAX)
            .filter_map(|local| instants(self.zone, local).earliest())
            .find(|at_ms| *at_ms > after_ms);
        let repeated = is_hourly
            .then(|| instants(self.zone, first_with_offset_at(after_ms + HOUR_MS)?).latest())
            .flatten();
        regular
            .into_iter()
            .chain(repeated.filter(|at_ms| *at_ms > after_ms))
            .min()
    }
}

fn offset_ms(zone: Tz, at_ms: u64) -> i64 {
    i64::from(
        zone.offset_from_utc_datetime(&utc(at_ms as i64).naive_utc())
            .fix()
            .local_minus_utc(),
    ) * 1_000
}

/// When the zone's clocks show a local time.
fn instants(zone: Tz, local_ms: u64) -> MappedLocalTime<u64> {
    zone.from_local_datetime(&utc(local_ms as i64).naive_utc())
        .map(|time| time.timestamp_millis().max(1) as u64)
}

fn parse(text: &str, zone: Tz) -> Option<Expression> {
    let (function, arguments) = text.strip_suffix(')')?.split_once('(')?;
    let fields: Vec<_> = arguments.split_whitespace().collect();
    Some(match (function.trim_end(), fields.as_slice()) {
        ("at", [time]) if time.len() == "2027-01-01T00:00:00".len() => {
            let local_ms = u64::try_from(
                NaiveDateTime::parse_from_str(time, "%Y-%m-%dT%H:%M:%S")
                    .ok()?
                    .and_utc()
                    .timestamp_millis(),
            )
            .ok()?;
            // A one-time schedule must not be skipped, so a missing local time uses the offset before the change.
            let shifted = || {
                local_ms.checked_add_signed(-offset_ms(zone, local_ms.saturating_sub(24 * HOUR_MS)))
            };
            Expression::At(instants(zone, local_ms).earliest().or_else(shifted)?)
        }
        ("rate", [count, unit]) => {
            let unit_ms = match unit.strip_suffix('s').unwrap_or(unit) {
                "minute" => MINUTE_MS,
                "hour" => HOUR_MS,
                "day" => 24 * HOUR_MS,
                _ => return None,
            };
            Expression::Rate {
                interval_ms: u64::from(count.parse::<u32>().ok().filter(|count| *count > 0)?)
                    * unit_ms,
            }
        }
        ("cron", [_, hour, ..]) if Cron::is_valid(text) => Expression::Cron {
            cron: Cron::parse(text)?,
            is_hourly: *hour == "*",
        },
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use levada_host::clock;

    use super::*;

    /// The first three times after a time in 2027, as `MM-DDTHH:MM` in UTC.
    fn times(expression: &str, after: &str) -> String {
        let after_ms = chrono::DateTime::parse_from_rfc3339(&format!("2027-{after}:00Z"))
            .unwrap()
            .timestamp_millis() as u64;
        let mut schedule = Schedule {
            start_ms: after_ms,
            ..Schedule::default()
        };
        schedule.settings.schedule_expression = expression.to_owned();
        schedule.settings.schedule_expression_timezone = Some("America/New_York".to_owned());
        let timetable = Timetable::new(&schedule).unwrap();
        let all = std::iter::successors(timetable.next(after_ms), |ms| timetable.next(*ms));
        Vec::from_iter(all.take(3).map(|ms| clock::iso(ms)[5..16].to_owned())).join(" ")
    }

    #[test]
    fn daylight_saving_skips_missing_times_and_does_not_repeat_fixed_ones() {
        // Clocks change on March 14 at 07:00 UTC, and on November 7 at 06:00 UTC.
        for (expression, after, expected) in [
            (
                "cron(30 2 * * ? *)",
                "03-13T00:00",
                "03-13T07:30 03-15T06:30 03-16T06:30",
            ),
            (
                "cron(30 1 * * ? *)",
                "11-06T00:00",
                "11-06T05:30 11-07T05:30 11-08T06:30",
            ),
            (
                "cron(30 1 * * ? *)",
                "11-07T06:10",
                "11-08T06:30 11-09T06:30 11-10T06:30",
            ),
            (
                "cron(* * * * ? *)",
                "03-14T06:58",
                "03-14T06:59 03-14T07:00 03-14T07:01",
            ),
            (
                "cron(* * * * ? *)",
                "11-07T05:58",
                "11-07T05:59 11-07T06:00 11-07T06:01",
            ),
            (
                "cron(30 * * * ? *)",
                "11-07T05:00",
                "11-07T05:30 11-07T06:30 11-07T07:30",
            ),
            (
                "rate(1 days)",
                "03-12T12:00",
                "03-13T12:00 03-14T12:00 03-15T12:00",
            ),
            ("at(2027-03-14T02:30:00)", "01-01T00:00", "03-14T07:30"),
            ("at(2027-11-07T01:30:00)", "01-01T00:00", "11-07T05:30"),
            ("cron(30 2 ? MAR 1#2 2027)", "01-01T00:00", ""),
        ] {
            assert_eq!(
                times(expression, after),
                expected,
                "{expression} after {after}"
            );
        }
    }
}
