//! The times at which a schedule fires.
//!
//! As on AWS, a cron expression skips a local time that does not exist, and fires once for one that occurs twice. A rate ignores
//! the time zone. When the rules of a zone change, an occurrence keeps its local time (ADR 88).

use levada_host::expressions::Schedule as Cron;
use levada_host::time_zones::{Database, LocalTime, Zone};
use levada_types::Timestamp;
use levada_types::calendar::rfc3339_ms;
use levada_wire::message::deduplication::hash;

use crate::model::{Cursor, Schedule};
use crate::shapes::FlexibleTimeWindowMode;

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
/// Maximum candidate times to try. A change of the UTC offset can invalidate at most the minutes of one day.
const CANDIDATE_TIMES_MAX: usize = 1_500;
/// The value of [`Timetable::rules`] if no time zone database can change the times.
pub(crate) const FIXED_RULES: u32 = 1;

enum Expression {
    At {
        local_ms: u64,
    },
    Rate {
        start_ms: u64,
        interval_ms: u64,
    },
    /// A cron expression. If it matches every hour, it also fires in an hour that a clock change repeats.
    Cron {
        cron: Cron,
        is_hourly: bool,
    },
}

pub(crate) struct Timetable {
    expression: Expression,
    /// The schedule's time zone; UTC for a rate.
    zone: Zone,
    start_ms: u64,
    end_ms: u64,
    /// The schedule's fixed position in its flexible window.
    pub(crate) offset_ms: u64,
}

impl Timetable {
    /// Parses a schedule's expression and time zone. The error is the message of a `ValidationException`.
    pub(crate) fn new(schedule: &Schedule, zones: &Database) -> Result<Self, String> {
        let settings = &schedule.settings;
        let text = &settings.schedule_expression;
        let expression = parse(text, schedule.start_ms).ok_or_else(|| invalid_expression(text))?;
        let name = settings
            .schedule_expression_timezone
            .as_deref()
            .unwrap_or("UTC");
        let zone = zones
            .require_zone_id(name)
            .map_err(|advice| format!("Invalid timezone {name}. {advice}"))?;
        let window = &settings.flexible_time_window;
        let window_secs = match (window.mode, window.maximum_window_in_minutes) {
            (FlexibleTimeWindowMode::Off, None) => 1,
            (FlexibleTimeWindowMode::Flexible, Some(minutes @ 1..)) => u64::from(minutes) * 60,
            (FlexibleTimeWindowMode::Off, _) => return Err("MaximumWindowInMinutes must not be provided when FlexibleTimeWindowMode is set to OFF.".to_owned()),
            _ => return Err("MaximumWindowInMinutes must be provided when FlexibleTimeWindowMode is set to FLEXIBLE.".to_owned()),
        };
        Ok(Self {
            zone: match expression {
                Expression::Rate { .. } => Zone::default(),
                _ => zone,
            },
            expression,
            start_ms: settings.start_date.map_or(0, Timestamp::as_millis),
            end_ms: settings.end_date.map_or(u64::MAX, Timestamp::as_millis),
            offset_ms: u128::from_be_bytes(hash(settings.name.as_bytes())) as u64 % window_secs
                * 1_000,
        })
    }

    /// Rejects the forms that AWS rejects, but that stored schedules can have.
    pub(crate) fn check_new_expression(text: &str) -> Result<(), String> {
        match split(text) {
            Some(("at" | "rate", arguments)) if arguments != arguments.trim() => {
                Err(invalid_expression(text))
            }
            _ => Ok(()),
        }
    }

    pub(crate) const fn is_one_time(&self) -> bool {
        matches!(self.expression, Expression::At { .. })
    }

    pub(crate) const fn ends_before(&self, at_ms: u64) -> bool {
        self.end_ms < at_ms
    }

    /// Identifies the time zone rules that the times depend on.
    pub(crate) fn rules(&self) -> u32 {
        self.zone.checksum().unwrap_or(FIXED_RULES)
    }

    pub(crate) fn next(&self, after_ms: u64) -> Option<u64> {
        self.next_in(&self.zone, after_ms)
    }

    fn next_in(&self, zone: &Zone, after_ms: u64) -> Option<u64> {
        let next_ms = match &self.expression {
            // A one-time schedule must not be skipped, so a missing local time uses the offset before the change.
            Expression::At { local_ms } => {
                let (LocalTime::Unique(at_ms)
                | LocalTime::Gap(at_ms)
                | LocalTime::Overlap(at_ms, _)) = resolve(zone, *local_ms);
                return Some(nonzero_ms(at_ms)).filter(|at_ms| *at_ms > after_ms);
            }
            Expression::Rate {
                start_ms,
                interval_ms,
            } => after_ms
                .checked_sub(*start_ms)
                .map_or(*start_ms, |elapsed| {
                    after_ms + interval_ms - elapsed % interval_ms
                }),
            Expression::Cron { cron, is_hourly } => {
                let after_ms = after_ms.max(self.start_ms.saturating_sub(1));
                let regular = occurrences(cron, zone, to_local_ms(zone, after_ms))
                    .find(|at_ms| *at_ms > after_ms);
                let repeated = || {
                    let offset_ms = zone.offset_ms((after_ms + HOUR_MS).cast_signed());
                    let local_ms = cron.next(0, after_ms.checked_add_signed(offset_ms)?)?;
                    resolve(zone, local_ms)
                        .latest()
                        .map(nonzero_ms)
                        .filter(|at_ms| *at_ms > after_ms)
                };
                regular
                    .into_iter()
                    .chain(is_hourly.then(repeated).flatten())
                    .min()?
            }
        };
        (next_ms <= self.end_ms).then_some(next_ms)
    }

    /// Marks an instant for [`Self::resume`]. `None` unless this is a cron expression whose rules can change.
    pub(crate) fn cursor(&self, at_ms: u64, has_fired: bool) -> Option<Cursor> {
        self.cursor_in(&self.zone, at_ms, has_fired)
    }

    fn cursor_in(&self, zone: &Zone, at_ms: u64, has_fired: bool) -> Option<Cursor> {
        let is_cron = matches!(self.expression, Expression::Cron { .. });
        (is_cron && zone.checksum().is_some()).then(|| Cursor {
            at_ms,
            offset_secs: zone.offset_ms(at_ms.cast_signed()) / 1_000,
            has_fired,
        })
    }

    /// The first time after a cursor, which may have been made with other rules. Each local time fires once, so the result
    /// can precede the cursor's instant.
    pub(crate) fn resume(&self, cursor: Cursor) -> Option<u64> {
        let old_local_ms = cursor
            .at_ms
            .saturating_add_signed(cursor.offset_secs * 1_000);
        let new_local_ms = to_local_ms(&self.zone, cursor.at_ms);
        let cron = match &self.expression {
            Expression::Cron { cron, .. }
                if old_local_ms != new_local_ms
                    && !self.is_periodic(old_local_ms, new_local_ms) =>
            {
                cron
            }
            _ => return self.next(cursor.at_ms),
        };
        // A new schedule must fire at each time that was still in the future under either set of rules.
        let local_ms = if cursor.has_fired {
            old_local_ms
        } else {
            old_local_ms.min(new_local_ms)
        };
        let before_start_ms = to_local_ms(&self.zone, self.start_ms.saturating_sub(1));
        occurrences(cron, &self.zone, local_ms.max(before_start_ms))
            .find(|at_ms| *at_ms >= self.start_ms)
            .filter(|at_ms| *at_ms <= self.end_ms)
    }

    /// Whether an hourly expression's intervals are unaffected if the clocks change from one local time to another.
    fn is_periodic(&self, from_ms: u64, to_ms: u64) -> bool {
        let Expression::Cron {
            cron,
            is_hourly: true,
        } = &self.expression
        else {
            return false;
        };
        let wait_ms = |local_ms| cron.next(0, local_ms).map(|next_ms| next_ms - local_ms);
        from_ms.abs_diff(to_ms).is_multiple_of(HOUR_MS) || wait_ms(from_ms) == wait_ms(to_ms)
    }

    /// The zone in release 2025b of the rules, which Levada 0.3.0 uses.
    fn legacy_zone(&self) -> Option<Zone> {
        self.zone.checksum()?;
        Database::legacy().get(self.zone.name())
    }

    /// The time of the same occurrence in release 2025b, which identifies it under any rules.
    pub(crate) fn legacy_time(&self, at_ms: u64) -> u64 {
        let Some(legacy) = self.legacy_zone() else {
            return at_ms;
        };
        let local_ms = to_local_ms(&self.zone, at_ms);
        if self.is_one_time() {
            return self.next_in(&legacy, 0).unwrap_or(at_ms);
        }
        if self.is_periodic(to_local_ms(&legacy, at_ms), local_ms) {
            return at_ms;
        }
        match resolve(&legacy, local_ms) {
            LocalTime::Unique(at_ms) | LocalTime::Overlap(at_ms, _) => nonzero_ms(at_ms),
            // Subtract 1 ms, because the instant of the clock change can belong to another occurrence.
            LocalTime::Gap(at_ms) => nonzero_ms(at_ms - 1),
        }
    }

    /// The cursor of an occurrence that Levada 0.3.0 has started.
    pub(crate) fn legacy_cursor_at(&self, started_ms: u64) -> Option<Cursor> {
        self.cursor_in(
            &self.legacy_zone().unwrap_or_else(|| self.zone.clone()),
            started_ms,
            true,
        )
    }

    /// A cursor from which Levada 0.3.0 computes `pending_ms`. An early cursor is preferred, so that occurrences that
    /// exist only under the current time zone rules are not skipped.
    pub(crate) fn legacy_cursor_before(&self, pending_ms: u64, now_ms: u64) -> Option<Cursor> {
        let (legacy, latest_ms) = (
            self.legacy_zone().unwrap_or_else(|| self.zone.clone()),
            pending_ms.saturating_sub(1),
        );
        let is_equivalent = |at_ms: &u64| {
            let is_repeated = resolve(&legacy, to_local_ms(&legacy, *at_ms))
                .earliest()
                .map(nonzero_ms)
                != Some(*at_ms);
            !is_repeated && self.next_in(&legacy, *at_ms) == Some(pending_ms)
        };
        let recent_ms = now_ms.min(latest_ms);
        let at_ms = [recent_ms.saturating_sub(2 * HOUR_MS), recent_ms]
            .into_iter()
            .find(is_equivalent);
        self.cursor_in(&legacy, at_ms.unwrap_or(latest_ms), true)
    }
}

/// The first instants of the expression's local times after `local_ms`.
fn occurrences(cron: &Cron, zone: &Zone, local_ms: u64) -> impl Iterator<Item = u64> {
    std::iter::successors(cron.next(0, local_ms), |local_ms| cron.next(0, *local_ms))
        .take(CANDIDATE_TIMES_MAX)
        .filter_map(|local_ms| resolve(zone, local_ms).earliest().map(nonzero_ms))
}

fn to_local_ms(zone: &Zone, at_ms: u64) -> u64 {
    at_ms.saturating_add_signed(zone.offset_ms(at_ms.cast_signed()))
}

fn resolve(zone: &Zone, local_ms: u64) -> LocalTime {
    zone.resolve(local_ms.cast_signed())
}

/// Clamps a time to at least 1 ms, because 0 marks a completed schedule.
fn nonzero_ms(at_ms: i64) -> u64 {
    at_ms.max(1).cast_unsigned()
}

fn invalid_expression(text: &str) -> String {
    format!("Invalid Schedule Expression {text}.")
}

/// The function and its arguments.
fn split(text: &str) -> Option<(&str, &str)> {
    let (function, arguments) = text.strip_suffix(')')?.split_once('(')?;
    Some((function.trim_end(), arguments))
}

fn parse(text: &str, start_ms: u64) -> Option<Expression> {
    let (function, arguments) = split(text)?;
    let fields: Vec<_> = arguments.split_whitespace().collect();
    Some(match (function, fields.as_slice()) {
        ("at", [time]) => {
            let seconds = match time.len() {
                16 => ":00",
                19 => "",
                _ => return None,
            };
            let local_ms =
                rfc3339_ms(&format!("{time}{seconds}Z")).filter(|_| time.contains('T'))?;
            Expression::At {
                local_ms: local_ms.try_into().ok()?,
            }
        }
        ("rate", [count, unit]) => {
            let unit_ms = match unit.to_ascii_lowercase().as_str() {
                "minute" | "minutes" => MINUTE_MS,
                "hour" | "hours" => HOUR_MS,
                "day" | "days" => 24 * HOUR_MS,
                _ => return None,
            };
            Expression::Rate {
                start_ms,
                interval_ms: u64::from(count.parse::<u32>().ok().filter(|count| *count > 0)?)
                    * unit_ms,
            }
        }
        ("cron", [_, hour, ..]) => Expression::Cron {
            cron: Cron::parse_checked(text)?,
            is_hourly: hour.trim_end_matches(',') == "*",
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
        let after_ms = rfc3339_ms(&format!("2027-{after}:00Z")).unwrap() as u64;
        let mut schedule = Schedule {
            start_ms: after_ms,
            ..Schedule::default()
        };
        schedule.settings.schedule_expression = expression.to_owned();
        schedule.settings.schedule_expression_timezone = Some("America/New_York".to_owned());
        let timetable = Timetable::new(&schedule, &Database::embedded()).unwrap();
        let all = std::iter::successors(timetable.next(after_ms), |ms| timetable.next(*ms));
        Vec::from_iter(all.take(3).map(|ms| clock::iso(ms)[5..16].to_owned())).join(" ")
    }

    #[test]
    fn daylight_saving_skips_missing_times_and_fires_repeated_ones_once() {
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
