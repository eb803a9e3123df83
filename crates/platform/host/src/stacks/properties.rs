//! Property types that many resource types share.

use std::collections::BTreeMap;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};

use super::lenient::{UNRESOLVED, scalar};
use crate::tags::{TagChange, Tags};

/// A document, such as a policy, that a template specifies as an object or a string. It serializes as a string.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct JsonText(pub String);

impl<'de> Deserialize<'de> for JsonText {
    fn deserialize<D: Deserializer<'de>>(parser: D) -> Result<Self, D::Error> {
        Ok(Self(match Value::deserialize(parser)? {
            Value::String(text) => text,
            document => document.to_string(),
        }))
    }
}

/// Tags that a template specifies as a map or as a list of `Key` and `Value`. They serialize as a map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TagList(pub Tags);

impl TagList {
    /// Reads either form.
    pub fn from_value(value: &Value) -> Option<Self> {
        let pair = |tag: &Value| {
            let value = tag.get("Value").map_or(Some(String::new()), scalar)?;
            Some((scalar(tag.get("Key")?)?, value))
        };
        let tags: Option<Tags> = match value {
            Value::Array(tags) => tags.iter().map(pair).collect(),
            Value::Object(tags) => tags
                .iter()
                .map(|(key, value)| Some((key.clone(), scalar(value)?)))
                .collect(),
            other => (other == UNRESOLVED).then(Tags::new),
        };
        tags.map(Self)
    }

    /// The tags as a map; `None` if there are none.
    pub fn map(&self) -> Option<&Tags> {
        (!self.0.is_empty()).then_some(&self.0)
    }

    /// The tags as a list of `Key` and `Value`; `None` if there are none.
    pub fn pairs(&self) -> Option<Value> {
        Some(
            self.map()?
                .iter()
                .map(|(key, value)| json!({"Key": key, "Value": value}))
                .collect(),
        )
    }

    /// The changes that turn `old` into these tags.
    pub fn changes(&self, old: &Self) -> Vec<TagChange> {
        let removed: Vec<_> = old
            .0
            .keys()
            .filter(|key| !self.0.contains_key(*key))
            .cloned()
            .collect();
        let mut added = self.0.clone();
        added.retain(|key, value| old.0.get(key) != Some(value));
        let remove = (!removed.is_empty()).then_some(TagChange::Remove(removed));
        let add = (!added.is_empty()).then_some(TagChange::Add(added));
        remove.into_iter().chain(add).collect()
    }
}

impl<'de> Deserialize<'de> for TagList {
    fn deserialize<D: Deserializer<'de>>(parser: D) -> Result<Self, D::Error> {
        Self::from_value(&Value::deserialize(parser)?).ok_or_else(|| {
            D::Error::custom("tags must be a list of Key and Value, or a map of strings")
        })
    }
}

/// A generated API struct used as a property. The struct alone would silently drop unknown members and invalid values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Shape<T>(pub T);

impl<'de, T: DeserializeOwned + Serialize> Deserialize<'de> for Shape<T> {
    fn deserialize<D: Deserializer<'de>>(parser: D) -> Result<Self, D::Error> {
        let input = Value::deserialize(parser)?;
        let shape = T::deserialize(&input).map_err(D::Error::custom)?;
        let output = serde_json::to_value(&shape).map_err(D::Error::custom)?;
        let mut dropped = Vec::new();
        find_dropped(&input, &output, "", &mut dropped);
        if dropped.is_empty() {
            return Ok(Self(shape));
        }
        Err(D::Error::custom(format!(
            "unsupported or invalid nested properties: {}",
            dropped.join(", ")
        )))
    }
}

fn find_dropped(input: &Value, output: &Value, path: &str, dropped: &mut Vec<String>) {
    match (input, output) {
        (Value::Object(members), Value::Object(_)) => {
            for (name, member) in members {
                find_dropped(member, &output[name], &format!("{path}.{name}"), dropped);
            }
        }
        (Value::Array(items), Value::Array(_)) => {
            for (index, item) in items.iter().enumerate() {
                find_dropped(item, &output[index], &format!("{path}.{index}"), dropped);
            }
        }
        _ if input.is_null() || input == UNRESOLVED => {}
        _ if scalar(input).is_some() && scalar(output).is_some() => {}
        _ => dropped.push(path.trim_start_matches('.').to_owned()),
    }
}

/// The string attributes of a queue, topic or subscription.
pub type Attributes = BTreeMap<String, String>;

/// The scalar members of a serialized struct, as strings.
pub fn attributes(properties: &Value) -> Attributes {
    let members = properties.as_object().into_iter().flatten();
    members
        .filter_map(|(name, value)| Some((name.clone(), scalar(value)?)))
        .collect()
}

/// The attributes to set to turn `old` into `new`. A removed attribute gets its default, or else an empty value.
pub fn attribute_changes(
    old: &Attributes,
    new: &Attributes,
    defaults: &[(&str, &str)],
) -> Attributes {
    let mut changes = new.clone();
    for name in old.keys().filter(|name| !new.contains_key(*name)) {
        let default = defaults.iter().find(|(known, _)| known == name);
        changes.insert(
            name.clone(),
            default.map_or("", |(_, value)| *value).to_owned(),
        );
    }
    changes.retain(|name, value| old.get(name) != Some(value));
    changes
}
