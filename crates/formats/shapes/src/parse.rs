//! Parses JSON and CBOR into a [`Value`] within a memory limit. The underlying parsers limit the depth.

use std::borrow::Cow;
use std::cell::Cell;
use std::fmt;

use bytes::Bytes;
use levada_wire::AwsError;
use levada_wire::protocol::cbor;
use levada_wire::protocol::tree::TREE_BYTES_MAX;
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, EnumAccess, Error, IgnoredAny, MapAccess,
    SeqAccess, VariantAccess, Visitor,
};

use crate::schema::{ErrorFn, Kind, Member};
use crate::value::{Value, parse_base64};

/// Estimated memory of one value in a collection, besides its strings.
const VALUE_BYTES: usize = 64;
/// Estimated memory of a list's initial capacity.
const LIST_BYTES: usize = 128;
/// Estimated memory of an object, including the struct or map that it becomes.
const OBJECT_BYTES: usize = 512;
const TOO_LARGE: &str =
    "The request has too many objects and values. Split it into smaller requests.";

/// Parses a JSON object that is expected to be of `kind`.
pub(crate) fn json(body: &[u8], kind: Kind, error: ErrorFn) -> Result<Value, AwsError> {
    let budget = &Cell::new(TREE_BYTES_MAX);
    let mut parser = serde_json::Deserializer::from_slice(body);
    let parsed = Seed { kind, budget }.deserialize(&mut parser);
    match parsed {
        Ok(value @ Value::Structure(_)) if parser.end().is_ok() => Ok(value),
        _ if budget.get() == 0 => Err(error(TOO_LARGE.to_owned())),
        _ => Err(error("Could not parse request body into json.".to_owned())),
    }
}

/// Parses a CBOR map.
pub(crate) fn cbor(body: &[u8]) -> Result<Value, AwsError> {
    struct Limited(Value);

    impl<'de> Deserialize<'de> for Limited {
        fn deserialize<D: Deserializer<'de>>(parser: D) -> Result<Self, D::Error> {
            document(parser, TREE_BYTES_MAX).map(Self)
        }
    }

    cbor::from_slice(body).map(|Limited(value)| value)
}

/// For stored data, which must always be readable, so there is no memory limit.
impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(parser: D) -> Result<Self, D::Error> {
        document(parser, usize::MAX)
    }
}

fn document<'de, D: Deserializer<'de>>(parser: D, bytes_max: usize) -> Result<Value, D::Error> {
    Seed {
        kind: Kind::Document,
        budget: &Cell::new(bytes_max),
    }
    .deserialize(parser)
}

/// Reads any value. The expected `kind` is not enforced; it lets blobs and member names be read without a copy.
#[derive(Clone, Copy)]
struct Seed<'a> {
    kind: Kind,
    budget: &'a Cell<usize>,
}

impl Seed<'_> {
    fn reserve<E: Error>(self, bytes: usize) -> Result<(), E> {
        self.budget.set(self.budget.get().saturating_sub(bytes));
        match self.budget.get() {
            0 => Err(E::custom(TOO_LARGE)),
            _ => Ok(()),
        }
    }

    fn element(self) -> Self {
        let kind = match self.kind {
            Kind::List(element) | Kind::Map(_, element) => element.kind,
            _ => Kind::Document,
        };
        Self { kind, ..self }
    }
}

impl<'de> DeserializeSeed<'de> for Seed<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Value, D::Error> {
        self.reserve(VALUE_BYTES)?;
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Seed<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Value, E> {
        Ok(Value::Boolean(flag))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(match self.kind {
            Kind::Double => Value::Double(number as f64),
            _ => Value::Integer(number),
        })
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Value, E> {
        match i64::try_from(number) {
            Ok(number) => self.visit_i64(number),
            Err(_) => self.visit_f64(number as f64),
        }
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value, E> {
        Ok(Value::Double(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        let decoded = match (self.kind, text) {
            (Kind::Blob, _) => parse_base64(text).map(Value::Blob),
            (Kind::Double, "NaN" | "Infinity" | "-Infinity") => {
                text.parse().ok().map(Value::Double)
            }
            _ => None,
        };
        Ok(decoded.unwrap_or_else(|| Value::String(text.to_owned())))
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Value, E> {
        Ok(Value::Blob(Bytes::copy_from_slice(bytes)))
    }

    /// A tagged CBOR value, such as a timestamp. The schema makes the tag redundant.
    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<Value, A::Error> {
        tagged.variant::<IgnoredAny>()?.1.newtype_variant_seed(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        self.reserve(LIST_BYTES)?;
        let mut items = Vec::new();
        while let Some(item) = list.next_element_seed(self.element())? {
            items.push(item);
        }
        Ok(Value::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        self.reserve(OBJECT_BYTES)?;
        let members = match self.kind {
            Kind::Structure(members) => members,
            _ => &[],
        };
        let mut entries = Vec::new();
        while let Some((name, kind)) = map.next_key_seed(Key(members))? {
            let seed = kind.map_or(self.element(), |kind| Self { kind, ..self });
            entries.push((name, map.next_value_seed(seed)?));
        }
        Ok(Value::Structure(entries))
    }
}

/// Reads an object's key, and the type of its value if it names one of these members.
struct Key(&'static [Member]);

impl<'de> DeserializeSeed<'de> for Key {
    type Value = (Cow<'static, str>, Option<Kind>);

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Self::Value, D::Error> {
        parser.deserialize_any(self)
    }
}

impl Visitor<'_> for Key {
    type Value = (Cow<'static, str>, Option<Kind>);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string key")
    }

    fn visit_str<E>(self, name: &str) -> Result<Self::Value, E> {
        Ok(match self.0.iter().find(|member| member.name == name) {
            Some(member) => (member.name.into(), Some(member.shape.kind)),
            None => (name.to_owned().into(), None),
        })
    }
}
