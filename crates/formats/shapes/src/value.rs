//! The tree through which every generated type is decoded and encoded.

use std::borrow::Cow;
use std::fmt;

use bytes::Bytes;
use levada_types::Timestamp;
use levada_types::calendar::iso8601_ms;

/// 9999-12-31T00:00:00Z. SDKs fail to parse later years.
const TIMESTAMP_MILLIS_MAX: u64 = 253_402_214_400_000;

/// Named values in order. If a name repeats, the last one counts.
pub(crate) type Entries = Vec<(Cow<'static, str>, Value)>;

/// A value in AWS's data model, independent of the protocol.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Value {
    /// An absent value.
    #[default]
    Null,
    /// A boolean.
    Boolean(bool),
    /// An integer of any width.
    Integer(i64),
    /// A floating-point number.
    Double(f64),
    /// A string or an enum value.
    String(String),
    /// Binary data.
    Blob(Bytes),
    /// A point in time. Parsers produce a number or a string instead.
    Timestamp(Timestamp),
    /// A list.
    List(Vec<Value>),
    /// A map. Parsers produce a structure instead, because JSON and CBOR do not distinguish the two.
    Map(Entries),
    /// The members of a structure.
    Structure(Entries),
}

impl Value {
    /// The string, if the value is one.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::String(text) => Some(text),
            _ => None,
        }
    }

    pub(crate) fn as_integer(&self) -> Option<i64> {
        match *self {
            Self::Integer(number) => Some(number),
            Self::Double(number) if number.fract() == 0.0 && number.abs() < i64::MAX as f64 => {
                Some(number as i64)
            }
            _ => None,
        }
    }

    pub(crate) fn as_double(&self) -> Option<f64> {
        match *self {
            Self::Integer(number) => Some(number as f64),
            Self::Double(number) => Some(number),
            _ => None,
        }
    }

    pub(crate) fn as_timestamp(&self) -> Option<Timestamp> {
        match self {
            Self::Timestamp(time) => Some(*time),
            Self::String(text) => parse_timestamp(text),
            number => from_seconds(number.as_double()?),
        }
    }

    pub(crate) fn into_entries(self) -> Option<Entries> {
        match self {
            Self::Map(entries) | Self::Structure(entries) => Some(entries),
            _ => None,
        }
    }

    /// Whether the value is false, has no content, or is a structure of such values.
    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::Null | Self::Boolean(false) => true,
            Self::String(text) => text.is_empty(),
            Self::Blob(bytes) => bytes.is_empty(),
            Self::List(items) => items.is_empty(),
            Self::Structure(entries) => entries.iter().all(|(_, value)| value.is_empty()),
            _ => false,
        }
    }
}

/// The index of the entry that counts for `name`.
pub(crate) fn position(entries: &Entries, name: &str) -> Option<usize> {
    entries.iter().rposition(|(key, _)| key == name)
}

/// Parses epoch seconds or ISO 8601, in UTC unless it has an offset. Clamps the result to the years 1970 to 9999.
pub fn parse_timestamp(text: &str) -> Option<Timestamp> {
    if let Ok(seconds) = text.parse() {
        return from_seconds(seconds);
    }
    from_seconds(iso8601_ms(text)? as f64 / 1_000.0)
}

fn from_seconds(seconds: f64) -> Option<Timestamp> {
    // The cast saturates.
    let millis = ((seconds * 1_000.0).round() as u64).min(TIMESTAMP_MILLIS_MAX);
    seconds.is_finite().then(|| Timestamp::from_millis(millis))
}

pub(crate) fn parse_boolean(text: &str) -> Option<bool> {
    text.to_ascii_lowercase().parse().ok()
}

/// Padding is optional, because some clients omit it.
pub(crate) fn parse_base64(text: &str) -> Option<Bytes> {
    let padded = base64_simd::STANDARD.decode_to_vec(text);
    let bytes = padded.or_else(|_| base64_simd::STANDARD_NO_PAD.decode_to_vec(text));
    bytes.ok().map(Bytes::from)
}

/// Formats a structure without the content of blobs and of the members named in `sensitive`.
pub fn debug(
    f: &mut fmt::Formatter<'_>,
    name: &str,
    value: Value,
    sensitive: &[&str],
) -> fmt::Result {
    write!(f, "{name} {:?}", Redacted(&value, sensitive))
}

struct Redacted<'a>(&'a Value, &'a [&'a str]);

impl fmt::Debug for Redacted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(value, sensitive) = *self;
        match value {
            Value::String(text) => text.fmt(f),
            Value::Blob(bytes) => write!(f, "<{} bytes>", bytes.len()),
            Value::List(items) => f
                .debug_list()
                .entries(items.iter().map(|item| Self(item, sensitive)))
                .finish(),
            Value::Map(entries) | Value::Structure(entries) => {
                let mut map = f.debug_map();
                for (name, value) in entries {
                    if sensitive.contains(&name.as_ref()) {
                        map.entry(name, &format_args!("<redacted>"));
                    } else {
                        map.entry(name, &Self(value, sensitive));
                    }
                }
                map.finish()
            }
            scalar => scalar.fmt(f),
        }
    }
}
