//! Formats times by the patterns of Java 8's `DateTimeFormatter`, in the US locale.
//!
//! It also accepts repeat counts and reserved characters that Java rejects, because stored prefixes may contain them.

use chrono::{DateTime, Datelike as _, Days, FixedOffset, Timelike as _};
use levada_host::time_zones::Zone;

const PATTERN_SYMBOLS: &str = "GuyDMLdQqYwWEecFahKkHmsSAnNVzOXxZ";
/// Maximum repeat count of a pattern letter. A limit is needed because `format!` panics on a width above 65,535.
const WIDTH_MAX: usize = 512;

/// An instant in a time zone.
pub(crate) struct Time {
    pub(super) local: DateTime<FixedOffset>,
    zone: Zone,
}

pub(crate) fn time_in(zone: &Zone, at_ms: u64) -> Time {
    let time = at_ms
        .try_into()
        .ok()
        .and_then(DateTime::from_timestamp_millis)
        .unwrap_or_default();
    let offset = FixedOffset::east_opt((zone.offset_ms(time.timestamp_millis()) / 1_000) as i32);
    Time {
        local: offset.map_or_else(|| time.fixed_offset(), |offset| time.with_timezone(&offset)),
        zone: zone.clone(),
    }
}

#[derive(Clone)]
pub(crate) struct TimePattern(Vec<Token>);

#[derive(Clone, Copy)]
enum Token {
    Literal(char),
    /// A pattern letter and its repeat count.
    Field(char, usize),
    /// Pads the next field with spaces to this width.
    Pad(usize),
}

impl TimePattern {
    pub(crate) fn parse(pattern: &str) -> Result<Self, String> {
        let (mut tokens, mut is_quoted) = (Vec::new(), false);
        let mut chars = pattern.chars().peekable();
        while let Some(next) = chars.next() {
            match next {
                '\'' if chars.next_if_eq(&'\'').is_none() => is_quoted = !is_quoted,
                // Every field has a value, so an optional section is always printed.
                '[' | ']' if !is_quoted => {}
                _ if is_quoted || !next.is_ascii_alphabetic() => tokens.push(Token::Literal(next)),
                _ if next == 'p' || PATTERN_SYMBOLS.contains(next) => {
                    let repeats = std::iter::from_fn(|| chars.next_if_eq(&next)).count();
                    let count = WIDTH_MAX.min(1 + repeats);
                    tokens.push(if next == 'p' {
                        Token::Pad(count)
                    } else {
                        Token::Field(next, count)
                    });
                }
                _ => {
                    return Err(format!(
                        "Unknown pattern letter {next} in the timestamp {pattern}. Put literal text in single quotes."
                    ));
                }
            }
        }
        Ok(Self(tokens))
    }

    pub(crate) fn format(&self, time: &Time) -> String {
        let (mut out, mut padding) = (String::new(), 0);
        for token in &self.0 {
            let width = std::mem::take(&mut padding);
            match *token {
                Token::Literal(literal) => out.push(literal),
                Token::Field(letter, count) => {
                    out += &format!("{:>width$}", field(letter, count, time))
                }
                Token::Pad(width) => padding = width,
            }
        }
        out
    }
}

fn field(letter: char, count: usize, Time { local: time, zone }: &Time) -> String {
    let number = |value: u32| format!("{value:0count$}");
    let year = |year: i32| number(if count == 2 { year % 100 } else { year }.unsigned_abs());
    let strftime = |format| time.format(format).to_string();
    let name = |short, full| match count {
        4 => strftime(full),
        5 => strftime(full)[..1].to_owned(),
        _ => strftime(short),
    };
    let weekday = time.weekday().num_days_from_sunday();
    // Weeks start on Sunday, and belong to the year of their Saturday.
    let date = time.date_naive();
    let saturday = date
        .checked_add_days(Days::new((6 - weekday).into()))
        .unwrap_or(date);
    let quarter = time.month0() / 3 + 1;
    let millis_of_day = time.num_seconds_from_midnight() * 1_000 + time.timestamp_subsec_millis();
    match (letter, count) {
        ('G', _) => name("AD", "Anno Domini"),
        ('u' | 'y', _) => year(time.year()),
        ('Y', _) => year(saturday.year()),
        ('Q' | 'q', 3) => format!("Q{quarter}"),
        ('Q' | 'q', 4) => format!(
            "{} quarter",
            ["1st", "2nd", "3rd", "4th"][quarter as usize - 1]
        ),
        ('Q' | 'q', 5) => quarter.to_string(),
        ('Q' | 'q', _) => number(quarter),
        ('M' | 'L', 3..=5) => name("%b", "%B"),
        ('M' | 'L', _) => number(time.month()),
        ('w', _) => number(saturday.ordinal0() / 7 + 1),
        ('W', _) => number((time.day0() + 6 - weekday) / 7 + 1),
        ('D', _) => number(time.ordinal()),
        ('d', _) => number(time.day()),
        ('F', _) => number(time.day0() % 7 + 1),
        ('e' | 'c', ..=2) => number(weekday + 1),
        ('E' | 'e' | 'c', _) => name("%a", "%A"),
        ('a', _) => strftime("%p"),
        ('H', _) => number(time.hour()),
        ('h', _) => number(time.hour12().1),
        ('K', _) => number(time.hour() % 12),
        ('k', _) => number((time.hour() + 23) % 24 + 1),
        ('m', _) => number(time.minute()),
        ('s', _) => number(time.second()),
        ('S', _) => format!("{:.count$}", strftime("%9f")),
        ('n', _) => number(time.nanosecond()),
        ('A', _) => number(millis_of_day),
        ('N', _) => format!("{:0count$}", u64::from(millis_of_day) * 1_000_000),
        ('z', ..=3) => zone.abbreviation(time.timestamp_millis()),
        ('z', _) if zone.name() == "UTC" => "Coordinated Universal Time".to_owned(),
        ('V' | 'z', _) => zone.name().to_owned(),
        _ => offset(letter, count, time.offset().local_minus_utc()),
    }
}

/// Formats a zone offset for the letters `O`, `X`, `x` and `Z`.
fn offset(letter: char, count: usize, secs: i32) -> String {
    let sign = if secs < 0 { '-' } else { '+' };
    let (hours, minutes) = (secs.abs() / 3_600, secs.abs() / 60 % 60);
    match (letter, count) {
        ('O', _) | ('Z', 4) if secs == 0 => "GMT".to_owned(),
        ('X', _) | ('Z', 5) if secs == 0 => "Z".to_owned(),
        ('O', 1) if minutes == 0 => format!("GMT{sign}{hours}"),
        ('O', 1) => format!("GMT{sign}{hours}:{minutes:02}"),
        ('O', _) | ('Z', 4) => format!("GMT{sign}{hours:02}:{minutes:02}"),
        ('X' | 'x', 1) if minutes == 0 => format!("{sign}{hours:02}"),
        ('X' | 'x', 3) | (_, 5) => format!("{sign}{hours:02}:{minutes:02}"),
        _ => format!("{sign}{hours:02}{minutes:02}"),
    }
}

#[cfg(test)]
mod tests {
    use levada_host::time_zones::Database;

    use super::*;

    /// Each line has a zone, a time, a pattern, and the output of OpenJDK's formatter.
    #[test]
    fn formatted_times_match_java_date_time_formatter() {
        for line in include_str!("java_patterns.tsv").lines() {
            let cells: Vec<_> = line.split('\t').collect();
            let zone = Database::embedded().get(cells[0]).unwrap();
            let time = time_in(&zone, cells[1].parse().unwrap());
            assert_eq!(
                TimePattern::parse(cells[2]).unwrap().format(&time),
                cells[3]
            );
        }
    }
}
