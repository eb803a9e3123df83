//! Converts the text of a number to a column's type, without an intermediate float.

use std::str::FromStr;

/// `text` times 10^`scale`, rounded down, and whether that is exact. None if it is no number or does not fit.
pub(super) fn parse_scaled(text: &str, scale: u32) -> Option<(i128, bool)> {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    // The number of remaining digits before the result's decimal point.
    let mut places = i64::try_from(whole.len()).ok()?
        + i64::from(exponent.parse::<i32>().ok()?)
        + i64::from(scale);
    let (mut number, mut is_exact) = (0_i128, true);
    for digit in whole.chars().chain(fraction.chars()) {
        let digit = digit.to_digit(10)?;
        if places > 0 {
            number = number.checked_mul(10)?.checked_add(digit.into())?;
            places -= 1;
        } else {
            is_exact &= digit == 0;
        }
    }
    if number != 0 {
        number = number.checked_mul(10_i128.checked_pow(u32::try_from(places).ok()?)?)?;
    }
    if text.starts_with('-') {
        number = -number - i128::from(!is_exact);
    }
    Some((number, is_exact))
}

/// The unscaled value of a decimal, if it fits without rounding.
pub(super) fn decimal(text: &str, precision: u32, scale: u32) -> Option<i128> {
    let (number, is_exact) = parse_scaled(text, scale)?;
    (is_exact && number.unsigned_abs() < 10_u128.checked_pow(precision)?).then_some(number)
}

/// The nearest float, unless the number overflows to infinity or underflows to zero.
pub(super) fn float<F: FromStr + Copy + Into<f64>>(text: &str) -> Option<F> {
    let number: F = text.parse().ok()?;
    let wide: f64 = number.into();
    let has_nonzero_digit = text
        .split(['e', 'E'])
        .next()?
        .bytes()
        .any(|byte| matches!(byte, b'1'..=b'9'));
    let is_lost = has_nonzero_digit && (wide.is_infinite() || wide == 0.0);
    (!is_lost).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimal_is_rejected_unless_it_fits_without_rounding() {
        for (text, expected) in [
            ("1.5", 150),
            ("-12.340", -1_234),
            ("7", 700),
            ("1e-2", 1),
            ("0.1E+3", 10_000),
            ("0e999", 0),
        ] {
            assert_eq!(decimal(text, 5, 2), Some(expected), "{text}");
        }
        for text in [
            "1.234",
            "1000",
            "x",
            "",
            ".",
            "-",
            "1e",
            "1e2147483647",
            "1e-2147483648",
        ] {
            assert_eq!(decimal(text, 5, 2), None, "{text}");
        }
    }
}
