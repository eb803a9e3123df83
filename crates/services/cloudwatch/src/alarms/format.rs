//! The formats of times and JSON in alarm reasons, history and notifications.

use levada_shapes::Value;
use levada_types::calendar::utc;
use serde::Serialize;

pub(super) fn strftime(ms: u64, format: &str) -> String {
    utc(ms.cast_signed()).strftime(format).to_string()
}

/// For example `2026-12-24T10:00:00.000+0000`.
pub(super) fn timestamp(ms: u64) -> String {
    strftime(ms, "%FT%T%.3f+0000")
}

pub(super) fn json(document: &impl Serialize) -> String {
    serde_json::to_string(document).unwrap_or_default()
}

/// Converts an API structure for embedding: formats its timestamps, and writes the selected members' names in camel case.
pub(super) fn embed(value: &mut Value, is_camel_case: fn(&str) -> bool) {
    match value {
        Value::Timestamp(time) => *value = Value::String(timestamp(time.as_millis())),
        Value::List(items) => items.iter_mut().for_each(|item| embed(item, is_camel_case)),
        Value::Structure(members) => {
            for (name, member) in members {
                if is_camel_case(name) {
                    let capitals = if name.starts_with("OK") { 2 } else { 1 };
                    name.to_mut()[..capitals].make_ascii_lowercase();
                }
                embed(member, is_camel_case);
            }
        }
        _ => {}
    }
}
