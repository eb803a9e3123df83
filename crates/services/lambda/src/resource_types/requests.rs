//! Builds the paths and bodies of requests to Lambda's API.

use levada_host::stacks::encode;
use serde_json::Value;

/// A path below a function, which is specified by its name or ARN.
pub(super) fn function_path(function: &str, suffix: &str) -> String {
    format!("/2015-03-31/functions/{}{suffix}", encode(function))
}

/// Adds the members of `extra` to `body`.
pub(super) fn with(mut body: Value, extra: Value) -> Value {
    if let (Some(members), Value::Object(extra)) = (body.as_object_mut(), extra) {
        members.extend(extra);
    }
    body
}

/// The body of an update: the members of `defaults` that differ between `old` and `new`. A removed member gets its
/// default.
pub(super) fn changes(old: &Value, new: &Value, mut defaults: Value) -> Value {
    if let Some(members) = defaults.as_object_mut() {
        members.retain(|name, value| {
            if !new[name].is_null() {
                *value = new[name].clone();
            }
            old[name] != new[name]
        });
    }
    defaults
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn update_contains_only_changed_or_removed_members() {
        let old = json!({"Same": 1, "Changed": 1, "Removed": 1, "Other": 1});
        let new = json!({"Same": 1, "Changed": 2, "Removed": null, "Other": 2});
        let defaults = json!({"Same": 0, "Changed": 0, "Removed": 0, "Unset": 0});
        assert_eq!(
            changes(&old, &new, defaults),
            json!({"Changed": 2, "Removed": 0})
        );
    }
}
