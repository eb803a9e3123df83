//! Gregorian calendar dates for the timestamps in protocols. All times are in UTC.

use std::fmt;

use chrono::{DateTime, Datelike as _, NaiveDate, Utc};

use crate::Timestamp;

const DAY_SECS: i64 = 86_400;

/// Converts milliseconds since 1970, clamping them to the years that chrono supports.
pub fn utc(ms: i64) -> DateTime<Utc> {
    DateTime::from_timestamp_millis(ms).unwrap_or(if ms < 0 {
        DateTime::<Utc>::MIN_UTC
    } else {
        DateTime::<Utc>::MAX_UTC
    })
}

/// Parses an RFC 3339 time, such as `2026-12-24T18:00:00.5Z`, into milliseconds since 1970.
pub fn rfc3339_ms(text: &str) -> Option<i64> {
    Some(DateTime::parse_from_rfc3339(text).ok()?.timestamp_millis())
}

/// Returns the days from 1970-01-01 to a date, or `None` if the date is invalid.
pub fn days_since_epoch(year: i64, month: i64, day: i64) -> Option<i64> {
    let (month, day) = (month.try_into().ok()?, day.try_into().ok()?);
    let date = NaiveDate::from_ymd_opt(year.try_into().ok()?, month, day)?;
    Some(date.to_epoch_days().into())
}

/// Converts days since 1970-01-01 to a year, month and day.
pub fn date_of(days: i64) -> (i64, i64, i64) {
    let date = utc(days.saturating_mul(DAY_SECS * 1_000)).date_naive();
    (date.year().into(), date.month().into(), date.day().into())
}

/// A time in the ISO 8601 basic format that SigV4 uses, with a precision of one second: `20150830T123600Z`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BasicTime(
    /// Seconds since 1970-01-01T00:00:00Z.
    pub i64,
);

impl BasicTime {
    /// Truncates a timestamp to whole seconds.
    pub fn from_timestamp(time: Timestamp) -> Self {
        Self(i64::try_from(time.as_secs()).unwrap_or(i64::MAX / DAY_SECS))
    }

    /// Parses the basic format.
    pub fn parse(text: &str) -> Option<Self> {
        let bytes = text.as_bytes();
        let is_in_form = bytes.len() == 16 && bytes[8] == b'T' && bytes[15] == b'Z';
        if !is_in_form {
            return None;
        }
        let number = |from: usize, to: usize| {
            let digits = &bytes[from..to];
            let add = |sum: i64, digit: &u8| sum * 10 + i64::from(digit - b'0');
            let all = digits.iter().all(u8::is_ascii_digit);
            all.then(|| digits.iter().fold(0, add))
        };
        let days = days_since_epoch(number(0, 4)?, number(4, 6)?, number(6, 8)?)?;
        let (hour, minute, second) = (number(9, 11)?, number(11, 13)?, number(13, 15)?);
        let is_time = hour < 24 && minute < 60 && second < 61;
        is_time.then(|| Self(days * DAY_SECS + (hour * 60 + minute) * 60 + second))
    }

    /// Formats the date only: `20150830`.
    pub fn day(self) -> String {
        let (year, month, day) = date_of(self.0.div_euclid(DAY_SECS));
        format!("{year:04}{month:02}{day:02}")
    }
}

impl fmt::Display for BasicTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        utc(self.0.saturating_mul(1_000))
            .format("%Y%m%dT%H%M%SZ")
            .fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn out_of_range_dates_are_rejected_or_clamped() {
        assert_eq!(
            days_since_epoch(2_000, 2, 29).map(date_of),
            Some((2_000, 2, 29))
        );
        assert_eq!(days_since_epoch(i64::MAX, 1, 1), None);
        assert!(date_of(i64::MIN).0 < 0 && date_of(i64::MAX).0 > 9_999);
    }

    #[test]
    fn basic_time_round_trips_through_text() {
        for (text, secs) in [
            ("19700101T000000Z", Some(0)),
            ("20150830T123600Z", Some(1_440_938_160)),
            ("20000229T123456Z", Some(951_827_696)),
            ("21000301T000000Z", Some(4_107_542_400)),
            ("20150230T123600Z", None),
            ("20150830T243600Z", None),
            ("20150830T12360Z", None),
            ("20150830 123600Z", None),
            ("2015-08-30T12:36Z", None),
            ("", None),
        ] {
            let read = BasicTime::parse(text);
            assert_eq!(read.map(|time| time.0), secs, "{text}");
            if let Some(time) = read {
                assert_eq!(time.to_string(), text);
            }
        }
    }
}
