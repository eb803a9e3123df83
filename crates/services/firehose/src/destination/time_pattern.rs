//! Formats times by the patterns of Java 8's `DateTimeFormatter`, in the US locale.
//!
//! It also accepts repeat counts and reserved characters that Java rejects, because stored prefixes may contain them.

use jiff::ToSpan as _;
use jiff::civil::{self, DateTime};
use levada_host::time_zones::Zone;
use levada_types::calendar::utc;

const PATTERN_SYMBOLS: &str = "GuyDMLdQqYwWEecFahKkHmsSAnNVzOXxZ";
/// Maximum repeat count of a pattern letter. A limit is needed because `format!` panics on a width above 65,535.
const WIDTH_MAX: usize = 512;

/// An instant in a time zone.
pub(crate) struct Time {
    pub(super) local: DateTime,
    at_ms: i64,
    zone: Zone,
}

pub(crate) fn time_in(zone: &Zone, at_ms: u64) -> Time {
    let at_ms = i64::try_from(at_ms).unwrap_or_default();
    Time {
        local: utc(at_ms.saturating_add(zone.offset_ms(at_ms))),
        at_ms,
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

fn field(
    letter: char,
    count: usize,
    Time {
        local: time,
        at_ms,
        zone,
    }: &Time,
) -> String {
    let number = |value: i32| format!("{value:0count$}");
    let year = |year: i16| number(if count == 2 { year % 100 } else { year }.into());
    let strftime = |format: &str| time.strftime(format).to_string();
    let name = |short, full| match count {
        4 => strftime(full),
        5 => strftime(full)[..1].to_owned(),
        _ => strftime(short),
    };
    let weekday = time.weekday().to_sunday_zero_offset();
    let [month, day, weekday, hour] =
        [time.month(), time.day(), weekday, time.hour()].map(i32::from);
    // Weeks start on Sunday, and belong to the year of their Saturday.
    let saturday = time.date().saturating_add((6 - weekday).days());
    let quarter = (month + 2) / 3;
    let of_day = time.time().duration_since(civil::Time::midnight());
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
        ('M' | 'L', _) => number(month),
        ('w', _) => number((i32::from(saturday.day_of_year()) + 6) / 7),
        ('W', _) => number((day + 5 - weekday) / 7 + 1),
        ('D', _) => number(time.day_of_year().into()),
        ('d', _) => number(day),
        ('F', _) => number((day - 1) % 7 + 1),
        ('e' | 'c', ..=2) => number(weekday + 1),
        ('E' | 'e' | 'c', _) => name("%a", "%A"),
        ('a', _) => strftime("%p"),
        ('H', _) => number(hour),
        ('h', _) => number((hour + 11) % 12 + 1),
        ('K', _) => number(hour % 12),
        ('k', _) => number((hour + 23) % 24 + 1),
        ('m', _) => number(time.minute().into()),
        ('s', _) => number(time.second().into()),
        ('S', _) => format!("{:.count$}", strftime("%9f")),
        ('n', _) => number(time.subsec_nanosecond()),
        ('A', _) => format!("{:0count$}", of_day.as_millis()),
        ('N', _) => format!("{:0count$}", of_day.as_nanos()),
        ('z', ..=3) => zone.abbreviation(*at_ms),
        ('z', _) if zone.name() == "UTC" => "Coordinated Universal Time".to_owned(),
        ('V' | 'z', _) => zone.name().to_owned(),
        _ => offset(letter, count, zone.offset_ms(*at_ms) / 1_000),
    }
}

/// Formats a zone offset for the letters `O`, `X`, `x` and `Z`.
fn offset(letter: char, count: usize, secs: i64) -> String {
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
