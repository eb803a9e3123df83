//! Converts between times since 1970 and the dates in protocols.
//!
//! Dates are jiff's civil times, because its `Timestamp` ends on 9999-12-30 and clients send 9999-12-31 for "never".

use std::fmt;

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, datetime};
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;

use crate::Timestamp;

/// 1970-01-01T00:00:00.
pub const EPOCH: DateTime = datetime(1970, 1, 1, 0, 0, 0, 0);

/// Converts milliseconds since 1970 to a time in UTC, clamping it to the years -9999 to 9999.
pub fn utc(ms: i64) -> DateTime {
    EPOCH.saturating_add(SignedDuration::from_millis(ms))
}

/// Converts a local time to microseconds since 1970, rounding down.
pub fn epoch_micros(local: DateTime, offset: Offset) -> i64 {
    let elapsed = local.duration_since(EPOCH);
    (elapsed.as_secs() - i64::from(offset.seconds())) * 1_000_000
        + i64::from(elapsed.subsec_nanos().div_euclid(1_000))
}

fn iso8601_micros(text: &str) -> Option<i64> {
    // An annotation such as `[Europe/Berlin]` would need a time zone database.
    let pieces = Pieces::parse(text).ok().filter(|_| !text.ends_with(']'))?;
    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    Some(epoch_micros(
        local,
        pieces.to_numeric_offset().unwrap_or(Offset::UTC),
    ))
}

/// Parses an ISO 8601 date with an optional time and offset into milliseconds since 1970. The default offset is UTC.
pub fn iso8601_ms(text: &str) -> Option<i64> {
    Some(iso8601_micros(text)?.div_euclid(1_000))
}

/// Parses an RFC 3339 time, such as `2026-12-24T18:00:00.5Z`, into microseconds since 1970.
pub fn rfc3339_micros(text: &str) -> Option<i64> {
    // jiff also reads other forms of ISO 8601, for which the APIs return an error.
    let has_seconds = text.get(13..14) == Some(":") && text.get(16..17) == Some(":");
    let has_offset = matches!(
        text.as_bytes(),
        [.., b'Z' | b'z'] | [.., b'+' | b'-', _, _, b':', _, _]
    );
    iso8601_micros(text).filter(|_| has_seconds && has_offset && !text.contains(','))
}

/// Like [`rfc3339_micros`], in milliseconds.
pub fn rfc3339_ms(text: &str) -> Option<i64> {
    Some(rfc3339_micros(text)?.div_euclid(1_000))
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
        Self(time.as_secs().cast_signed())
    }

    /// Parses the basic format. Every signed request calls this, and jiff's parser takes three times as long.
    pub fn parse(text: &str) -> Option<Self> {
        let bytes = text.as_bytes();
        if bytes.len() != 16 || bytes[8] != b'T' || bytes[15] != b'Z' {
            return None;
        }
        let pair = |at: usize| {
            let [tens, ones] = [bytes[at], bytes[at + 1]].map(|digit| digit.wrapping_sub(b'0'));
            (tens < 10 && ones < 10).then(|| (tens * 10 + ones).cast_signed())
        };
        let year = i16::from(pair(0)?) * 100 + i16::from(pair(2)?);
        let date = Date::new(year, pair(4)?, pair(6)?).ok()?;
        let [hour, minute, second] = [pair(9)?, pair(11)?, pair(13)?].map(i64::from);
        let is_time = hour < 24 && minute < 60 && second < 61;
        let midnight = date.duration_since(EPOCH.date()).as_secs();
        is_time.then_some(Self(midnight + (hour * 60 + minute) * 60 + second))
    }
}

impl fmt::Display for BasicTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        utc(self.0.saturating_mul(1_000))
            .strftime("%Y%m%dT%H%M%SZ")
            .fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_converted_until_the_end_of_9999_and_clamped_after_it() {
        for (text, ms) in [
            ("1969-12-31T23:59:59.999Z", -1),
            ("9999-12-31T23:59:59.999Z", 253_402_300_799_999),
        ] {
            assert_eq!(rfc3339_ms(text), Some(ms));
            assert_eq!(format!("{:.3}Z", utc(ms)), text);
        }
        assert_eq!(
            (utc(i64::MIN).year(), utc(i64::MAX).year()),
            (-9_999, 9_999)
        );
    }

    #[test]
    fn rfc3339_excludes_the_other_forms_of_iso8601() {
        assert_eq!(rfc3339_ms("1970-01-01 01:00:01.5+01:00"), Some(1_500));
        for text in [
            "1970-01-02",
            "1970-01-02T00:00Z",
            "1970-01-02T00:00+00:00",
            "1970-01-02T00:00:00",
            "1970-01-02T00:00:00,0Z",
            "1970-01-02T01:00:00+0100",
            "19700102T000000Z",
        ] {
            assert_eq!(
                (iso8601_ms(text), rfc3339_ms(text)),
                (Some(86_400_000), None),
                "{text}"
            );
        }
        assert_eq!(iso8601_ms("1970-01-02T00:00[Europe/Berlin]"), None);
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
            ("2015083éT12360Z", None),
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
