//! The `Range` header.

use std::ops::Range;

/// The requested bytes of an object: empty if they are beyond its end. None for a malformed header or several ranges, which S3
/// ignores.
pub(crate) fn parse(header: &str, size: u64) -> Option<Range<u64>> {
    let (start, end) = match header.strip_prefix("bytes=")?.trim().split_once('-')? {
        ("", suffix) => (size.saturating_sub(suffix.parse().ok()?), size),
        (first, "") => (first.parse().ok()?, size),
        (first, last) => {
            let (first, last): (u64, u64) = (first.parse().ok()?, last.parse().ok()?);
            (first <= last).then_some((first, last.saturating_add(1)))?
        }
    };
    Some(start.min(size)..end.min(size))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_range_is_clamped_to_the_object_size_and_invalid_is_ignored() {
        for (header, expected) in [
            ("bytes=0-0", Some(0..1)),
            ("bytes=4-", Some(4..10)),
            ("bytes=-3", Some(7..10)),
            ("bytes=-30", Some(0..10)),
            ("bytes=2-18446744073709551615", Some(2..10)),
            ("bytes=12-14", Some(10..10)),
            ("bytes=5-4", None),
            ("bytes=0-1,4-5", None),
            ("lines=0-1", None),
        ] {
            assert_eq!(parse(header, 10), expected, "{header}");
        }
    }
}
