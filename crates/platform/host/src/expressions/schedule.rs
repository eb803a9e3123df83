//! `rate(...)` and `cron(...)` expressions. All times are UTC.

use std::ops::RangeInclusive;

use croner::Cron;
use croner::parser::CronParser;
use levada_types::calendar::{EPOCH, utc};

const MINUTE_MS: u64 = 60_000;
/// The largest offset from the last day that falls within every month.
const LAST_DAY_OFFSET_MAX: u64 = 27;
/// The years in which AWS fires. They also limit the search for a date that never occurs.
const ALL_YEARS: &str = "1970-2199";
/// The end of those years. AWS accepts later ones.
const END_MS: u64 = 7_258_118_400_000;
const MONTHS: [&str; 12] = [
    "JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC",
];

/// A parsed `ScheduleExpression`.
#[derive(Debug)]
pub struct Schedule(Kind);

#[derive(Debug)]
enum Kind {
    Rate {
        interval_ms: u64,
    },
    /// `early_ms` is the offset of a day such as `L-2`.
    Cron {
        cron: Box<Cron>,
        early_ms: u64,
    },
}

/// AWS accepts a comma after each field.
fn cron_fields(text: &str) -> Vec<&str> {
    text.split_whitespace()
        .map(|field| field.strip_suffix(',').unwrap_or(field))
        .collect()
}

/// The fields between an expression's parentheses.
fn arguments(text: &str) -> Vec<&str> {
    let (_, rest) = text.split_once('(').unwrap_or_default();
    cron_fields(rest.trim_end_matches(')'))
}

/// Whether all years that an expression names are in a range.
fn has_years_in(text: &str, range: RangeInclusive<u32>) -> bool {
    let items = arguments(text)
        .into_iter()
        .skip(5)
        .flat_map(|years| years.split(','));
    items
        .flat_map(|item| item.split('/').take(1))
        .flat_map(|years| years.split('-'))
        .all(|year| year == "*" || year.parse().is_ok_and(|year| range.contains(&year)))
}

impl Schedule {
    /// Whether a new rule may use the expression. [`Self::parse`] also accepts some that only stored rules can have.
    pub fn is_valid(text: &str) -> bool {
        let Some((function, arguments)) =
            text.strip_suffix(')').and_then(|text| text.split_once('('))
        else {
            return false;
        };
        let fields = if function == "cron" {
            arguments.trim()
        } else {
            arguments
        };
        let has_single_spaces = fields.split(' ').eq(fields.split_whitespace());
        has_single_spaces && Self::parse_checked(text).is_some()
    }

    /// Like [`Self::parse`], but rejects the years and weekdays that AWS rejects.
    pub fn parse_checked(text: &str) -> Option<Self> {
        let has_invalid_weekday = arguments(text)
            .get(4)
            .is_some_and(|weekday| weekday.contains('#') && weekday.contains(','));
        Self::parse(text).filter(|_| !has_invalid_weekday && has_years_in(text, 1000..=9999))
    }

    /// Returns `None` if the expression is invalid.
    pub fn parse(text: &str) -> Option<Self> {
        let (function, arguments) = text.strip_suffix(')')?.split_once('(')?;
        let fields: Vec<_> = arguments.split_whitespace().collect();
        match (function, fields.as_slice()) {
            ("rate", &[count, unit]) => rate(count.parse().ok()?, unit).map(Self),
            ("cron", _) => cron(&cron_fields(arguments)).map(Self),
            _ => None,
        }
    }

    /// The first occurrence after both times. A rate counts from `start_ms`.
    pub fn next(&self, start_ms: u64, after_ms: u64) -> Option<u64> {
        let after_ms = after_ms.max(start_ms);
        match &self.0 {
            Kind::Rate { interval_ms } => {
                after_ms.checked_add(interval_ms - (after_ms - start_ms) % interval_ms)
            }
            Kind::Cron { cron, early_ms } => {
                let minute = utc((after_ms - after_ms % MINUTE_MS)
                    .checked_add(*early_ms)?
                    .try_into()
                    .ok()?);
                let next = cron.find_next_occurrence(&minute, false).ok()?;
                u64::try_from(next.duration_since(EPOCH).as_millis())
                    .ok()?
                    .checked_sub(*early_ms)
                    .filter(|next_ms| *next_ms < END_MS)
            }
        }
    }
}

fn rate(count: u32, unit: &str) -> Option<Kind> {
    let minutes = match (count, unit) {
        (1, "minute") | (2.., "minutes") => 1,
        (1, "hour") | (2.., "hours") => 60,
        (1, "day") | (2.., "days") => 24 * 60,
        _ => return None,
    };
    Some(Kind::Rate {
        interval_ms: u64::from(count) * minutes * MINUTE_MS,
    })
}

fn cron(fields: &[&str]) -> Option<Kind> {
    let fields = <[&str; 6]>::try_from(fields).ok()?.map(remove_zero_steps);
    let [minute, hour, day, month, weekday, year] = fields.each_ref().map(String::as_str);
    if (day == "?") == (weekday == "?") {
        return None;
    }
    let minute = expand_wrapping_ranges(minute, 0, 59, &[]);
    let hour = expand_wrapping_ranges(hour, 0, 23, &[]);
    let (day, days_early) = match day.strip_prefix("L-") {
        Some(days) => (
            "L",
            days.parse()
                .ok()
                .filter(|days| *days <= LAST_DAY_OFFSET_MAX)?,
        ),
        None => (day, 0),
    };
    let day = expand_wrapping_ranges(day, 1, 31, &[]);
    let month = expand_wrapping_ranges(month, 1, 12, &MONTHS);
    let weekday = if weekday == "L" { "SAT" } else { weekday };
    let year = if year == "*" { ALL_YEARS } else { year };
    // AWS numbers Sunday as 1, and allows steps such as `0/5`.
    let parser = CronParser::builder()
        .alternative_weekdays(true)
        .sloppy_ranges(true)
        .build();
    let cron = parser.parse(&format!("0 {minute} {hour} {day} {month} {weekday} {year}"));
    Some(Kind::Cron {
        cron: Box::new(cron.ok()?),
        early_ms: days_early * 24 * 60 * MINUTE_MS,
    })
}

/// Rewrites `5/0` as `5`. AWS accepts it, but the cron parser does not.
fn remove_zero_steps(field: &str) -> String {
    let items = field.split(',').map(|item| {
        item.strip_suffix("/0")
            .filter(|start| start.parse::<u32>().is_ok())
            .unwrap_or(item)
    });
    items.collect::<Vec<_>>().join(",")
}

/// Rewrites ranges such as the hours `22-2` as lists. AWS accepts them, but the cron parser does not.
fn expand_wrapping_ranges(field: &str, min: usize, max: usize, names: &[&str]) -> String {
    let number = |text: &str| {
        let index = names
            .iter()
            .position(|name| name.eq_ignore_ascii_case(text));
        index.map(|index| min + index).or_else(|| text.parse().ok())
    };
    let expand = |item: &str| {
        let (range, step) = item.split_once('/').unwrap_or((item, "1"));
        let (first, last) = range.split_once('-')?;
        let (first, last, step): (usize, usize, usize) =
            (number(first)?, number(last)?, step.parse().ok()?);
        ((min..first).contains(&last) && first <= max && step > 0).then(|| {
            let values = (first..=max).chain(min..=last).step_by(step);
            values
                .map(|value| value.to_string())
                .collect::<Vec<_>>()
                .join(",")
        })
    };
    let items = field
        .split(',')
        .map(|item| expand(item).unwrap_or_else(|| item.to_owned()));
    items.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use crate::clock;
    use proptest::prelude::*;

    use super::*;

    /// Wednesday, 2025-01-01T00:00:30Z.
    const START_MS: u64 = 1_735_689_630_000;

    #[test]
    fn finds_the_first_occurrence() {
        for (text, expected) in [
            ("cron(0, 8, ?, *, MON-FRI, *)", Some("2025-01-01T08:00:00Z")),
            ("rate(2 hours)", Some("2025-01-01T02:00:30Z")),
            ("cron(0/15 * * * ? *)", Some("2025-01-01T00:15:00Z")),
            ("cron(0 22-4/3 * * ? *)", Some("2025-01-01T01:00:00Z")),
            ("cron(0 0 1 nov-FEB ? *)", Some("2025-02-01T00:00:00Z")),
            ("cron(0 0 28-3 * ? *)", Some("2025-01-02T00:00:00Z")),
            ("cron(0 8 ? * 1 *)", Some("2025-01-05T08:00:00Z")),
            ("cron(0 2 ? * SAT#3 *)", Some("2025-01-18T02:00:00Z")),
            ("cron(15 10 ? * 6L *)", Some("2025-01-31T10:15:00Z")),
            ("cron(0 0 L FEB ? 2028)", Some("2028-02-29T00:00:00Z")),
            ("cron(0 9 L-2 FEB ? *)", Some("2025-02-26T09:00:00Z")),
            ("cron(5/0 * * * ? *)", Some("2025-01-01T00:05:00Z")),
            ("cron(0 8 LW MAY ? *)", Some("2025-05-30T08:00:00Z")),
            ("cron(0 8 1W FEB ? *)", Some("2025-02-03T08:00:00Z")),
            ("cron(0 12 ? * mon *)", Some("2025-01-06T12:00:00Z")),
            ("cron(0 0 31 12 ? 2199)", Some("2199-12-31T00:00:00Z")),
            ("cron(0 0 * * ? 1969,2200)", None),
            ("cron(0 0 30 2 ? *)", None),
            ("cron(0 0 * * ? 2022)", None),
        ] {
            let next = Schedule::parse(text).expect(text).next(START_MS, 0);
            assert_eq!(next.map(clock::iso).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn new_rules_are_validated_more_strictly_than_stored_ones() {
        for text in [
            "cron(0 0 * * ? 26)",
            "cron(0  12 * * ? *)",
            "cron(0\t12 * * ? *)",
            "rate( 5 hours )",
            "rate(5 hours )",
            "rate(5  hours)",
            "cron(0 0 ? * 3#1,6#3 *)",
        ] {
            assert!(
                Schedule::parse(text).is_some() && !Schedule::is_valid(text),
                "{text}"
            );
        }
        assert!(Schedule::is_valid(
            "cron(0 0 ? * 3#1 1969,2026-2030/2,2200)"
        ));
    }

    proptest! {
        #[test]
        fn occurrences_do_not_depend_on_when_they_are_computed(
            text in r"rate\([2-9] minutes\)|cron\([0-9]/[1-9] \* \* \* \? \*\)",
            elapsed_ms in 0..100_000_000_u64,
        ) {
            let schedule = Schedule::parse(&text).unwrap();
            let next_ms = schedule.next(START_MS, START_MS + elapsed_ms).unwrap();
            prop_assert!(next_ms > START_MS + elapsed_ms);
            prop_assert_eq!(schedule.next(START_MS, next_ms - 1), Some(next_ms));
            prop_assert!(schedule.next(START_MS, next_ms) > Some(next_ms));
        }
    }
}
