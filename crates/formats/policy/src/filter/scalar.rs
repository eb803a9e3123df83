//! The values that policies and messages have: texts, numbers, `true`, `false`, `null`.
//!
//! Numbers are stored in fixed point, truncated to the decimal places that AWS documents for the language. An
//! out-of-range number is stored as text, and equals only a number with the same spelling.

use std::borrow::Cow;
use std::sync::Arc;

use levada_types::limits::{
    FILTER_NUMBER_DECIMALS, FILTER_NUMBER_MAX, PATTERN_NUMBER_DECIMALS, PATTERN_NUMBER_MAX,
};

/// The integer digits of the largest number.
const WHOLE_DIGITS_MAX: i64 = 10;

/// The precision and range of numbers in a language.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NumberFormat {
    max: i64,
    decimals: usize,
}

impl NumberFormat {
    /// The format for filter policies.
    pub(crate) const FILTER_POLICY: Self = Self {
        max: FILTER_NUMBER_MAX,
        decimals: FILTER_NUMBER_DECIMALS,
    };
    /// The format for event patterns.
    pub(crate) const EVENT_PATTERN: Self = Self {
        max: PATTERN_NUMBER_MAX,
        decimals: PATTERN_NUMBER_DECIMALS,
    };

    /// The largest number, in fixed-point units.
    pub(super) const fn units_max(self) -> i64 {
        self.max * 10_i64.pow(self.decimals as u32)
    }
}

/// A value in a policy.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Scalar {
    Text(Arc<str>),
    Number(i64),
    /// A number that is out of range, as it is written.
    OutOfRange(Arc<str>),
    True,
    False,
    Null,
}

/// A value in a message.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value<'a> {
    Text(Cow<'a, str>),
    Number(i64),
    OutOfRange(Cow<'a, str>),
    True,
    False,
    Null,
}

impl Scalar {
    /// A number as it is written in a policy.
    pub(super) fn number(text: &str, numbers: NumberFormat) -> Self {
        units(text, numbers).map_or_else(|| Self::OutOfRange(text.into()), Self::Number)
    }

    pub(super) fn equals(&self, value: &Value<'_>) -> bool {
        match (self, value) {
            (Self::Text(this), Value::Text(that))
            | (Self::OutOfRange(this), Value::OutOfRange(that)) => **this == **that,
            (Self::Number(this), Value::Number(that)) => this == that,
            (Self::True, Value::True) | (Self::False, Value::False) | (Self::Null, Value::Null) => {
                true
            }
            _ => false,
        }
    }
}

impl<'a> Value<'a> {
    /// A number as it is written in a message.
    pub(super) fn number(text: impl Into<Cow<'a, str>>, numbers: NumberFormat) -> Self {
        let text = text.into();
        match units(&text, numbers) {
            Some(number) => Self::Number(number),
            None => Self::OutOfRange(text),
        }
    }

    /// The string, if the value is one.
    pub(super) fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            _ => None,
        }
    }
}

/// Parses a number into fixed-point units. Returns `None` if it is invalid or out of range. Takes linear time.
pub(super) fn units(text: &str, numbers: NumberFormat) -> Option<i64> {
    let (negative, rest) = match text.as_bytes().first()? {
        b'-' => (true, &text[1..]),
        b'+' => (false, &text[1..]),
        _ => (false, text),
    };
    let (mantissa, exponent) = match rest.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, power(exponent)?),
        None => (rest, 0),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let digits = || whole.bytes().chain(fraction.bytes());
    if !digits().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let zeros = digits().take_while(|digit| *digit == b'0').count();
    let total = whole.len() + fraction.len();
    if zeros == total {
        return Some(0);
    }
    // How many digits are before the point, counted from the first one that is not 0.
    let point = i64::try_from(whole.len())
        .ok()?
        .saturating_sub(i64::try_from(zeros).ok()?)
        .saturating_add(exponent);
    if point > WHOLE_DIGITS_MAX {
        return None;
    }
    let digit_count = usize::try_from(point + numbers.decimals as i64).unwrap_or(0);
    let taken = digits()
        .skip(zeros)
        .chain(std::iter::repeat(b'0'))
        .take(digit_count);
    let size = taken.fold(0_i64, |size, digit| size * 10 + i64::from(digit - b'0'));
    (size <= numbers.units_max()).then_some(if negative { -size } else { size })
}

/// An exponent. A very large one is clamped, which changes no result.
fn power(text: &str) -> Option<i64> {
    let (negative, digits) = match text.as_bytes().first()? {
        b'-' => (true, &text[1..]),
        b'+' => (false, &text[1..]),
        _ => (false, text),
    };
    if digits.is_empty() || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let size = digits.parse().unwrap_or(i64::MAX / 4);
    let size = size.min(i64::MAX / 4);
    Some(if negative { -size } else { size })
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNITS_MAX: i64 = NumberFormat::FILTER_POLICY.units_max();

    fn units(text: &str) -> Option<i64> {
        super::units(text, NumberFormat::FILTER_POLICY)
    }

    #[test]
    fn filter_numbers_are_truncated_to_five_decimals() {
        let cases = [
            ("0", Some(0)),
            ("-0.0", Some(0)),
            ("301.5", Some(30_150_000)),
            ("3.015e2", Some(30_150_000)),
            ("-3015E-1", Some(-30_150_000)),
            ("+5", Some(500_000)),
            (".5", Some(50_000)),
            ("5.", Some(500_000)),
            ("0.00001", Some(1)),
            ("0.000019", Some(1)),
            ("0.000009", Some(0)),
            ("-0.000009", Some(0)),
            ("1e9", Some(UNITS_MAX)),
            ("-1000000000", Some(-UNITS_MAX)),
            ("1000000000.00001", None),
            ("1e10", None),
            ("123456789012", None),
            ("0e99999999999999999999", Some(0)),
            ("1e99999999999999999999", None),
            ("1e-99999999999999999999", Some(0)),
            ("000000000000000000007", Some(700_000)),
            ("", None),
            ("-", None),
            (".", None),
            ("e5", None),
            ("1e", None),
            ("1e+", None),
            ("1.2.3", None),
            ("abc", None),
            ("NaN", None),
            ("1 ", None),
            ("é", None),
        ];
        for (text, expected) in cases {
            assert_eq!(units(text), expected, "{text}");
        }
        assert_eq!(units(&format!("0.{}1", "0".repeat(100_000))), Some(0));
        assert_eq!(units(&"9".repeat(100_000)), None);
    }

    #[test]
    fn event_pattern_numbers_have_greater_range_and_precision() {
        let cases = [
            ("0.0000019", Some(1)),
            ("-1700000000.123456", Some(-1_700_000_000_123_456)),
            ("5e9", Some(5_000_000_000_000_000)),
            ("5000000000.000001", None),
            ("9999999999.999999", None),
        ];
        for (text, expected) in cases {
            assert_eq!(
                super::units(text, NumberFormat::EVENT_PATTERN),
                expected,
                "{text}"
            );
        }
    }
}
