//! Compares one field of a JSON document while parsing it, without building a tree.

use std::fmt;

use serde::de::{
    Deserialize as _, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor,
};

/// The deepest nesting that is searched. It limits stack use.
const DEPTH_MAX: u8 = 32;

/// A path and the value expected there. An empty value matches any document that has the field.
#[derive(Debug)]
pub(super) struct Field {
    /// Keys and array indexes, separated by dots.
    path: String,
    /// In lowercase.
    value: String,
}

impl Field {
    pub(super) fn new(path: &str, value: &str) -> Result<Self, String> {
        let is_balanced = path.matches('[').count() == path.matches(']').count();
        let dotted = path
            .replace("[*]", "")
            .replace("[]", "")
            .replace('[', ".")
            .replace([']', '"', '\''], "");
        let dotted = dotted
            .strip_prefix("$.")
            .or(dotted.strip_prefix('.'))
            .unwrap_or(&dotted);
        if !is_balanced || dotted.split('.').any(str::is_empty) {
            return Err(format!(
                "invalid JSON field {path:?}: use a path such as order.items[0].sku"
            ));
        }
        Ok(Self {
            path: dotted.to_owned(),
            value: value.to_lowercase(),
        })
    }

    pub(super) fn matches(&self, body: &[u8]) -> bool {
        let probe = Probe {
            path: &self.path,
            value: &self.value,
            depth: 0,
        };
        probe.parse(&body[levada_types::bom_len(body)..])
    }

    /// The first occurrence of the path's last key, for excerpts.
    pub(super) fn offset_in(&self, body: &[u8]) -> usize {
        let key = format!("\"{}", self.path.rsplit('.').next().unwrap_or_default());
        body.windows(key.len())
            .position(|window| window == key.as_bytes())
            .unwrap_or(0)
    }
}

/// Visits a value with the remainder of the path.
#[derive(Clone, Copy)]
struct Probe<'a> {
    path: &'a str,
    value: &'a str,
    depth: u8,
}

impl Probe<'_> {
    fn parse(self, json: &[u8]) -> bool {
        self.deserialize(&mut serde_json::Deserializer::from_slice(json))
            .unwrap_or(false)
    }

    /// The probe for a member, if the path starts with its key. A key can contain dots.
    fn enter(self, key: &str) -> Option<Self> {
        let path = match self.path.strip_prefix(key).filter(|_| !key.is_empty())? {
            "" => "",
            rest => rest.strip_prefix('.')?,
        };
        Some(Self { path, ..self })
    }

    fn is_integer(self, number: i128) -> bool {
        match self.value.parse::<i128>() {
            Ok(expected) => self.path.is_empty() && expected == number,
            Err(_) => self.is_float(number as f64),
        }
    }

    fn is_float(self, number: f64) -> bool {
        self.path.is_empty() && self.value.parse::<f64>() == Ok(number)
    }
}

impl<'de> DeserializeSeed<'de> for Probe<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<bool, D::Error> {
        let exists = self.path.is_empty() && self.value.is_empty();
        if exists || self.depth == DEPTH_MAX {
            return IgnoredAny::deserialize(json).map(|_| exists);
        }
        json.deserialize_any(Self {
            depth: self.depth + 1,
            ..self
        })
    }
}

impl<'de> Visitor<'de> for Probe<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<bool, E> {
        Ok(self.path.is_empty() && self.value == "null")
    }

    fn visit_bool<E>(self, value: bool) -> Result<bool, E> {
        Ok(self.path.is_empty() && self.value.parse::<bool>() == Ok(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<bool, E> {
        Ok(self.is_integer(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<bool, E> {
        Ok(self.is_integer(value.into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<bool, E> {
        Ok(self.is_float(value))
    }

    fn visit_str<E>(self, text: &str) -> Result<bool, E> {
        if !self.path.is_empty() {
            // Envelopes carry their payload as JSON in a string.
            return Ok(self.parse(text.as_bytes()));
        }
        let text = text.to_lowercase();
        let unquoted = self
            .value
            .strip_prefix('"')
            .and_then(|rest| rest.strip_suffix('"'));
        Ok(text == self.value || unquoted == Some(text.as_str()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<bool, A::Error> {
        let (first, path) = self.path.split_once('.').unwrap_or((self.path, ""));
        let requested_index = first.parse::<usize>().ok();
        let probe = if requested_index.is_some() {
            Self { path, ..self }
        } else {
            self
        };
        let (mut index, mut found) = (0, false);
        while let Some(matches) = items.next_element_seed(probe)? {
            found |=
                matches && requested_index.is_none_or(|requested_index| requested_index == index);
            index += 1;
        }
        Ok(found)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<bool, A::Error> {
        let mut found = false;
        while let Some(key) = members.next_key::<String>()? {
            found |= match self.enter(&key) {
                Some(probe) => members.next_value_seed(probe)?,
                None => members.next_value::<IgnoredAny>().map(|_| false)?,
            };
        }
        Ok(found)
    }
}
