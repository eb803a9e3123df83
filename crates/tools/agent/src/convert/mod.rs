//! Converts records before they are sent. Pure. A record that can't be converted is counted and sent unchanged: losing
//! it would be worse.

mod csv;
mod log;

use std::borrow::Cow;

pub(crate) use csv::Csv;
pub(crate) use log::{LogFormat, LogPattern};

/// One conversion.
#[derive(Clone, Debug)]
pub(crate) enum Conversion {
    /// Lines are trimmed and joined.
    SingleLine,
    /// Separated values become a JSON object.
    Csv(Csv),
    /// The groups of a regular expression become a JSON object.
    Log(LogPattern),
}

/// The record does not have the format that the flow configures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FormatMismatch;

/// A converted record.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Converted<'a> {
    pub(crate) data: Cow<'a, [u8]>,
    /// Whether CSV values were omitted because they have no name.
    pub(crate) has_extra_values: bool,
}

/// Applies all conversions in order.
pub(crate) fn convert<'a>(
    steps: &[Conversion],
    record: &'a [u8],
) -> Result<Converted<'a>, FormatMismatch> {
    let (mut record, mut has_extra_values) = (Cow::Borrowed(record), false);
    for step in steps {
        let text = std::str::from_utf8(&record).map_err(|_| FormatMismatch)?;
        let converted = match step {
            Conversion::SingleLine => text.lines().map(str::trim).collect(),
            Conversion::Csv(csv) => {
                let (json, has_extra) = csv.to_json(text);
                has_extra_values |= has_extra;
                json
            }
            Conversion::Log(pattern) => pattern.to_json(text).ok_or(FormatMismatch)?,
        };
        record = Cow::Owned(converted.into_bytes());
    }
    Ok(Converted {
        data: record,
        has_extra_values,
    })
}

/// A JSON object with its members in this order.
fn object<'a>(members: impl Iterator<Item = (&'a str, Option<Cow<'a, str>>)>) -> String {
    let mut text = String::from("{");
    for (name, value) in members {
        if text.len() > 1 {
            text.push(',');
        }
        text.push_str(&serde_json::Value::from(name).to_string());
        text.push(':');
        text.push_str(&serde_json::Value::from(value.map(Cow::into_owned)).to_string());
    }
    text.push('}');
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn csv() -> Conversion {
        Conversion::Csv(Csv::new(vec!["a".to_owned(), "b".to_owned()], ","))
    }

    #[test]
    fn conversions_are_applied_in_order() {
        let steps = [Conversion::SingleLine, csv()];
        let record = convert(&steps, b"  1,\n  2  \n").unwrap().data;
        assert_eq!(record, &br#"{"a":"1","b":"2"}"#[..]);
    }

    #[test]
    fn record_is_unchanged_without_conversions() {
        assert_eq!(convert(&[], b"\xff\n").unwrap().data, &b"\xff\n"[..]);
        assert_eq!(convert(&[csv()], b"\xff"), Err(FormatMismatch));
    }
}
