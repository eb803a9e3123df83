//! Dates and times of conditions: reads ISO 8601 and seconds since 1970, and writes ISO 8601.

use levada_types::calendar::{rfc3339_ms, utc};

/// Supplies the fields that a date omits.
const DEFAULTS: &str = "0000-01-01T00:00:00";

/// Parses a date, or a date and time, into milliseconds since 1970.
///
/// IAM uses the W3C profile of ISO 8601. Unlike jiff, it allows a year or a month alone, and no hour without minutes.
pub(super) fn parse_epoch_ms(text: &str) -> Option<i64> {
    // Four digits are a year.
    if let Ok(secs) = text.parse::<i64>()
        && (text.len() != 4 || secs < 0)
    {
        return secs.checked_mul(1_000);
    }
    let time = text.split_once('T').map_or("", |(_, time)| time);
    let offset = time.find(['Z', '+', '-']).map(|at| &time[at..]);
    let local = text.strip_suffix(offset.unwrap_or_default())?;
    let omitted = match local.len() {
        4 | 7 | 10 if time.is_empty() => &DEFAULTS[local.len()..],
        16 | 19.. if !time.is_empty() => DEFAULTS.get(local.len()..).unwrap_or_default(),
        _ => return None,
    };
    rfc3339_ms(&format!("{local}{omitted}{}", offset.unwrap_or("Z")))
}

/// A time in ISO 8601, such as `2026-11-28T04:00:00Z`, rounded down to the second. Only for years from 0 on.
pub(super) fn format_iso8601(epoch_ms: i64) -> String {
    format!("{:.0}Z", utc(epoch_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: i64 = 86_400_000;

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
