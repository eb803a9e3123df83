//! Logical IDs that contain a hash, and the references to them.

use std::collections::BTreeMap;

use serde_json::Value;
use sha1::{Digest as _, Sha1};

use crate::template::tree::replace_variables;

/// The length of the hash in a logical ID.
pub(super) const HASH_CHARS: usize = 10;

/// Appends the hash that AWS computes: the SHA-1 of compact ASCII JSON with sorted keys.
pub(super) fn hashed_id(prefix: &str, content: &Value) -> String {
    let mut hash = Sha1::new();
    for unit in content.to_string().encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte) if byte.is_ascii() => hash.update([byte]),
            _ => hash.update(format!("\\u{unit:04x}")),
        }
    }
    hash.finalize()
        .iter()
        .take(HASH_CHARS / 2)
        .fold(prefix.to_owned(), |id, byte| format!("{id}{byte:02x}"))
}

/// Replaces the keys of `aliases` in `Ref`, `Fn::GetAtt`, `Fn::Sub` and `DependsOn`.
pub(super) fn rename(value: &mut Value, aliases: &BTreeMap<String, String>) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| rename(item, aliases)),
        Value::Object(fields) => {
            for (key, argument) in fields {
                rename_argument(key, argument, aliases);
                rename(argument, aliases);
            }
        }
        _ => {}
    }
}

fn rename_argument(key: &str, argument: &mut Value, aliases: &BTreeMap<String, String>) {
    let renamed = |path: &str| {
        aliases.get(path).cloned().or_else(|| {
            let (name, attribute) = path.rsplit_once('.')?;
            Some(format!("{}.{attribute}", aliases.get(name)?))
        })
    };
    let substitute = |text: &str, locals: &Value| {
        replace_variables(text, &mut |name| {
            renamed(name)
                .filter(|_| locals.get(name).is_none())
                .map(|path| format!("${{{path}}}"))
        })
    };
    match (key, argument) {
        ("Ref" | "Fn::GetAtt" | "DependsOn", Value::String(path)) => {
            if let Some(new) = renamed(path) {
                *path = new;
            }
        }
        ("DependsOn", Value::Array(ids)) => ids
            .iter_mut()
            .for_each(|id| rename_argument(key, id, aliases)),
        ("Fn::GetAtt", Value::Array(parts)) => {
            let names: Option<Vec<_>> = parts.iter().map(Value::as_str).collect();
            if let Some(path) = names.and_then(|names| renamed(&names.join("."))) {
                *parts = path.splitn(2, '.').map(Value::from).collect();
            }
        }
        ("Fn::Sub", Value::String(text)) => *text = substitute(text, &Value::Null),
        ("Fn::Sub", Value::Array(parts)) => {
            if let [Value::String(text), locals] = parts.as_mut_slice() {
                *text = substitute(text, locals);
            }
        }
        _ => {}
    }
}
