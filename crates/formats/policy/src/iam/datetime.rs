//! Dates and times of conditions: reads ISO 8601 and seconds since 1970, and writes ISO 8601.

use levada_types::calendar::{days_since_epoch, utc};

/// Parses a date, or a date and time, into milliseconds since 1970.
pub(super) fn parse_epoch_ms(text: &str) -> Option<i64> {
    if let Ok(secs) = text.parse::<i64>() {
        // Four digits are a year, as ISO 8601 has it.
        return if text.len() == 4 && secs >= 0 {
            days_since_epoch(secs, 1, 1).map(|days| days * DAY_MS)
        } else {
            secs.checked_mul(1_000)
        };
    }
    let (date, time) = match text.split_once('T') {
        Some((date, time)) => (date, Some(time)),
        None => (text, None),
    };
    let mut parts = date.splitn(3, '-');
    let year = digits(parts.next()?, 4)?;
    let month = digits(parts.next()?, 2)?;
    let day = match (parts.next(), time) {
        (Some(day), _) => digits(day, 2)?,
        (None, None) => 1,
        (None, Some(_)) => return None,
    };
    let date_ms = days_since_epoch(year, month, day)? * DAY_MS;
    match time {
        None => Some(date_ms),
        Some(time) => date_ms.checked_add(time_ms(time)?),
    }
}

const DAY_MS: i64 = 86_400_000;

/// A number that is written with exactly `count` digits.
fn digits(text: &str, count: usize) -> Option<i64> {
    let all = text.len() == count && text.bytes().all(|byte| byte.is_ascii_digit());
    if all { text.parse().ok() } else { None }
}

/// A time of day: `12:30`, `12:30:15` or `12:30:15.5`, with `Z`, an offset such as `+01:00`, or nothing, which means
/// `Z`. The offset is subtracted.
fn time_ms(text: &str) -> Option<i64> {
    let (clock, offset_ms) = match text.find(['Z', '+', '-']) {
        None => (text, 0),
        Some(index) => {
            let (clock, zone) = text.split_at(index);
            (clock, offset_ms(zone)?)
        }
    };
    let mut parts = clock.splitn(3, ':');
    let hours = digits(parts.next()?, 2).filter(|hours| *hours < 24)?;
    let minutes = digits(parts.next()?, 2).filter(|minutes| *minutes < 60)?;
    let secs_ms = match parts.next() {
        None => 0,
        Some(secs) => {
            let (whole, fraction) = secs.split_once('.').unwrap_or((secs, "0"));
            let whole = digits(whole, 2).filter(|secs| *secs < 61)?;
            if fraction.is_empty() || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
                return None;
            }
            let millis: String = fraction.chars().chain("000".chars()).take(3).collect();
            whole * 1_000 + digits(&millis, 3)?
        }
    };
    Some((hours * 60 + minutes) * 60_000 + secs_ms - offset_ms)
}

fn offset_ms(zone: &str) -> Option<i64> {
    if zone == "Z" {
        return Some(0);
    }
    let (sign, rest) = match zone.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, zone.strip_prefix('+')?),
    };
    let (hours, minutes) = rest.split_once(':')?;
    let hours = digits(hours, 2).filter(|hours| *hours < 24)?;
    let minutes = digits(minutes, 2).filter(|minutes| *minutes < 60)?;
    Some(sign * (hours * 60 + minutes) * 60_000)
}

/// A time in ISO 8601, such as `2026-11-28T04:00:00Z`, rounded down to the second. Only for years from 0 on.
pub(super) fn format_iso8601(epoch_ms: i64) -> String {
    utc(epoch_ms).format("%FT%TZ").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_and_times_are_parsed_and_formatted() {
        let cases = [
            ("1970-01-01T00:00:00Z", Some(0)),
            ("1970-01-01", Some(0)),
            ("1970", Some(0)),
            ("1970-02", Some(31 * DAY_MS)),
            ("2000-02-29T12:30:15.25Z", Some(951_827_415_250)),
            ("2026-11-28T05:00:00+01:00", Some(1_795_838_400_000)),
            ("2026-11-28T03:30-00:30", Some(1_795_838_400_000)),
            ("2026-11-28T04:00:00", Some(1_795_838_400_000)),
            ("1795838400", Some(1_795_838_400_000)),
            ("-1", Some(-1_000)),
            ("0000-03-01", Some(-719_468 * DAY_MS)),
            ("2023-02-29", None),
            ("2023-13-01", None),
            ("2023-00-01", None),
            ("2023-01-00", None),
            ("2023-01-01T", None),
            ("2023-01T10:00Z", None),
            ("2023-01-01T24:00Z", None),
            ("2023-01-01T10Z", None),
            ("2023-01-01T10:00:00.Z", None),
            ("2023-01-01T10:00:00+1", None),
            ("2023-01-01 10:00", None),
            ("99999999999999999999", None),
            ("9223372036854775807", None),
            ("", None),
            ("soon", None),
        ];
        for (text, expected) in cases {
            assert_eq!(parse_epoch_ms(text), expected, "{text}");
        }
    }
}
