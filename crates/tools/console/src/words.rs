//! Formats numbers, times and commands for display.

use levada_types::calendar::utc;
use serde_json::Value;

const SECOND: u64 = 1_000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Formats a duration in the largest unit that fits at least twice.
pub fn age(ms: u64) -> String {
    match ms {
        0..SECOND => "under 1 s".to_owned(),
        SECOND..=119_999 => format!("{} s", ms / SECOND),
        120_000..=7_199_999 => format!("{} min", ms / MINUTE),
        7_200_000..=172_799_999 => format!("{} h", ms / HOUR),
        _ => format!("{} days", ms / DAY),
    }
}

/// Formats a number with thousands separators.
pub(crate) fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut said = String::with_capacity(digits.len() * 4 / 3);
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            said.push(',');
        }
        said.push(digit);
    }
    said
}

/// Formats a count with the singular or plural noun.
pub fn of(number: u64, one: &str, many: &str) -> String {
    format!("{} {}", count(number), if number == 1 { one } else { many })
}

/// Formats a rate per second in a readable unit.
pub fn rate(per_s: f64) -> String {
    let per_s = per_s.abs();
    if per_s < 0.005 {
        "0/min".to_owned()
    } else if per_s < 1.0 {
        format!("{:.0}/min", (per_s * 60.0).max(1.0))
    } else if per_s < 10.0 {
        format!("{per_s:.1}/s")
    } else {
        // Rates are approximate, so round.
        format!("{}/s", count(per_s.round() as u64))
    }
}

/// Formats a size in bytes.
pub(crate) fn bytes(bytes: u64) -> String {
    const UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];
    if bytes < 1_024 {
        return format!("{bytes} B");
    }
    let mut amount = bytes as f64 / 1_024.0;
    let mut unit = 0;
    while amount >= 1_024.0 && unit + 1 < UNITS.len() {
        amount /= 1_024.0;
        unit += 1;
    }
    let digits = usize::from(amount < 10.0);
    format!("{amount:.digits$} {}", UNITS[unit])
}

/// A time of day with its date and zone.
pub(crate) fn time(at_ms: u64) -> String {
    utc(at_ms.cast_signed()).strftime("%F %T UTC").to_string()
}

/// Formats a time as ISO 8601.
pub(crate) fn iso(at_ms: u64) -> String {
    format!("{:.0}Z", utc(at_ms.cast_signed()))
}

/// Quotes a shell argument if necessary.
pub(crate) fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=@%+,".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

/// Capitalizes a sentence, unless it starts with a name such as n2.
pub(crate) fn capital(said: &str) -> String {
    let first = said.split(' ').next().unwrap_or_default();
    if first.contains(|c: char| !c.is_alphabetic()) {
        return said.to_owned();
    }
    let mut chars = said.chars();
    let first = chars.next().into_iter().flat_map(char::to_uppercase);
    first.chain(chars).collect()
}

/// Truncates a text to one line.
pub fn truncate_line(text: &str, chars_max: usize) -> String {
    let mut chars = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let mut begin: String = chars.by_ref().take(chars_max).collect();
    if chars.next().is_some() {
        begin.push('…');
    }
    begin
}

/// Truncates a text, preserving its line breaks, and states how much was omitted.
pub(crate) fn cut(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((at, _)) => format!(
            "{}…\n({} more)",
            &text[..at],
            bytes((text.len() - at) as u64)
        ),
        None => text.to_owned(),
    }
}

/// The elements of a list in a document.
pub(crate) fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// A JSON string's content, or any other value as JSON.
pub(crate) fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_use_readable_units() {
        assert_eq!(
            [0, 59_000, 120_000, 7_200_000, 200_000_000].map(age),
            ["under 1 s", "59 s", "2 min", "2 h", "2 days"]
        );
        assert_eq!(
            [7, 1_234, 1_234_567].map(count),
            ["7", "1,234", "1,234,567"]
        );
        assert_eq!(
            [0.0, 0.1, 2.25, 1_234.5].map(rate),
            ["0/min", "6/min", "2.2/s", "1,235/s"]
        );
        assert_eq!(
            [12, 2_048, 52_428_800].map(bytes),
            ["12 B", "2.0 KiB", "50 MiB"]
        );
        assert_eq!(time(1_766_572_384_000), "2025-12-24 10:33:04 UTC");
        assert_eq!(iso(0), "1970-01-01T00:00:00Z");
    }

    #[test]
    fn shell_arguments_are_quoted() {
        assert_eq!(quoted("orders.fifo"), "orders.fifo");
        assert_eq!(quoted("it's $HOME"), r"'it'\''s $HOME'");
        assert_eq!(quoted(""), "''");
        assert_eq!(truncate_line("a\nbc", 2), "a …");
    }
}
