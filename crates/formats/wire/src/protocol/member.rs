//! Readers for each type of structure member in JSON and CBOR, and the two types that the protocols encode differently:
//! blobs and timestamps.
//!
//! An absent or `null` member is `None`. Validation checks required members later.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use levada_types::Timestamp;
use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde::ser::{Serialize, Serializer};

use super::cbor;
use super::json::{self, JsonStructure};

/// A kind of member that a request may have.
pub trait Member<'de>: Sized {
    /// Reads the member. A type mismatch gives AWS's error message.
    fn read<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error>;
}

/// For `deserialize_with`.
pub fn read<'de, D: Deserializer<'de>, T: Member<'de>>(d: D) -> Result<T, D::Error> {
    T::read(d)
}

/// For `skip_serializing_if`: decides whether a response member is omitted.
pub trait Absent {
    /// Whether the member is omitted.
    fn is_absent(&self) -> bool {
        false
    }
}

impl<T> Absent for Option<T> {
    fn is_absent(&self) -> bool {
        self.is_none()
    }
}

impl<T: Absent> Absent for Box<T> {
    fn is_absent(&self) -> bool {
        (**self).is_absent()
    }
}

/// Implements [`Absent`] for types that are never omitted.
macro_rules! always_present {
    ($($kind:ty),*) => { $(impl Absent for $kind {})* };
}
always_present!(String, &'static str, bool, u32, u64, Blob, EpochTime);

impl<T> Absent for Vec<T> {}

impl<'de> Member<'de> for Option<String> {
    fn read<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        let in_json = d.is_human_readable();
        d.deserialize_any(StringVisitor { in_json })
    }
}

/// Reads a string without coercion. Kinesis was recorded to reject numbers and booleans here, which SQS accepts.
struct StringVisitor {
    in_json: bool,
}

impl StringVisitor {
    /// The error for a wrong type. It names the token type in JSON, and the value in CBOR.
    fn type_error<E: Error>(&self, token: &str, value: impl fmt::Display) -> E {
        if self.in_json {
            E::custom(format_args!("{token} can not be converted to a String"))
        } else {
            E::custom(format_args!(
                "'{value}' can not be converted to a CharSequence"
            ))
        }
    }
}

impl<'de> Visitor<'de> for StringVisitor {
    type Value = Option<String>;
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        Ok(Some(text.to_owned()))
    }
    fn visit_string<E: Error>(self, text: String) -> Result<Self::Value, E> {
        Ok(Some(text))
    }
    fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }
    fn visit_none<E: Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }
    fn visit_bool<E: Error>(self, v: bool) -> Result<Self::Value, E> {
        Err(self.type_error(if v { "TRUE_VALUE" } else { "FALSE_VALUE" }, v))
    }
    fn visit_i64<E: Error>(self, v: i64) -> Result<Self::Value, E> {
        Err(self.type_error("NUMBER_VALUE", v))
    }
    fn visit_u64<E: Error>(self, v: u64) -> Result<Self::Value, E> {
        Err(self.type_error("NUMBER_VALUE", v))
    }
    fn visit_f64<E: Error>(self, v: f64) -> Result<Self::Value, E> {
        Err(self.type_error("DECIMAL_VALUE", v))
    }
    fn visit_seq<A: SeqAccess<'de>>(self, _: A) -> Result<Self::Value, A::Error> {
        Err(A::Error::custom(json::LIST_FOUND))
    }
    fn visit_map<A: MapAccess<'de>>(self, _: A) -> Result<Self::Value, A::Error> {
        Err(A::Error::custom(json::MAP_FOUND))
    }
}

impl<'de> Member<'de> for Option<i64> {
    fn read<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        json::opt_int(d)
    }
}

impl<'de> Member<'de> for Option<Vec<String>> {
    fn read<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        json::opt_texts(d)
    }
}

impl<'de> Member<'de> for Option<BTreeMap<String, String>> {
    fn read<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        json::opt_text_map(d)
    }
}

impl<'de, T: Deserialize<'de> + JsonStructure> Member<'de> for Option<Vec<T>> {
    fn read<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        json::opt_list(d)
    }
}

impl<'de, T: Deserialize<'de> + JsonStructure> Member<'de> for Option<T> {
    fn read<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        json::opt_structure(d)
    }
}

impl<'de> Member<'de> for Option<bool> {
    fn read<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        struct V;
        impl<'de> Visitor<'de> for V {
            type Value = Option<bool>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a boolean")
            }
            fn visit_bool<E: Error>(self, v: bool) -> Result<Self::Value, E> {
                Ok(Some(v))
            }
            fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
                Ok(None)
            }
            fn visit_none<E: Error>(self) -> Result<Self::Value, E> {
                Ok(None)
            }
            fn visit_str<E: Error>(self, _: &str) -> Result<Self::Value, E> {
                Err(E::custom("STRING_VALUE can not be converted to a Boolean"))
            }
            fn visit_u64<E: Error>(self, _: u64) -> Result<Self::Value, E> {
                Err(E::custom("NUMBER_VALUE can not be converted to a Boolean"))
            }
            fn visit_i64<E: Error>(self, _: i64) -> Result<Self::Value, E> {
                Err(E::custom("NUMBER_VALUE can not be converted to a Boolean"))
            }
            fn visit_f64<E: Error>(self, _: f64) -> Result<Self::Value, E> {
                Err(E::custom("DECIMAL_VALUE can not be converted to a Boolean"))
            }
            fn visit_seq<A: SeqAccess<'de>>(self, _: A) -> Result<Self::Value, A::Error> {
                Err(A::Error::custom(json::LIST_FOUND))
            }
            fn visit_map<A: MapAccess<'de>>(self, _: A) -> Result<Self::Value, A::Error> {
                Err(A::Error::custom(json::MAP_FOUND))
            }
        }
        d.deserialize_any(V)
    }
}

/// The maximum number of characters of a value that an error quotes. AWS's limit is unknown.
pub(crate) const QUOTED_CHARS_MAX: usize = 4_096;

/// Bytes: base64 in JSON, a byte string in CBOR.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Blob(pub Bytes);

impl Serialize for Blob {
    /// For JSON, the formatter converts the bytes to base64.
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.serialize_bytes(&self.0)
    }
}

impl<'de> Member<'de> for Option<Blob> {
    fn read<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        struct V;
        impl Visitor<'_> for V {
            type Value = Option<Blob>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a byte string")
            }
            fn visit_bytes<E: Error>(self, v: &[u8]) -> Result<Self::Value, E> {
                Ok(Some(Blob(Bytes::copy_from_slice(v))))
            }
            fn visit_byte_buf<E: Error>(self, v: Vec<u8>) -> Result<Self::Value, E> {
                Ok(Some(Blob(v.into())))
            }
            fn visit_none<E: Error>(self) -> Result<Self::Value, E> {
                Ok(None)
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
                // Truncate the value, so that a large record does not cause a large error.
                let formatted: String = text.chars().take(QUOTED_CHARS_MAX).collect();
                Err(E::custom(format_args!(
                    "'{formatted}' can not be converted to a ByteBuffer"
                )))
            }
        }
        if d.is_human_readable() {
            // AWS returns no message for invalid base64.
            let text = json::opt_text(d)?;
            let bytes =
                text.map(|text| json::from_base64(text).ok_or_else(|| D::Error::custom("")));
            Ok(bytes.transpose()?.map(Blob))
        } else {
            d.deserialize_any(V)
        }
    }
}

/// A timestamp on the wire: fractional seconds in JSON, tagged milliseconds in CBOR. A client may send any value,
/// including one before 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EpochTime {
    /// Milliseconds since 1970-01-01T00:00:00Z.
    pub millis: i64,
}

impl From<Timestamp> for EpochTime {
    fn from(time: Timestamp) -> Self {
        let millis = i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        Self { millis }
    }
}

impl From<EpochTime> for Timestamp {
    /// Clamps earlier times to the epoch, because no record is older.
    fn from(time: EpochTime) -> Self {
        Self::from_millis(u64::try_from(time.millis).unwrap_or(0))
    }
}

impl Serialize for EpochTime {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        if s.is_human_readable() {
            s.serialize_f64(self.millis as f64 / 1000.0)
        } else {
            cbor::write_epoch_millis(self.millis, s)
        }
    }
}

/// Rounds to the nearest millisecond, saturating. NaN becomes zero.
pub(super) fn millis_of_secs(secs: f64) -> i64 {
    (secs * 1000.0).round() as i64
}

impl<'de> Member<'de> for Option<EpochTime> {
    fn read<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        struct V;
        impl<'de> Visitor<'de> for V {
            type Value = Option<i64>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a timestamp")
            }
            fn visit_u64<E: Error>(self, secs: u64) -> Result<Self::Value, E> {
                Ok(Some(
                    i64::try_from(secs).unwrap_or(i64::MAX).saturating_mul(1000),
                ))
            }
            fn visit_i64<E: Error>(self, secs: i64) -> Result<Self::Value, E> {
                Ok(Some(secs.saturating_mul(1000)))
            }
            fn visit_f64<E: Error>(self, secs: f64) -> Result<Self::Value, E> {
                Ok(Some(millis_of_secs(secs)))
            }
            fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
                Ok(None)
            }
            fn visit_str<E: Error>(self, _: &str) -> Result<Self::Value, E> {
                Err(E::custom(
                    "STRING_VALUE can not be converted to a Timestamp",
                ))
            }
            fn visit_bool<E: Error>(self, v: bool) -> Result<Self::Value, E> {
                let token = if v { "TRUE_VALUE" } else { "FALSE_VALUE" };
                Err(E::custom(format_args!(
                    "{token} can not be converted to a Timestamp"
                )))
            }
            fn visit_seq<A: SeqAccess<'de>>(self, _: A) -> Result<Self::Value, A::Error> {
                Err(A::Error::custom(json::LIST_FOUND))
            }
            fn visit_map<A: MapAccess<'de>>(self, _: A) -> Result<Self::Value, A::Error> {
                Err(A::Error::custom(json::MAP_FOUND))
            }
        }
        let millis = if d.is_human_readable() {
            d.deserialize_any(V)?
        } else {
            cbor::read_epoch_millis(d)?
        };
        Ok(millis.map(|millis| EpochTime { millis }))
    }
}
