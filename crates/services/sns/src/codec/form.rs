//! The hand-written codecs: reads form members under the constraints of the API model, and writes results.
//!
//! AWS's framework enforces the model's constraints (required members, lengths, patterns, bounds), and reports all
//! violations together before SNS processes the request. They are therefore checked during decoding, and a decoded
//! request has all its required members.

use std::collections::BTreeMap;

use levada_wire::error::AwsError;
use levada_wire::model::{Text, Violations};
use levada_wire::protocol::form::Form;
use levada_wire::protocol::xml::XmlWriter;

use super::{SnsError, SnsErrorKind};

/// The attributes of a request that has none.
pub(super) static NO_ATTRIBUTES: BTreeMap<String, String> = BTreeMap::new();

/// Decoding and validation of a request type.
pub(super) trait Shape: Sized {
    /// Reads the request from a form.
    fn read(members: &mut Members<'_>) -> Self;
    /// Runs the checks that do not depend on a topic, in AWS's order.
    fn check(&self) -> Result<(), SnsError> {
        Ok(())
    }
}

/// Decodes a request, or returns its constraint violations.
pub(super) fn from_form<T: Shape>(form: &Form) -> Result<T, AwsError> {
    let mut members = Members {
        form,
        path: String::new(),
        violations: Violations::default(),
        malformed: None,
    };
    let request = T::read(&mut members);
    if let Some(error) = members.malformed {
        return Err(error);
    }
    match members.violations.message() {
        None => Ok(request),
        Some(message) => Err(SnsError::new(SnsErrorKind::ValidationError, message).into()),
    }
}

/// The members of a structure in a form, and the violations found so far.
#[derive(Debug)]
pub(super) struct Members<'a> {
    form: &'a Form,
    /// The path prefix for violations: empty, or ending in a dot.
    path: String,
    violations: Violations,
    malformed: Option<AwsError>,
}

impl Members<'_> {
    /// Returns a member's path for a violation, with each name starting in lower case.
    fn path_of(&self, name: &str) -> String {
        let mut chars = name.chars();
        let first = chars
            .next()
            .map(|c| c.to_ascii_lowercase())
            .unwrap_or_default();
        format!("{}{first}{}", self.path, chars.as_str())
    }

    /// Unwraps a parsed value, and records the first type error.
    fn value_or_record_error<T: Default>(&mut self, read: Result<T, AwsError>) -> T {
        read.unwrap_or_else(|error| {
            self.malformed.get_or_insert(error);
            T::default()
        })
    }

    /// Reads an optional string.
    pub(super) fn text(&self, name: &str) -> Option<String> {
        self.form.opt_text(name)
    }

    /// Reads a required string, which may be empty.
    pub(super) fn required(&mut self, name: &str) -> String {
        let value = self.text(name);
        let path = self.path_of(name);
        self.violations.required(&path, &value);
        value.unwrap_or_default()
    }

    /// Reads a required string with a constraint.
    pub(super) fn required_bounded(&mut self, name: &str, shape: &Text) -> String {
        let value = self.text(name);
        let path = self.path_of(name);
        self.violations.text(&path, &value, &shape.required());
        value.unwrap_or_default()
    }

    /// Reads base64-encoded bytes.
    pub(super) fn blob(&mut self, name: &str) -> Option<bytes::Bytes> {
        let read = self.form.opt_blob(name);
        self.value_or_record_error(read)
    }

    /// Reads a list of strings with a constraint. They have the path `name.N.member`.
    pub(super) fn texts(&mut self, name: &str, shape: &Text) -> Vec<String> {
        let texts = self.form.opt_texts(name);
        let path = self.path_of(name);
        self.violations.texts(&path, &texts, 0, shape);
        texts.unwrap_or_default()
    }

    /// Checks that a required list or map is present. An empty list counts as present; a form cannot express an empty
    /// map.
    pub(super) fn required_member(&mut self, name: &str) {
        let path = self.path_of(name);
        let present = self.form.below(name);
        self.violations.required(&path, &present);
    }

    /// Reads a list of structures. Their members have the path `name.N.member`, with N starting at 1.
    pub(super) fn structures<T>(
        &mut self,
        name: &str,
        mut read: impl FnMut(&mut Members<'_>) -> T,
    ) -> Vec<T> {
        if !self.form.has(name) {
            return Vec::new();
        }
        let list = self.form.list(name);
        let below = self.path_of(name);
        let mut all = Vec::with_capacity(list.len());
        for (index, form) in list.into_iter().enumerate() {
            let path = format!("{below}.{}.member.", index + 1);
            all.push(self.read_nested(form, path, &mut read));
        }
        all
    }

    /// Reads a map of structures whose keys and values are encoded as `Name` and `Value`. Their members have the path
    /// `name.KEY.member`. The last duplicate key wins.
    pub(super) fn structure_map<T>(
        &mut self,
        name: &str,
        mut read: impl FnMut(&mut Members<'_>) -> T,
    ) -> BTreeMap<String, T> {
        let mut map = BTreeMap::new();
        if !self.form.has(name) {
            return map;
        }
        let none = Form::default();
        let below = self.path_of(name);
        for entry in self.form.list(name) {
            let key = entry.text("Name");
            let path = format!("{below}.{key}.member.");
            let form = entry.below("Value").unwrap_or(&none);
            map.insert(key, self.read_nested(form, path, &mut read));
        }
        map
    }

    /// Reads a nested structure.
    fn read_nested<T>(
        &mut self,
        form: &Form,
        path: String,
        read: impl FnOnce(&mut Members<'_>) -> T,
    ) -> T {
        let mut below = Members {
            form,
            path,
            violations: std::mem::take(&mut self.violations),
            malformed: self.malformed.take(),
        };
        let value = read(&mut below);
        self.violations = below.violations;
        self.malformed = below.malformed;
        value
    }
}

/// Encoding of a response type.
pub(super) trait ResponseShape {
    /// The estimated size of the result, in bytes.
    fn size_hint(&self) -> usize {
        256
    }
    /// Writes the members of the result.
    fn write_xml(&self, xml: &mut XmlWriter<'_>);
}
