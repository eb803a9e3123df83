//! Infers a stream's columns from its records.

use std::fmt::{self, Write as _};

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::limits::{COLUMNS_MAX, DEPTH_MAX};
use crate::tokens::quote;

/// A double holds every integer up to 2^53.
const EXACT_DOUBLE_MAX: f64 = 9_007_199_254_740_992.0;
/// Integers of 64 to 128 bits, such as ids. The JSON parser has already rounded them, as Flink will.
const LONG_INTEGERS: std::ops::Range<f64> = 9.2e18..3.5e38;

/// The type of a value, as SQL has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Type {
    /// Nothing is known yet: only `null` was seen.
    Unknown,
    Boolean,
    Integer,
    Double,
    Text,
    Array(Box<Type>),
    Row(Columns),
}

/// The members of a record in its own order, in which `SELECT *` shows them.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Members(pub(crate) Vec<(String, Value)>);

impl Members {
    /// The value of a name.
    pub(crate) fn get(&self, name: &str) -> Option<&Value> {
        let member = self.0.iter().find(|(known, _)| known == name);
        member.map(|(_, value)| value)
    }
}

impl<'de> Deserialize<'de> for Members {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Ordered;
        impl<'de> Visitor<'de> for Ordered {
            type Value = Members;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Members, A::Error> {
                let mut members = Members::default();
                while let Some(member) = map.next_entry()? {
                    members.0.push(member);
                }
                Ok(members)
            }
        }
        from.deserialize_map(Ordered)
    }
}

/// Names with their types, in the order in which they came.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Columns(Vec<(String, Type)>);

impl Type {
    fn of(value: &Value, depth: usize) -> Self {
        match value {
            Value::Null => Self::Unknown,
            Value::Bool(_) => Self::Boolean,
            Value::Number(number) if number.is_i64() => Self::Integer,
            Value::Number(_) => Self::Double,
            Value::String(_) => Self::Text,
            _ if depth == 0 => Self::Text,
            Value::Array(values) => {
                let types = values.iter().map(|value| Self::of(value, depth - 1));
                Self::Array(Box::new(types.fold(Self::Unknown, Self::or)))
            }
            Value::Object(members) if members.is_empty() => Self::Unknown,
            Value::Object(members) => Self::Row(Columns::of(members, depth - 1)),
        }
    }

    /// Whether Flink reads the value into this type without changing it.
    pub(crate) fn holds(&self, value: &Value) -> bool {
        match (self, value) {
            (_, Value::Null)
            | (Self::Unknown | Self::Text, _)
            | (Self::Boolean, Value::Bool(_)) => true,
            (Self::Integer, Value::Number(number)) => {
                number.is_i64()
                    || number
                        .as_f64()
                        .is_some_and(|n| n.fract() == 0.0 && n.abs() < EXACT_DOUBLE_MAX)
            }
            (Self::Double, Value::Number(number)) => match number.as_i128() {
                Some(integer) => integer as f64 as i128 == integer,
                None => !number
                    .as_f64()
                    .is_some_and(|n| LONG_INTEGERS.contains(&n.abs())),
            },
            (Self::Array(of), Value::Array(items)) => items.iter().all(|item| of.holds(item)),
            (Self::Row(columns), Value::Object(members)) => members.iter().all(|(name, value)| {
                columns
                    .get(name)
                    .map_or(value.is_null(), |of| of.holds(value))
            }),
            _ => false,
        }
    }

    /// Whether Flink reads the value as another value, or as NULL. Unlike [`Self::holds`], it permits a field that a row lacks,
    /// and a string that Flink parses.
    pub(crate) fn changes(&self, value: &Value) -> bool {
        match (self, value) {
            (Self::Array(of), Value::Array(items)) => items.iter().any(|item| of.changes(item)),
            (Self::Row(columns), Value::Object(members)) => members
                .iter()
                .any(|(name, value)| columns.get(name).is_some_and(|of| of.changes(value))),
            (Self::Integer, Value::String(text)) => text.parse::<i64>().is_err(),
            (Self::Double | Self::Boolean, Value::String(text)) => !serde_json::from_str(text)
                .is_ok_and(|parsed: Value| !parsed.is_string() && self.holds(&parsed)),
            _ => !self.holds(value),
        }
    }

    /// Whether Flink turns a value that does not fit into one that does, as 9.99 into 9 or "yes" into false.
    pub(crate) fn can_truncate(&self) -> bool {
        match self {
            Self::Integer | Self::Boolean => true,
            Self::Array(of) => of.can_truncate(),
            Self::Row(columns) => columns.iter().any(|(_, of)| of.can_truncate()),
            Self::Unknown | Self::Double | Self::Text => false,
        }
    }

    fn widen(&mut self, value: &Value) {
        let fits = self.holds(value);
        match (self, value) {
            _ if fits => {}
            (this @ Self::Integer, Value::Number(_)) => *this = Self::Double,
            (Self::Array(of), Value::Array(items)) => items.iter().for_each(|item| of.widen(item)),
            (Self::Row(columns), Value::Object(members)) => members
                .iter()
                .for_each(|(name, value)| columns.widen(name, value)),
            _ => {}
        }
    }

    /// The type that holds the values of both. Flink converts non-string values to JSON strings.
    fn or(self, other: Self) -> Self {
        match (self, other) {
            (Self::Unknown, known) | (known, Self::Unknown) => known,
            (Self::Integer, Self::Double) | (Self::Double, Self::Integer) => Self::Double,
            (Self::Array(one), Self::Array(other)) => Self::Array(Box::new(one.or(*other))),
            (Self::Row(mut one), Self::Row(other)) => {
                one.merge(other);
                Self::Row(one)
            }
            (one, other) if one == other => one,
            _ => Self::Text,
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Boolean => f.write_str("BOOLEAN"),
            Self::Integer => f.write_str("BIGINT"),
            Self::Double => f.write_str("DOUBLE"),
            Self::Unknown | Self::Text => f.write_str("STRING"),
            Self::Array(of) => write!(f, "ARRAY<{of}>"),
            Self::Row(columns) => {
                f.write_str("ROW<")?;
                for (at, (name, of)) in columns.0.iter().enumerate() {
                    let gap = if at == 0 { "" } else { ", " };
                    write!(f, "{gap}{} {of}", quote(name))?;
                }
                f.write_char('>')
            }
        }
    }
}

impl Columns {
    /// Infers the columns of an object.
    fn of<'a>(members: impl IntoIterator<Item = (&'a String, &'a Value)>, depth: usize) -> Self {
        let known = members.into_iter().take(COLUMNS_MAX);
        Self(
            known
                .map(|(name, value)| (name.clone(), Type::of(value, depth)))
                .collect(),
        )
    }

    /// Updates the columns from a record.
    pub(crate) fn learn(&mut self, record: &Members) {
        let members = record.0.iter().map(|(name, value)| (name, value));
        self.merge(Self::of(members, DEPTH_MAX));
    }

    fn merge(&mut self, other: Self) {
        for (name, of) in other.0 {
            if let Some((_, known)) = self.0.iter_mut().find(|(known, _)| *known == name) {
                *known = std::mem::replace(known, Type::Unknown).or(of);
            } else if self.0.len() < COLUMNS_MAX {
                self.0.push((name, of));
            }
        }
    }

    /// Turns an integer column into a double if the value needs that. Other mismatches change nothing: one stray string must not
    /// turn a column of numbers into text.
    pub(crate) fn widen(&mut self, name: &str, value: &Value) {
        if let Some((_, of)) = self.0.iter_mut().find(|(known, _)| known == name) {
            of.widen(value);
        }
    }

    /// The type of a column.
    pub(crate) fn get(&self, name: &str) -> Option<&Type> {
        self.iter()
            .find(|(known, _)| *known == name)
            .map(|(_, of)| of)
    }

    /// Their names with their types.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &Type)> {
        self.0.iter().map(|(name, of)| (name.as_str(), of))
    }

    /// Whether there is one of this name.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(known, _)| known == name)
    }

    /// How many there are.
    pub(crate) const fn len(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn learnt(records: &[&str]) -> String {
        let mut columns = Columns::default();
        for record in records {
            columns.learn(&serde_json::from_str(record).unwrap());
        }
        let formatted = columns.iter().map(|(name, of)| format!("{name} {of}"));
        formatted.collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn inferred_types_hold_every_value() {
        let records = [
            r#"{"id": 1, "speed": 3, "is-on": true, "note": null, "mixed": 1}"#,
            r#"{"id": 2, "speed": 3.5, "note": "x", "mixed": "a", "new": 18446744073709551615}"#,
        ];
        let expected =
            "id BIGINT; speed DOUBLE; is-on BOOLEAN; note STRING; mixed STRING; new DOUBLE";
        assert_eq!(learnt(&records), expected);
    }

    #[test]
    fn nested_objects_become_row_types() {
        let records = [
            r#"{"at": {"lat": 1, "geo-hash": "u"}, "tags": ["a"], "none": {}, "empty": []}"#,
            r#"{"at": {"lat": 1.5, "alt": 2}, "tags": [], "lines": [{"a": 1}, {"b": 2}]}"#,
        ];
        let expected = "at ROW<`geo-hash` STRING, `lat` DOUBLE, `alt` BIGINT>; tags ARRAY<STRING>; none STRING; \
                        empty ARRAY<STRING>; lines ARRAY<ROW<`a` BIGINT, `b` BIGINT>>";
        assert_eq!(learnt(&records), expected);
        let deep = format!("{}1{}", r#"{"a":"#.repeat(60), "}".repeat(60));
        assert!(
            learnt(&[&deep]).ends_with("`a` STRING>>>>>>>>"),
            "{}",
            learnt(&[&deep])
        );
    }
}
