//! Converts numbers, dates and Boolean values from regional notations to the notation of SQL.

use std::net::Ipv4Addr;

use levada_types::calendar::iso8601_ms;

/// Values that stand for NULL in a column that is not text.
const NULLS: [&str; 8] = ["", "-", "na", "n/a", "#n/a", "nan", "null", "\\N"];
/// Thousands separators of both number formats: no-break spaces and apostrophes.
const GROUP_SEPARATORS: [char; 4] = ['\u{a0}', '\u{202f}', '\'', '’'];
const MONTHS: [&str; 12] = [
    "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
];

/// A notation for the values of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// `1,234.5`
    DecimalPoint,
    /// `1.234,5`
    DecimalComma,
    /// `31/01/2024`, and unambiguous dates.
    DayFirst,
    /// `01/31/2024`, and unambiguous dates.
    MonthFirst,
    Boolean,
}

impl Format {
    const ALL: [Self; 5] = [
        Self::DecimalPoint,
        Self::DecimalComma,
        Self::DayFirst,
        Self::MonthFirst,
        Self::Boolean,
    ];

    /// Returns a value in SQL's notation, if it is valid in this one.
    pub(super) fn parse(self, text: &str) -> Option<String> {
        match self {
            Self::DecimalPoint => number(text, '.', ','),
            Self::DecimalComma => {
                number(text, ',', '.').filter(|_| text.parse::<Ipv4Addr>().is_err())
            }
            Self::DayFirst | Self::MonthFirst => date(text, self == Self::DayFirst),
            Self::Boolean => ["true", "false"]
                .into_iter()
                .find(|word| word.eq_ignore_ascii_case(text))
                .map(str::to_owned),
        }
    }
}

pub(super) fn is_null(text: &str) -> bool {
    NULLS.iter().any(|null| null.eq_ignore_ascii_case(text))
}

pub(super) fn is_text(text: &str) -> bool {
    Format::ALL
        .iter()
        .all(|format| format.parse(text).is_none())
}

/// Whether a conversion to a number would lose characters, as it would for postal codes, phone numbers and long IDs.
pub(super) fn is_code(text: &str) -> bool {
    is_digits(text.trim_start_matches(['+', '-']))
        && !text
            .parse::<i64>()
            .is_ok_and(|number| number.to_string() == text)
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn number(text: &str, decimal: char, thousands: char) -> Option<String> {
    let (sign, text) = match text.strip_prefix(['-', '−']) {
        Some(rest) => ("-", rest),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let (mantissa, exponent) = text.split_at(text.find(['e', 'E']).unwrap_or(text.len()));
    let (whole, fraction) = mantissa.split_once(decimal).unwrap_or((mantissa, ""));
    let mut groups = whole.split(|c: char| c == thousands || GROUP_SEPARATORS.contains(&c));
    let first = groups.next()?;
    let mut digits = first.to_owned();
    for group in groups {
        if group.len() != 3
            || !(1..=3).contains(&first.len())
            || first.starts_with('0')
            || !exponent.is_empty()
        {
            return None;
        }
        digits.push_str(group);
    }
    let point = if fraction.is_empty() { "" } else { "." };
    let number = format!("{sign}{digits}{point}{fraction}{exponent}");
    digits.push_str(fraction);
    (is_digits(&digits) && number.parse().is_ok_and(f64::is_finite)).then_some(number)
}

fn date(text: &str, is_day_first: bool) -> Option<String> {
    let [first, second, third] = text.splitn(3, ['-', '/', '.', ' ']).collect::<Vec<_>>()[..]
    else {
        return None;
    };
    let named_month = (1..)
        .zip(MONTHS)
        .find(|(_, name)| name.eq_ignore_ascii_case(second));
    let (year, month, day) = match (first.len(), third.len()) {
        (4, 1..=2) => (first, second, third),
        (1..=2, 4) if is_day_first || named_month.is_some() || text.contains('.') => {
            (third, second, first)
        }
        (1..=2, 4) => (third, first, second),
        _ => return None,
    };
    let integer = |text: &str| text.parse::<i64>().ok().filter(|_| is_digits(text));
    let month = named_month
        .map(|(month, _)| month)
        .or_else(|| integer(month))?;
    let (year, day) = (integer(year)?, integer(day)?);
    Some(format!("{year:04}-{month:02}-{day:02}")).filter(|date| iso8601_ms(date).is_some())
}
