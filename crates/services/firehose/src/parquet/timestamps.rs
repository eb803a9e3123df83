//! Parses timestamps: the forms of the OpenX deserializer, and the Joda-Time patterns of Hive's `TimestampFormats`.

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Weekday};
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::Offset;
use levada_host::time_zones::{Database, Zone};
use levada_types::calendar::{EPOCH, epoch_micros, rfc3339_micros};

use super::numbers::parse_scaled;

/// Epoch times at or above this value are read as milliseconds. As seconds, they would be in the year 5138 or later.
const EPOCH_SECS_MAX: u128 = 100_000_000_000;
/// Minimum length of a digit string that is read as an epoch time. A shorter one is more likely a date, such as
/// 20261224.
const EPOCH_STRING_LEN_MIN: usize = 9;
const NUMERIC_LETTERS: &str = "yYxweMdDHkhKmsS";
const TEXT_LETTERS: &str = "EaZz";

/// A local time and its offset.
type Time = (DateTime, Offset);

/// An entry of `TimestampFormats`.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Format {
    Millis,
    Pattern(Vec<Token>),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Token {
    Literal(char),
    /// A pattern letter and its repeat count.
    Number(char, usize),
    Text(char),
}

/// Parses a value by the first format that matches, or else as a standard form, into microseconds since 1970.
pub(super) fn parse(
    text: &str,
    is_number: bool,
    formats: &[Format],
    zones: &Database,
) -> Option<i64> {
    let local = || {
        let time = DateTime::strptime("%Y-%m-%d %H:%M:%S%.f", text.replace('T', " ")).ok()?;
        has_full_year(text).then_some((time, Offset::UTC))
    };
    let guessed_epoch = || {
        let may_guess = formats.is_empty() && (is_number || text.len() >= EPOCH_STRING_LEN_MIN);
        let (whole, _) = parse_scaled(text, 0).filter(|_| may_guess)?;
        parse_epoch_time(
            text,
            if whole.unsigned_abs() < EPOCH_SECS_MAX {
                6
            } else {
                3
            },
        )
    };
    let time = formats.iter().find_map(|format| format.parse(text, zones));
    let micros = |(local, offset): Time| epoch_micros(local, offset);
    time.map(micros)
        .or_else(|| rfc3339_micros(text))
        .or_else(|| local().or_else(guessed_epoch).map(micros))
}

/// Parses a date, or the date of a timestamp in its own zone.
pub(super) fn parse_date(text: &str, formats: &[Format], zones: &Database) -> Option<Date> {
    if let Some((local, _)) = formats.iter().find_map(|format| format.parse(text, zones)) {
        return Some(local.date());
    }
    let (fields, length) = BrokenDownTime::parse_prefix("%Y-%m-%d", text).ok()?;
    let is_time = matches!(
        text.as_bytes()[length..],
        [] | [b'Z'] | [b'T' | b't' | b' ' | b'+' | b'-', b'0'..=b'9', ..]
    );
    fields
        .to_date()
        .ok()
        .filter(|_| has_full_year(text) && is_time)
}

/// Whether a date starts with a four-digit year. Without this check, jiff would read `24-12-26` as the year 24.
fn has_full_year(text: &str) -> bool {
    text.find('-') == Some(4)
}

/// Parses an epoch time whose unit is 10^`scale` microseconds.
fn parse_epoch_time(text: &str, scale: u32) -> Option<Time> {
    let micros = i64::try_from(parse_scaled(text, scale)?.0).ok()?;
    let time = EPOCH
        .checked_add(SignedDuration::from_micros(micros))
        .ok()?;
    (time.year() >= 0).then_some((time, Offset::UTC))
}

impl Format {
    pub(super) fn from_pattern(pattern: &str) -> Self {
        if pattern.eq_ignore_ascii_case("millis") {
            return Self::Millis;
        }
        let (mut tokens, mut is_quoted) = (Vec::new(), false);
        let mut chars = pattern.chars().peekable();
        while let Some(next) = chars.next() {
            if next == '\'' && chars.next_if_eq(&'\'').is_none() {
                is_quoted = !is_quoted;
            } else if is_quoted || !next.is_ascii_alphabetic() {
                tokens.push(Token::Literal(next));
            } else {
                let count = 1 + std::iter::from_fn(|| chars.next_if_eq(&next)).count();
                let is_numeric = NUMERIC_LETTERS.contains(next) && (next != 'M' || count < 3);
                tokens.push(if is_numeric {
                    Token::Number(next, count)
                } else {
                    Token::Text(next)
                });
            }
        }
        Self::Pattern(tokens)
    }

    /// Fails for a pattern that can never match.
    pub(super) fn validate(&self) -> Result<(), String> {
        let Self::Pattern(tokens) = self else {
            return Ok(());
        };
        tokens.iter().try_for_each(|token| match token {
            Token::Text(letter) if *letter != 'M' && !TEXT_LETTERS.contains(*letter) => Err(format!(
                "TimestampFormats has the unsupported pattern letter {letter}: use one of {NUMERIC_LETTERS}{TEXT_LETTERS}, and put literal text in single quotes."
            )),
            _ => Ok(()),
        })
    }

    fn parse(&self, mut text: &str, zones: &Database) -> Option<Time> {
        let Self::Pattern(tokens) = self else {
            return parse_epoch_time(text, 3);
        };
        let (mut fields, mut zone) = (BrokenDownTime::default(), None);
        for (at, token) in tokens.iter().enumerate() {
            text = match *token {
                Token::Literal(literal) => {
                    text.strip_prefix(|c: char| c.eq_ignore_ascii_case(&literal))?
                }
                Token::Number(letter, count) => {
                    let is_adjacent = matches!(tokens.get(at + 1), Some(Token::Number(..)));
                    let width = if is_adjacent { count.clamp(2, 9) } else { 9 };
                    let length = text
                        .bytes()
                        .take(width)
                        .take_while(u8::is_ascii_digit)
                        .count();
                    set_number(&mut fields, letter, count, &text[..length])?;
                    &text[length..]
                }
                Token::Text(letter) => set_text(&mut fields, &mut zone, zones, letter, text)?,
            };
        }
        let local = fill_missing_fields(&mut fields).filter(|_| text.is_empty())?;
        let offset = match (fields.offset(), zone) {
            (None, Some(zone)) => {
                let local_ms = epoch_micros(local, Offset::UTC).div_euclid(1_000);
                let at_ms = zone.resolve(local_ms).earliest()?;
                Offset::from_seconds((zone.offset_ms(at_ms) / 1_000) as i32).ok()?
            }
            (offset, _) => offset.unwrap_or(Offset::UTC),
        };
        Some((local, offset))
    }
}

fn set_number(fields: &mut BrokenDownTime, letter: char, count: usize, digits: &str) -> Option<()> {
    let (wide, narrow) = (digits.parse::<i16>().ok(), digits.parse::<i8>().ok());
    let year = match wide {
        // Two digits are a year from 1970 to 2069.
        Some(year) if count == 2 && digits.len() == 2 => Some(1970 + (year + 30) % 100),
        year => year,
    };
    let set = match (letter, narrow) {
        ('y' | 'Y', _) => fields.set_year(Some(year?)),
        ('x', _) => fields.set_iso_week_year(Some(year?)),
        ('D', _) => fields.set_day_of_year(Some(wide?)),
        ('S', _) if !digits.is_empty() => {
            fields.set_subsec_nanosecond(format!("{digits:0<9}").parse().ok())
        }
        ('w', Some(_)) => fields.set_iso_week(narrow),
        ('e', Some(day)) => {
            Weekday::from_monday_one_offset(day).map(|day| fields.set_weekday(Some(day)))
        }
        ('M', Some(_)) => fields.set_month(narrow),
        ('d', Some(_)) => fields.set_day(narrow),
        ('H', Some(_)) | ('K', Some(..12)) => fields.set_hour(narrow),
        ('k', Some(hour @ 1..=24)) => fields.set_hour(Some(hour % 24)),
        ('h', Some(hour @ 1..=12)) => fields.set_hour(Some(hour % 12)),
        ('m', Some(_)) => fields.set_minute(narrow),
        ('s', Some(second @ ..=60)) => fields.set_second(Some(second.min(59))),
        _ => return None,
    };
    set.ok()
}

/// Parses a name or a zone, and returns the rest of `text`.
fn set_text<'t>(
    fields: &mut BrokenDownTime,
    zone: &mut Option<Zone>,
    zones: &Database,
    letter: char,
    text: &'t str,
) -> Option<&'t str> {
    let specifiers: &[&str] = match letter {
        'M' => &["%B", "%b"],
        'E' => &["%A", "%a"],
        'a' => &["%p"],
        'Z' | 'z' if text.starts_with(['+', '-']) => &["%z", "%:::z"],
        'Z' | 'z' => {
            let end = text.find(|c: char| !c.is_ascii_alphanumeric() && !"/_+-".contains(c));
            let (name, rest) = text.split_at(if text.starts_with('Z') {
                1
            } else {
                end.unwrap_or(text.len())
            });
            let hours = match name {
                "Z" => 0,
                "EDT" => -4,
                "EST" | "CDT" => -5,
                "CST" | "MDT" => -6,
                "MST" | "PDT" => -7,
                "PST" => -8,
                _ => {
                    *zone = Some(zones.get(name)?);
                    return Some(rest);
                }
            };
            fields.set_offset(Some(Offset::constant(hours)));
            return Some(rest);
        }
        _ => return None,
    };
    let parse = |specifier: &&str| BrokenDownTime::parse_prefix(specifier, text).ok();
    let (parsed, length) = specifiers.iter().find_map(parse)?;
    match letter {
        'M' => fields.set_month(parsed.month()).ok()?,
        'E' => fields.set_weekday(parsed.weekday()),
        'a' => fields.set_meridiem(parsed.meridiem()),
        _ => fields.set_offset(parsed.offset()),
    }
    text.get(length..)
}

/// Fills in defaults for the fields that the pattern lacks.
fn fill_missing_fields(fields: &mut BrokenDownTime) -> Option<DateTime> {
    if fields.iso_week().is_none() && fields.iso_week_year().is_none() {
        fields.set_year(fields.year().or(Some(1970))).ok()?;
        if fields.day_of_year().is_none() {
            fields.set_month(fields.month().or(Some(1))).ok()?;
            fields.set_day(fields.day().or(Some(1))).ok()?;
        }
    }
    fields.set_hour(fields.hour().or(Some(0))).ok()?;
    fields.set_minute(fields.minute().or(Some(0))).ok()?;
    fields.set_second(fields.second().or(Some(0))).ok()?;
    fields.to_datetime().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standard_timestamp_formats_preserve_microseconds() {
        for (text, expected) in [
            ("1970-1-1 00:00:01.5", Some(1_500_000)),
            ("1970-01-01T01:00:01.39256+01:00", Some(1_392_560)),
            ("2", Some(2_000_000)),
            ("-0.5", Some(-500_000)),
            ("1700000000123", Some(1_700_000_000_123_000)),
            ("1700000000123456", None),
            ("yesterday", None),
        ] {
            assert_eq!(
                parse(text, true, &[], &Database::embedded()),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn joda_patterns_convert_valid_times_and_reject_invalid_ones() {
        for (pattern, text, expected) in [
            (
                "yyyyMMddHHmmssSSS",
                "20261224010203045",
                Some("2026-12-24T01:02:03.045+00:00"),
            ),
            (
                "dd/MMM/yyyy:HH:mm:ss Z",
                "24/Dec/2026:13:02:03 -0130",
                Some("2026-12-24T13:02:03-01:30"),
            ),
            (
                "EEE, d MMMM yy h 'o''clock' a z",
                "Thu, 24 December 26 1 o'clock PM PST",
                Some("2026-12-24T13:00:00-08:00"),
            ),
            (
                "yyyy-DDD ZZZ",
                "2026-182 Europe/Berlin",
                Some("2026-07-01T00:00:00+02:00"),
            ),
            (
                "yyyy-DDD ZZZ",
                "2027-001 America/Winnipeg",
                Some("2027-01-01T00:00:00-05:00"),
            ),
            ("yyyy-DDD HH ZZZ", "2027-087 02 Europe/Berlin", None),
            ("xxxx-ww-e", "2026-53-5", Some("2027-01-01T00:00:00Z")),
            ("xxxx-MM-dd", "2026-12-24", None),
            (
                "yy a hh Z",
                "69 AM 12 +01",
                Some("2069-01-01T00:00:00+01:00"),
            ),
            (
                "yyyy-MM-dd HHZ",
                "9999-12-31 23Z",
                Some("9999-12-31T23:00:00Z"),
            ),
            ("yyyyMMdd", "20260230", None),
            ("yyyy", "2026 x", None),
        ] {
            let time = parse(
                text,
                true,
                &[Format::from_pattern(pattern)],
                &Database::embedded(),
            );
            assert_eq!(
                time,
                expected.map(|text| rfc3339_micros(text).unwrap()),
                "{pattern}"
            );
        }
        assert!(Format::from_pattern("yyyy-MM-ddTHH").validate().is_err());
    }
}
