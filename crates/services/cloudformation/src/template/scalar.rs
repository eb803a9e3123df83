//! The types of unquoted YAML scalars. CloudFormation follows YAML 1.1.

use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};

const ACCOUNT_ID_DIGITS: usize = 12;

/// How a stack's templates are interpreted. A stack never changes its dialect, because that could replace or delete resources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Dialect {
    /// Stacks of earlier releases: `yes` and `9.90` are strings, and SAM sees unresolved values.
    #[default]
    Legacy,
    Aws,
}

pub(super) fn resolve(text: &str, dialect: Dialect) -> Value {
    let typed = match (text, dialect) {
        ("" | "~" | "null" | "Null" | "NULL", _) => Some(Value::Null),
        ("true" | "True" | "TRUE", _)
        | ("yes" | "Yes" | "YES" | "on" | "On" | "ON", Dialect::Aws) => Some(true.into()),
        ("false" | "False" | "FALSE", _)
        | ("no" | "No" | "NO" | "off" | "Off" | "OFF", Dialect::Aws) => Some(false.into()),
        (_, Dialect::Legacy) => canonical_number(text),
        (_, Dialect::Aws) => canonical_number(text).or_else(|| number(text)),
    };
    typed.unwrap_or_else(|| text.into())
}

fn canonical_number(text: &str) -> Option<Value> {
    let number: Number = text.parse().ok()?;
    (number.to_string() == text).then(|| number.into())
}

fn number(text: &str) -> Option<Value> {
    // Treat an account ID as a string. Otherwise the default account, 000000000000, would be an octal 0.
    if text.len() == ACCOUNT_ID_DIGITS && text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if !unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        return None;
    }
    let (digits, sign) = (
        unsigned.replace('_', ""),
        if text.starts_with('-') { -1 } else { 1 },
    );
    if !digits.contains('.') {
        return Some((i64::from(sign) * integer(&digits)?).into());
    }
    let exponent = digits.split_once(['e', 'E']).map(|(_, exponent)| exponent);
    if exponent.is_some_and(|exponent| !exponent.starts_with(['+', '-'])) {
        return None;
    }
    Number::from_f64(f64::from(sign) * digits.parse::<f64>().ok()?).map(Value::Number)
}

fn integer(digits: &str) -> Option<i64> {
    if digits.contains(['+', '-']) {
        return None;
    }
    let (digits, radix) = match digits.as_bytes() {
        [b'0', b'x', ..] => (&digits[2..], 16),
        [b'0', b'b', ..] => (&digits[2..], 2),
        [b'0', ..] => (digits, 8),
        // Decimal, or base 60 as in `1:30`.
        _ => {
            let mut digit_groups = digits.split(':');
            let first: i64 = digit_groups.next()?.parse().ok()?;
            return digit_groups.try_fold(first, |sum, digit_group| {
                let value = digit_group
                    .parse()
                    .ok()
                    .filter(|value| *value < 60 && digit_group.len() <= 2)?;
                sum.checked_mul(60)?.checked_add(value)
            });
        }
    };
    i64::from_str_radix(digits, radix).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_aws_dialect_resolves_yaml_1_1_booleans_and_numbers() {
        let cases = json!({"yes": true, "Off": false, "9.90": 9.9, "-.5": -0.5, "1.0e+3": 1000.0, "+1_000": 1000, "0x1F": 31, "0b11": 3, "017": 15, "1:30": 90});
        for (text, expected) in cases.as_object().unwrap() {
            assert_eq!(resolve(text, Dialect::Aws), *expected);
            assert_eq!(resolve(text, Dialect::Legacy), json!(text));
        }
        for text in "y N yEs 089 000000000000 1.2.3 1e3 2012-10-17 80:80 . - 0x 0x-1 .inf 99999999999999999999".split(' ') {
            assert_eq!(resolve(text, Dialect::Aws), text);
        }
    }

    proptest! {
        #[test]
        fn scalar_resolves_to_a_number_or_stays_unchanged(text in "[-+0-9_.:xbeé]{1,24}") {
            let value = resolve(&text, Dialect::Aws);
            prop_assert!(value.is_number() || value == text);
        }
    }
}
