//! Helpers for destructuring and building template objects. Null represents an absent value.

use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::template::tree::is_intrinsic;

/// An object whose values may be intrinsic functions.
#[derive(Clone, Default, Serialize)]
pub(super) struct Fields(pub(super) Map<String, Value>);

impl Fields {
    /// Wraps an object. `name` describes the value in an error.
    pub(super) fn new(value: Value, name: &str) -> Result<Self, String> {
        if is_intrinsic(&value) {
            return Err(format!("{name} cannot be an intrinsic function"));
        }
        match value {
            Value::Null => Ok(Self::default()),
            Value::Object(fields) => Ok(Self(fields)),
            _ => Err(format!("{name} must be a map")),
        }
    }

    pub(super) fn get(&self, name: &str) -> Value {
        self.0.get(name).cloned().unwrap_or_default()
    }

    pub(super) fn take(&mut self, name: &str) -> Value {
        self.0.remove(name).unwrap_or_default()
    }

    pub(super) fn optional(&mut self, name: &str) -> Option<Value> {
        self.0.remove(name).filter(|value| !value.is_null())
    }

    pub(super) fn required(&mut self, name: &str) -> Result<Value, String> {
        self.optional(name)
            .ok_or_else(|| format!("{name} is required"))
    }

    pub(super) fn object(&mut self, name: &str) -> Result<Self, String> {
        Self::new(self.take(name), name)
    }

    /// Takes a list, or a single value as a list.
    pub(super) fn list(&mut self, name: &str) -> Vec<Value> {
        match self.optional(name) {
            Some(Value::Array(items)) => items,
            single => single.into_iter().collect(),
        }
    }

    /// Moves some fields into a new object.
    pub(super) fn split_off(&mut self, names: &[&str]) -> Self {
        Self(
            names
                .iter()
                .filter_map(|name| self.0.remove_entry(*name))
                .collect(),
        )
    }

    /// Sets a field, unless the value is null.
    pub(super) fn set(&mut self, name: &str, value: impl Into<Value>) {
        let value: Value = value.into();
        if !value.is_null() {
            self.0.insert(name.to_owned(), value);
        }
    }

    pub(super) fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.set(name, value);
        self
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) {
        let value = self.take(from);
        self.set(to, value);
    }

    /// Appends an item to a list.
    pub(super) fn push(&mut self, name: &str, item: Value) {
        let mut items = self.list(name);
        items.push(item);
        self.set(name, items);
    }

    /// Takes the map of `Tags` as a list of `Key` and `Value`.
    pub(super) fn tags(&mut self) -> Result<Vec<Value>, String> {
        let tags = self.object("Tags")?.0.into_iter();
        Ok(tags.map(|(key, value)| json!({"Key": key, "Value": if value.is_null() { json!("") } else { value }})).collect())
    }

    /// Fails if any field has not been taken.
    pub(super) fn finish(self) -> Result<(), String> {
        if self.0.is_empty() {
            return Ok(());
        }
        let names: Vec<_> = self.0.keys().map(String::as_str).collect();
        Err(format!("unsupported properties: {}", names.join(", ")))
    }
}

impl From<Fields> for Value {
    fn from(fields: Fields) -> Self {
        Self::Object(fields.0)
    }
}

pub(super) fn is_true(value: &Value) -> bool {
    value.as_bool() == Some(true)
        || value
            .as_str()
            .is_some_and(|text| text.eq_ignore_ascii_case("true"))
}

pub(super) fn reference(id: &str) -> Value {
    json!({"Ref": id})
}

pub(super) fn arn_of(id: &str) -> Value {
    json!({"Fn::GetAtt": [id, "Arn"]})
}

pub(super) fn no_value() -> Value {
    reference("AWS::NoValue")
}

pub(super) fn policy_document(statements: &[Value]) -> Value {
    json!({"Version": "2012-10-17", "Statement": statements})
}

/// A statement that allows `actions`, which are separated by spaces.
pub(super) fn allow(service: &str, actions: &str, resource: &Value) -> Value {
    let actions: Vec<_> = actions
        .split(' ')
        .map(|action| format!("{service}:{action}"))
        .collect();
    json!({"Effect": "Allow", "Action": actions, "Resource": resource})
}

/// A resource policy that lets a service write on behalf of `source_arn`.
pub(super) fn service_policy(
    service: &str,
    source_arn: &Value,
    action: &str,
    resource: &Value,
) -> Value {
    policy_document(&[json!({
        "Effect": "Allow",
        "Principal": {"Service": format!("{service}.amazonaws.com")},
        "Action": action,
        "Resource": resource,
        "Condition": {"ArnEquals": {"aws:SourceArn": source_arn}},
    })])
}

/// The properties of a permission that lets a service invoke a function.
pub(super) fn invoke_permission(service: &str, source_arn: &Value, function: &Value) -> Fields {
    Fields::default()
        .with("Action", "lambda:InvokeFunction")
        .with("FunctionName", function.clone())
        .with("Principal", format!("{service}.amazonaws.com"))
        .with("SourceArn", source_arn.clone())
        .with(
            "SourceAccount",
            (service == "s3").then(|| reference("AWS::AccountId")),
        )
}

/// Converts a `CodeUri` or `ContentUri`. A local path stays a string, which the engine reports as unpackaged code.
pub(super) fn code_location(uri: Value) -> Result<Value, String> {
    let mut location = match uri {
        Value::Null => return Ok(".".into()),
        Value::String(text) => {
            let Some((bucket, key)) = text
                .strip_prefix("s3://")
                .and_then(|path| path.split_once('/'))
            else {
                return Ok(text.into());
            };
            let (key, version) = key
                .split_once("?versionId=")
                .map_or((key, None), |(key, version)| (key, Some(version)));
            Fields::default()
                .with("Bucket", bucket)
                .with("Key", key)
                .with("Version", version)
        }
        other => Fields::new(other, "The location of the code")?,
    };
    for (from, to) in [
        ("Bucket", "S3Bucket"),
        ("Key", "S3Key"),
        ("Version", "S3ObjectVersion"),
    ] {
        location.rename(from, to);
    }
    Ok(location.into())
}
