//! The resources of a template during the transform.

use std::collections::BTreeMap;

use levada_host::stacks::Findings;
use serde_json::{Map, Value, json};

use super::fields::Fields;
use crate::template::scalar::Dialect;
use crate::template::tree::replace_variables;

/// Maximum size of everything that the transform copies or generates. Without a limit, `Globals` could multiply a
/// template's size.
const GENERATED_BYTES_MAX: usize = 4 << 20;
/// The attributes that all generated resources inherit.
const INHERITED_ATTRIBUTES: [&str; 3] = ["Condition", "DeletionPolicy", "UpdateReplacePolicy"];

/// A SAM resource without its type and properties.
pub(super) struct Source {
    pub(super) id: String,
    pub(super) attributes: Fields,
}

impl Source {
    pub(super) fn inherited_attributes(&self) -> Fields {
        INHERITED_ATTRIBUTES
            .into_iter()
            .fold(Fields::default(), |fields, name| {
                fields.with(name, self.attributes.get(name))
            })
    }
}

pub(super) struct Expansion<'a> {
    pub(super) resources: &'a mut Map<String, Value>,
    pub(super) findings: &'a mut Findings,
    /// The logical IDs for names such as `Function.Alias`.
    pub(super) aliases: BTreeMap<String, String>,
    /// Whether `AWS::LanguageExtensions` has run. A property that is `AWS::NoValue` then counts as absent.
    pub(super) is_resolved: bool,
    pub(super) dialect: Dialect,
    /// Generated conditions.
    pub(super) conditions: BTreeMap<String, Value>,
    parameters: &'a BTreeMap<String, String>,
    generated_bytes: usize,
}

impl<'a> Expansion<'a> {
    pub(super) const fn new(
        resources: &'a mut Map<String, Value>,
        parameters: &'a BTreeMap<String, String>,
        findings: &'a mut Findings,
    ) -> Self {
        Self {
            resources,
            findings,
            aliases: BTreeMap::new(),
            conditions: BTreeMap::new(),
            parameters,
            generated_bytes: 0,
            is_resolved: false,
            dialect: Dialect::Aws,
        }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.generated_bytes > GENERATED_BYTES_MAX
    }

    /// Counts a value against the size limit. Returns false, and reports one error, once the limit is exceeded.
    pub(super) fn reserve(&mut self, value: &Value) -> bool {
        if !self.is_full() {
            self.generated_bytes += value.to_string().len();
            if self.is_full() {
                self.findings.errors.push(format!(
                    "The SAM transform generates more than {} MiB. Split the template",
                    GENERATED_BYTES_MAX >> 20
                ));
            }
        }
        !self.is_full()
    }

    /// Records an error, so that the transform can continue and report all of them.
    pub(super) fn report<T>(&mut self, id: &str, result: Result<T, String>) -> Option<T> {
        result
            .map_err(|error| self.findings.errors.push(format!("{id}: {error}")))
            .ok()
    }

    /// Removes properties that have no effect, and reports them.
    pub(super) fn ignore(&mut self, id: &str, properties: &mut Fields, names: &[&str]) {
        self.findings.ignored.extend(
            properties
                .split_off(names)
                .0
                .keys()
                .map(|name| format!("{id}: {name}")),
        );
    }

    /// Adds a resource.
    pub(super) fn add(
        &mut self,
        id: &str,
        kind: &str,
        attributes: Fields,
        properties: impl Into<Value>,
    ) {
        let resource = Value::from(attributes.with("Type", kind).with("Properties", properties));
        if self.reserve(&id.into())
            && self.reserve(&resource)
            && self.resources.insert(id.to_owned(), resource).is_some()
        {
            self.findings.errors.push(format!("{id}: the SAM transform generates a resource with this logical ID. Rename one of them"));
        }
    }

    /// Adds placeholders for the resources of a rejected API event, so that references to them cause no further errors.
    pub(super) fn add_implicit_apis(&mut self) {
        for id in [
            "ServerlessRestApi",
            "ServerlessRestApiProdStage",
            "ServerlessHttpApi",
        ] {
            self.resources.entry(id).or_insert_with(
                || json!({"Type": "Custom::Api", "Properties": {"ServiceToken": ""}}),
            );
        }
    }

    /// The type of a resource; empty if the resource does not exist.
    pub(super) fn type_of(&self, id: &str) -> &str {
        self.resources
            .get(id)
            .and_then(|resource| resource.get("Type")?.as_str())
            .unwrap_or_default()
    }

    /// Replaces a `Ref` to a parameter with its value.
    pub(super) fn resolve(&self, value: Value) -> Value {
        let known = value
            .get("Ref")
            .and_then(|name| self.parameters.get(name.as_str()?));
        known.map_or(value, |text| text.as_str().into())
    }

    /// Like [`Self::resolve`], but also replaces the parameters nested in a value, so that its hash changes when they
    /// do.
    pub(super) fn resolve_all(&mut self, value: Value) -> Value {
        match self.resolve(value) {
            Value::Object(fields) => fields
                .into_iter()
                .map(|(name, mut value)| {
                    if let ("Fn::Sub", Value::String(text)) = (name.as_str(), &mut value) {
                        let parameters = self.parameters;
                        *text = replace_variables(text, &mut |name| {
                            parameters
                                .get(name)
                                .filter(|text| self.reserve(&text.as_str().into()))
                                .cloned()
                        });
                    }
                    (name, self.resolve_all(value))
                })
                .collect(),
            Value::Array(items) => items
                .into_iter()
                .map(|item| self.resolve_all(item))
                .collect(),
            scalar if self.reserve(&scalar) => scalar,
            _ => Value::Null,
        }
    }
}
