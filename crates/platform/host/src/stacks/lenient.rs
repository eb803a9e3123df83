//! Deserializes properties as CloudFormation does: strings, numbers and booleans convert to each other.
//!
//! An unsupported property or invalid value is recorded and reading continues, so that one check reports all of them.

use std::cell::RefCell;

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeOwned, Error as _, IntoDeserializer, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};
use serde_json::{Error, Value};

/// The placeholder for a value that is unknown until another resource has been deployed. It is valid for any scalar or list.
pub const UNRESOLVED: &str = "{{changeSet:KNOWN_AFTER_APPLY}}";

const ERROR_PREFIX: &str = "property ";

/// Reads properties. The result contains defaults in place of the values that `errors` reports.
pub fn read<T: DeserializeOwned>(value: &Value, errors: &mut Vec<String>) -> Option<T> {
    let found = RefCell::default();
    let result = T::deserialize(Reader {
        value,
        path: String::new(),
        errors: &found,
    });
    errors.append(&mut found.into_inner());
    result.map_err(|error| errors.push(error.to_string())).ok()
}

/// The text of a string, number or boolean.
pub(super) fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

struct Reader<'a> {
    value: &'a Value,
    path: String,
    errors: &'a RefCell<Vec<String>>,
}

impl<'a> Reader<'a> {
    fn child(&self, name: &str, value: &'a Value) -> Self {
        let separator = if self.path.is_empty() { "" } else { "." };
        Self {
            value,
            path: format!("{}{separator}{name}", self.path),
            errors: self.errors,
        }
    }

    fn report(&self, problem: &str) {
        self.errors
            .borrow_mut()
            .push(format!("{ERROR_PREFIX}{} {problem}", self.path));
    }

    fn report_type(&self, expected: &str) {
        if self.value != UNRESOLVED {
            self.report(&format!("must be {expected}"));
        }
    }

    fn parse<T>(&self, expected: &str, parse: &dyn Fn(&str) -> Option<T>) -> Option<T> {
        let parsed = scalar(self.value).and_then(|text| parse(&text));
        if parsed.is_none() {
            self.report_type(expected);
        }
        parsed
    }

    fn items(&self) -> Vec<Self> {
        if !self.value.is_array() {
            self.report_type("a list");
        }
        let items = self.value.as_array().into_iter().flatten().enumerate();
        items
            .map(|(index, item)| self.child(&index.to_string(), item))
            .collect()
    }

    fn members(&self, supported: Option<&[&str]>) -> Vec<(&'a str, Self)> {
        if !self.value.is_object() {
            self.report_type("an object");
        }
        let mut members = Vec::new();
        for (name, value) in self.value.as_object().into_iter().flatten() {
            let child = self.child(name, value);
            if supported.is_some_and(|names| !names.contains(&name.as_str())) {
                child.report("is not supported");
            } else if !value.is_null() {
                members.push((name.as_str(), child));
            }
        }
        members
    }

    /// Adds the path to an error that has none yet.
    fn locate(&self, error: Error) -> Error {
        let message = error.to_string();
        if let Some(name) = message.strip_prefix("missing field ") {
            let missing = self.child(name.trim_matches('`'), self.value);
            Error::custom(format!("{ERROR_PREFIX}{} is required", missing.path))
        } else if message.starts_with(ERROR_PREFIX) || self.path.is_empty() {
            error
        } else {
            Error::custom(format!("{ERROR_PREFIX}{}: {message}", self.path))
        }
    }
}

fn parse_boolean(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" => Some(true),
        "false" | "no" | "off" => Some(false),
        _ => None,
    }
}

fn parse_integer(text: &str) -> Option<i64> {
    let text = text.trim();
    text.strip_suffix(".0").unwrap_or(text).parse().ok()
}

impl<'de> IntoDeserializer<'de, Error> for Reader<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! forward {
    ($target:ident: $($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.$target(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for Reader<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.value.deserialize_any(visitor)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(
            self.parse("true or false", &parse_boolean)
                .unwrap_or_default(),
        )
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let number = self.parse("an integer", &parse_integer);
        visitor
            .visit_i64(number.unwrap_or_default())
            .map_err(|error| self.locate(error))
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let parse = |text: &str| {
            text.trim()
                .parse::<f64>()
                .ok()
                .filter(|number| number.is_finite())
        };
        visitor.visit_f64(self.parse("a number", &parse).unwrap_or_default())
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_string(
            self.parse("a string", &|text| Some(text.to_owned()))
                .unwrap_or_default(),
        )
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(SeqDeserializer::new(self.items().into_iter()))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(MapDeserializer::new(self.members(None).into_iter()))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let members = MapDeserializer::new(self.members(Some(fields)).into_iter());
        visitor
            .visit_map(members)
            .map_err(|error| self.locate(error))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let expected = format!("one of {}", variants.join(", "));
        let variant = self.parse(&expected, &|text| {
            variants.iter().find(|name| **name == text)
        });
        let variant: &str = variant.or(variants.first()).copied().unwrap_or_default();
        visitor.visit_enum(variant.into_deserializer())
    }

    forward!(deserialize_i64: deserialize_i8 deserialize_i16 deserialize_i32);
    forward!(deserialize_i64: deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64);
    forward!(deserialize_f64: deserialize_f32);
    forward!(deserialize_string: deserialize_str);
    forward_to_deserialize_any!(char bytes byte_buf unit unit_struct tuple tuple_struct identifier ignored_any);
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::json;

    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Node {
        name: String,
        size: Option<u32>,
        enabled: Option<bool>,
        #[serde(default)]
        children: Vec<Node>,
    }

    fn check(value: Value) -> (Option<Node>, Vec<String>) {
        let mut errors = Vec::new();
        (read(&value, &mut errors), errors)
    }

    #[test]
    fn scalars_are_converted() {
        let node = Node {
            name: "7".into(),
            size: Some(5),
            enabled: Some(true),
            children: Vec::new(),
        };
        let value = json!({"Name": 7, "Size": "5", "Enabled": "True", "Children": UNRESOLVED});
        assert_eq!(check(value), (Some(node), Vec::new()));
    }

    #[test]
    fn every_error_has_its_path() {
        let value = json!({"Name": "a", "Color": UNRESOLVED, "Children": [{"Name": "b", "Size": "big"}, {}]});
        let expected = [
            "property Color is not supported",
            "property Children.0.Size must be an integer",
            "property Children.1.Name is required",
        ];
        assert_eq!(check(value).1, expected);
    }
}
