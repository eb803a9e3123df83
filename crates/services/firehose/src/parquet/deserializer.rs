//! The options of the OpenX and Hive deserializers, and how they match JSON keys to columns.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};

use super::timestamps::Format;
use crate::json::Json;
use crate::shapes;

/// A `Deserializer` of an `InputFormatConfiguration`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Deserializer {
    /// JSON keys by lowercase column name.
    mappings: BTreeMap<String, String>,
    converts_dots: bool,
    is_case_sensitive: bool,
    is_openx: bool,
    pub(super) formats: Vec<Format>,
}

/// The members of an object, indexed by key.
pub(super) struct Members<'v> {
    options: &'v Deserializer,
    exact: HashMap<&'v str, &'v Json<'v>>,
    /// Members by normalized key, for keys that the options change. `None` if members with different values normalize
    /// to the same key.
    normalized: HashMap<Cow<'v, str>, Option<&'v Json<'v>>>,
}

fn lowercase(text: &str) -> Cow<'_, str> {
    if text.chars().any(char::is_uppercase) {
        text.to_lowercase().into()
    } else {
        text.into()
    }
}

impl Deserializer {
    pub(super) fn new(options: shapes::Deserializer) -> Self {
        let is_openx = options.open_x_json_ser_de.is_some();
        let openx = options.open_x_json_ser_de.unwrap_or_default();
        let mappings = openx.column_to_json_key_mappings.into_iter().flatten();
        let formats = options
            .hive_json_ser_de
            .unwrap_or_default()
            .timestamp_formats;
        Self {
            mappings: mappings
                .map(|(column, key)| (column.to_lowercase(), key))
                .collect(),
            converts_dots: openx.convert_dots_in_json_keys_to_underscores == Some(true),
            is_case_sensitive: openx.case_insensitive == Some(false),
            is_openx,
            formats: formats
                .iter()
                .flatten()
                .map(|pattern| Format::from_pattern(pattern))
                .collect(),
        }
    }

    /// A key as a `map` column stores it.
    pub(super) fn map_key<'k>(&self, key: &'k str) -> Cow<'k, str> {
        if self.is_openx && !self.is_case_sensitive {
            lowercase(key)
        } else {
            key.into()
        }
    }

    fn normalize<'k>(&self, key: &'k str) -> Cow<'k, str> {
        let key = if self.is_case_sensitive {
            key.into()
        } else {
            lowercase(key)
        };
        if self.converts_dots && key.contains('.') {
            key.replace('.', "_").into()
        } else {
            key
        }
    }

    pub(super) fn index<'v>(&'v self, members: &'v [(Cow<'v, str>, Json<'v>)]) -> Members<'v> {
        let mut index = Members {
            options: self,
            exact: HashMap::with_capacity(members.len()),
            normalized: HashMap::new(),
        };
        for (key, value) in members {
            index.exact.insert(key, value);
            let normalized = self.normalize(key);
            if normalized != *key {
                let entry = index.normalized.entry(normalized);
                entry
                    .and_modify(|first| *first = first.filter(|first| *first == value))
                    .or_insert(Some(value));
            }
        }
        index
    }
}

impl<'v> Members<'v> {
    /// The value for a column or a struct's field. A key with the exact spelling has priority.
    pub(super) fn get(&self, name: &str, is_nested: bool) -> Result<Option<&'v Json<'v>>, String> {
        let lower = lowercase(name);
        let mapped = self.options.mappings.get(&*lower).map(String::as_str);
        let mut keys = [
            mapped,
            Some(&*lower),
            Some(name).filter(|name| *name != lower),
        ];
        if is_nested {
            // For a nested field, try the mapping last, because it may be meant for a top-level column with the same
            // name.
            keys.rotate_left(1);
        }
        for key in keys.into_iter().flatten() {
            let normalized = self.options.normalize(key);
            if let Some(value) = self.exact.get(key).or_else(|| self.exact.get(&*normalized)) {
                return Ok(Some(*value));
            }
            if let Some(value) = self.normalized.get(&*normalized) {
                return value.map(Some).ok_or_else(|| {
                    "several keys with different values match this column".to_owned()
                });
            }
        }
        Ok(None)
    }
}
