//! Conversions between Rust types and [`Value`].
//!
//! Reading is lenient, because stored rows may hold members that were never validated. Requests are validated first,
//! so nothing in them is coerced or dropped here.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;
use levada_types::Timestamp;
use serde::{Deserialize, Deserializer};

use crate::value::{Entries, Value, parse_base64, parse_boolean, position};

/// A type that can be read from a [`Value`].
pub trait FromValue: Sized {
    /// Whether the type's default is an arbitrary variant, which must not replace an unknown one.
    const IS_ENUM: bool = false;

    /// Returns `None` if the value has no obvious equivalent in this type.
    fn from_value(value: Value) -> Option<Self>;
}

/// A type that can be written as a [`Value`].
pub trait ToValue {
    /// Copies it into a tree. Blobs are shared.
    fn to_value(&self) -> Value;
}

/// For `#[serde(default, deserialize_with = "levada_shapes::lenient")]`: an unreadable value becomes the default.
///
/// # Errors
/// The document has a syntax error.
pub fn lenient<'de, D: Deserializer<'de>, T: FromValue + Default>(
    parser: D,
) -> Result<T, D::Error> {
    Ok(T::from_value(Value::deserialize(parser)?).unwrap_or_default())
}

/// A generated struct.
pub trait Structure {
    /// Takes each of its members from `fields`.
    fn from_fields(fields: &mut Fields) -> Self;
}

/// The members of a structure that is being read.
pub struct Fields {
    entries: Entries,
    has_unknown_enum: bool,
}

impl Fields {
    const fn new(entries: Entries) -> Self {
        Self {
            entries,
            has_unknown_enum: false,
        }
    }

    /// Moves a member out. Returns the default if it is absent or unreadable.
    #[inline(never)]
    pub fn take<T: FromValue + Default>(&mut self, name: &str) -> T {
        let member = self.remove(name).map(T::from_value);
        self.has_unknown_enum |= T::IS_ENUM && matches!(member, Some(None));
        member.flatten().unwrap_or_default()
    }

    fn remove(&mut self, name: &str) -> Option<Value> {
        let at = position(&self.entries, name)?;
        Some(std::mem::take(&mut self.entries[at].1)).filter(|value| !matches!(value, Value::Null))
    }
}

/// Reads an outermost structure, which cannot be dropped.
pub fn build<T: Structure>(value: Value) -> T {
    T::from_fields(&mut Fields::new(value.into_entries().unwrap_or_default()))
}

/// Writes the members that are set.
pub fn structure(names: &[&'static str], members: &[&dyn ToValue]) -> Value {
    let entries = names
        .iter()
        .zip(members)
        .map(|(name, member)| (Cow::Borrowed(*name), member.to_value()));
    Value::Structure(
        entries
            .filter(|(_, value)| !matches!(value, Value::Null))
            .collect(),
    )
}

impl<T: Structure> FromValue for T {
    fn from_value(value: Value) -> Option<Self> {
        let mut fields = Fields::new(value.into_entries()?);
        let structure = T::from_fields(&mut fields);
        (!fields.has_unknown_enum).then_some(structure)
    }
}

/// The input or output of an operation that has none.
impl Structure for () {
    fn from_fields(_: &mut Fields) {}
}

impl ToValue for () {
    fn to_value(&self) -> Value {
        Value::Null
    }
}

impl<T: FromValue> FromValue for Option<T> {
    fn from_value(value: Value) -> Option<Self> {
        Some(T::from_value(value))
    }
}

impl<T: ToValue> ToValue for Option<T> {
    fn to_value(&self) -> Value {
        self.as_ref().map_or(Value::Null, T::to_value)
    }
}

impl<T: FromValue> FromValue for Vec<T> {
    fn from_value(value: Value) -> Option<Self> {
        let Value::List(items) = value else {
            return None;
        };
        // A loop instantiates far less code per element type than an iterator chain.
        let mut list = Self::with_capacity(items.len());
        for item in items {
            if let Some(item) = T::from_value(item) {
                list.push(item);
            }
        }
        Some(list)
    }
}

impl<T: ToValue> ToValue for Vec<T> {
    fn to_value(&self) -> Value {
        let mut items = Vec::with_capacity(self.len());
        for item in self {
            items.push(item.to_value());
        }
        Value::List(items)
    }
}

impl<K: FromValue + Ord, V: FromValue> FromValue for BTreeMap<K, V> {
    fn from_value(value: Value) -> Option<Self> {
        let mut map = Self::new();
        for (key, value) in value.into_entries()? {
            let key = K::from_value(Value::String(key.into_owned()));
            if let (Some(key), Some(value)) = (key, V::from_value(value)) {
                map.insert(key, value);
            }
        }
        Some(map)
    }
}

impl<K: AsRef<str>, V: ToValue> ToValue for BTreeMap<K, V> {
    fn to_value(&self) -> Value {
        let entry = |(key, value): (&K, &V)| (key.as_ref().to_owned().into(), value.to_value());
        Value::Map(self.iter().map(entry).collect())
    }
}

/// Implements both traits from an expression that writes `$this` and match arms that read a value.
macro_rules! scalar {
    ($type:ty, |$this:ident| $write:expr, { $($arms:tt)* }) => {
        impl ToValue for $type {
            fn to_value(&self) -> Value {
                let $this = self;
                $write
            }
        }

        impl FromValue for $type {
            fn from_value(value: Value) -> Option<Self> {
                match value { $($arms)* }
            }
        }
    };
}

scalar!(String, |text| Value::String(text.clone()), {
    Value::String(text) => Some(text),
    Value::Boolean(flag) => Some(flag.to_string()),
    Value::Integer(number) => Some(number.to_string()),
    Value::Double(number) => Some(number.to_string()),
    _ => None,
});
scalar!(bool, |flag| Value::Boolean(*flag), {
    Value::Boolean(flag) => Some(flag),
    other => parse_boolean(other.as_str()?),
});
scalar!(i64, |number| Value::Integer(*number), {
    Value::String(text) => text.parse().ok(),
    other => other.as_integer(),
});
scalar!(u32, |number| Value::Integer((*number).into()), {
    value => i64::from_value(value)?.try_into().ok(),
});
scalar!(u64, |number| Value::Integer((*number).try_into().unwrap_or(i64::MAX)), {
    value => i64::from_value(value)?.try_into().ok(),
});
scalar!(f64, |number| Value::Double(*number), {
    Value::String(text) => text.parse().ok(),
    other => other.as_double(),
});
scalar!(Bytes, |bytes| Value::Blob(bytes.clone()), {
    Value::Blob(bytes) => Some(bytes),
    other => parse_base64(other.as_str()?),
});
scalar!(Timestamp, |time| Value::Timestamp(*time), {
    value => value.as_timestamp(),
});
scalar!(serde_json::Value, |json| Value::deserialize(json).unwrap_or_default(), {
    value => serde_json::to_value(value).ok(),
});
