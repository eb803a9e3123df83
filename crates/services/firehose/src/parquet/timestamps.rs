//! Parses timestamps: the forms of the OpenX deserializer, and the Joda-Time patterns of Hive's `TimestampFormats`.

use chrono::format::{Parsed, StrftimeItems, parse_and_remainder};
use chrono::{DateTime, Datelike as _, FixedOffset, NaiveDate, NaiveDateTime, TimeZone as _};
use levada_host::time_zones::{Database, Zone};

use super::numbers::parse_scaled;

/// Epoch times at or above this value are read as milliseconds. As seconds, they would be in the year 5138 or later.
const EPOCH_SECS_MAX: u128 = 100_000_000_000;
/// Minimum length of a digit string that is read as an epoch time. A shorter one is more likely a date, such as
/// 20261224.
const EPOCH_STRING_LEN_MIN: usize = 9;
const NUMERIC_LETTERS: &str = "yYxweMdDHkhKmsS";
const TEXT_LETTERS: &str = "EaZz";

type Time = DateTime<FixedOffset>;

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

/// Parses a value by the first format that matches, or else as a standard form.
pub(super) fn parse(
    text: &str,
    is_number: bool,
    formats: &[Format],
    zones: &Database,
) -> Option<Time> {
    let standard = || {
        if !has_full_year(text) {
            return None;
        }
        let local =
            || NaiveDateTime::parse_from_str(&text.replace('T', " "), "%Y-%m-%d %H:%M:%S%.f");
        let time = DateTime::parse_from_rfc3339(text);
        time.or_else(|_| local().map(|time| time.and_utc().fixed_offset()))
            .ok()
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
    time.or_else(standard)
        .or_else(guessed_epoch)
        .filter(|time| (0..=9_999).contains(&time.year()))
}

/// Parses a date, or the date of a timestamp in its own zone.
pub(super) fn parse_date(text: &str, formats: &[Format], zones: &Database) -> Option<NaiveDate> {
    if let Some(time) = formats.iter().find_map(|format| format.parse(text, zones)) {
        return Some(time.date_naive());
    }
    let (date, rest) = NaiveDate::parse_and_remainder(text, "%Y-%m-%d").ok()?;
    let is_time = matches!(
        rest.as_bytes(),
        [] | [b'Z'] | [b'T' | b't' | b' ' | b'+' | b'-', b'0'..=b'9', ..]
    );
    (has_full_year(text) && is_time).then_some(date)
}

/// Whether a date starts with a four-digit year. Without this check, chrono would read `24-12-26` as the year 24.
fn has_full_year(text: &str) -> bool {
    text.find('-') == Some(4)
}

/// Parses an epoch time whose unit is 10^`scale` microseconds.
fn parse_epoch_time(text: &str, scale: u32) -> Option<Time> {
    let micros = i64::try_from(parse_scaled(text, scale)?.0).ok()?;
    Some(DateTime::from_timestamp_micros(micros)?.fixed_offset())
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
        let (mut fields, mut zone) = (Parsed::new(), None);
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
        let offset_secs = match (fields.offset(), zone) {
            (None, Some(zone)) => {
                let at_ms = zone
                    .resolve(local.and_utc().timestamp_millis())
                    .earliest()?;
                (zone.offset_ms(at_ms) / 1_000) as i32
            }
            (secs, _) => secs.unwrap_or(0),
        };
        FixedOffset::east_opt(offset_secs)?
            .from_local_datetime(&local)
            .single()
    }
}

fn set_number(fields: &mut Parsed, letter: char, count: usize, digits: &str) -> Option<()> {
    let number: i64 = digits.parse().ok()?;
    let is_short_year = count == 2 && digits.len() == 2;
    let set = match letter {
        'y' | 'Y' if is_short_year => fields.set_year_mod_100(number),
        'y' | 'Y' if number <= 9_999 => fields.set_year(number),
        'x' if is_short_year => fields.set_isoyear_mod_100(number),
        'x' if number <= 9_999 => fields.set_isoyear(number),
        'w' => fields.set_isoweek(number),
        'e' => fields.set_weekday(u8::try_from(number - 1).ok()?.try_into().ok()?),
        'M' => fields.set_month(number),
        'd' => fields.set_day(number),
        'D' => fields.set_ordinal(number),
        'H' => fields.set_hour(number),
        'k' if (1..=24).contains(&number) => fields.set_hour(number % 24),
        'h' => fields.set_hour12(number),
        'K' if number < 12 => fields.set_hour12((number + 11) % 12 + 1),
        'm' => fields.set_minute(number),
        's' => fields.set_second(number),
        'S' => fields.set_nanosecond(format!("{digits:0<9}").parse().ok()?),
        _ => return None,
    };
    set.ok()
}

/// Parses a name or a zone, and returns the rest of `text`.
fn set_text<'t>(
    fields: &mut Parsed,
    zone: &mut Option<Zone>,
    zones: &Database,
    letter: char,
    text: &'t str,
) -> Option<&'t str> {
    let specifier = match letter {
        'M' => "%B",
        'E' => "%A",
        'a' => "%p",
        'Z' | 'z' if text.starts_with(['+', '-', 'Z']) => "%#z",
        'Z' | 'z' => {
            let end = text.find(|c: char| !c.is_ascii_alphanumeric() && !"/_+-".contains(c));
            let (name, rest) = text.split_at(end.unwrap_or(text.len()));
            let hours = match name {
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
            return fields.set_offset(hours * 3_600).ok().map(|()| rest);
        }
        _ => return None,
    };
    parse_and_remainder(fields, text, StrftimeItems::new(specifier)).ok()
}

/// Fills in defaults for the fields that the pattern lacks. Fields that were parsed are preserved, because chrono's
/// setters do not overwrite a value.
fn fill_missing_fields(fields: &mut Parsed) -> Option<NaiveDateTime> {
    if fields.isoweek().is_none() {
        if fields.year_mod_100().is_none() {
            let _ = fields.set_year(1970);
        }
        if fields.ordinal().is_none() {
            let _ = (fields.set_month(1), fields.set_day(1));
        }
    }
    let _ = (
        fields.set_ampm(false),
        fields.set_hour12(12),
        fields.set_minute(0),
        fields.set_second(0),
    );
    Some(
        fields
            .to_naive_date()
            .ok()?
            .and_time(fields.to_naive_time().ok()?),
    )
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
                parse(text, true, &[], &Database::embedded()).map(|time| time.timestamp_micros()),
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
            ("yyyyMMdd", "20260230", None),
            ("yyyy", "2026 x", None),
        ] {
            let time = parse(
                text,
                true,
                &[Format::from_pattern(pattern)],
                &Database::embedded(),
            )
            .map(|time| time.to_rfc3339());
            assert_eq!(time.as_deref(), expected, "{pattern}");
        }
        assert!(Format::from_pattern("yyyy-MM-ddTHH").validate().is_err());
    }
}
