//! Helpers for the JSON tree of a template.

use levada_host::stacks::UNRESOLVED;
use serde_json::Value;

/// The smallest allocation of a map.
const OBJECT_BYTES: usize = 512;

/// The text of a string, number or boolean.
pub(crate) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

/// The elements of a list, or a single value as a list.
pub(crate) fn list(value: Option<&Value>) -> &[Value] {
    match value {
        None | Some(Value::Null) => &[],
        Some(Value::Array(items)) => items,
        Some(single) => std::slice::from_ref(single),
    }
}

/// The elements of a list or the member values of an object.
pub(crate) fn children(value: &Value) -> impl Iterator<Item = &Value> {
    let members = value
        .as_object()
        .into_iter()
        .flat_map(|members| members.values());
    value.as_array().into_iter().flatten().chain(members)
}

/// Every string value in a tree.
pub(crate) fn strings_mut(value: &mut Value) -> Vec<&mut String> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(items) => items.iter_mut().flat_map(strings_mut).collect(),
        Value::Object(members) => members.values_mut().flat_map(strings_mut).collect(),
        _ => Vec::new(),
    }
}

pub(crate) fn is_unresolved(value: &Value) -> bool {
    value == UNRESOLVED || children(value).any(is_unresolved)
}

pub(crate) fn depth(value: &Value) -> usize {
    1 + children(value).map(depth).max().unwrap_or(0)
}

/// The estimated memory of a node without its children.
pub(crate) fn node_bytes(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::String(text) => text.len(),
            Value::Object(members) => OBJECT_BYTES + members.keys().map(String::len).sum::<usize>(),
            _ => 0,
        }
}

/// The estimated memory of a tree.
pub(crate) fn bytes(value: &Value) -> usize {
    node_bytes(value) + children(value).map(bytes).sum::<usize>()
}

/// Compares trees, treating `5` and `"5"` as equal.
pub(crate) fn is_equivalent(a: &Value, b: &Value) -> bool {
    let has_same_shape = match (a, b) {
        (Value::Array(a), Value::Array(b)) => a.len() == b.len(),
        (Value::Object(a), Value::Object(b)) => a.keys().eq(b.keys()),
        _ => return a == b || text(a).is_some_and(|a| Some(a) == text(b)),
    };
    has_same_shape
        && children(a)
            .zip(children(b))
            .all(|(a, b)| is_equivalent(a, b))
}

/// Replaces each `${name}` of a `Fn::Sub` string for which `replacement` returns a text.
pub(crate) fn replace_variables(
    text: &str,
    replacement: &mut dyn FnMut(&str) -> Option<String>,
) -> String {
    let mut parts = text.split("${");
    let mut output = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part
            .split_once('}')
            .and_then(|(name, rest)| Some((replacement(name)?, rest)))
        {
            Some((replaced, rest)) => output.extend([replaced.as_str(), rest]),
            None => output.extend(["${", part]),
        }
    }
    output
}

pub(crate) fn is_intrinsic(value: &Value) -> bool {
    value.as_object().is_some_and(|fields| {
        fields.len() == 1
            && fields
                .keys()
                .all(|key| key == "Ref" || key.starts_with("Fn::"))
    })
}

/// The string in either form of an `Fn::Sub` argument.
pub(crate) fn sub_format(argument: &mut Value) -> Option<&mut String> {
    match argument {
        Value::String(format) => Some(format),
        Value::Array(parts) => sub_format(parts.first_mut()?),
        _ => None,
    }
}
