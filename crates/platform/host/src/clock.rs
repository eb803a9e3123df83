//! Formats times as AWS does.

use levada_types::calendar::utc;

/// `Tue May 27 23:22:00 UTC 2014`.
pub fn human_readable(at_ms: u64) -> String {
    format(at_ms, "%a %b %d %T UTC %Y")
}

/// `2014-05-27T23:22:00Z`.
pub fn iso(at_ms: u64) -> String {
    format(at_ms, "%FT%TZ")
}

/// `2014-05-27T23:22:00.042Z`.
pub fn iso_ms(at_ms: u64) -> String {
    format(at_ms, "%FT%T%.3fZ")
}

fn format(at_ms: u64, pattern: &str) -> String {
    let time = utc(i64::try_from(at_ms).unwrap_or(i64::MAX));
    time.strftime(pattern).to_string()
}

/// A time in fractional seconds, as services with a JSON protocol encode it.
#[expect(clippy::cast_precision_loss, reason = "times have 42 bits")]
pub fn seconds(at_ms: u64) -> f64 {
    at_ms as f64 / 1_000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_as_on_aws() {
        for (secs, text) in [
            (0, "Thu Jan 01 00:00:00 UTC 1970"),
            (951_782_400, "Tue Feb 29 00:00:00 UTC 2000"),
            (1_401_232_920, "Tue May 27 23:22:00 UTC 2014"),
            (1_735_689_599, "Tue Dec 31 23:59:59 UTC 2024"),
        ] {
            assert_eq!(human_readable(secs * 1_000), text);
        }
        assert_eq!(iso(1_401_232_920_999), "2014-05-27T23:22:00Z");
        assert_eq!(iso_ms(1_401_232_920_042), "2014-05-27T23:22:00.042Z");
    }
}
