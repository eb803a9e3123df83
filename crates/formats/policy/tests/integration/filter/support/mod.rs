//! What the tests of filters share: messages, and a naive evaluation.

pub(crate) mod generated;
pub(crate) mod plain;

use levada_policy::filter::{FilterAttribute, FilterPolicy, FilterScope};
use levada_policy::work::Budget;

/// An attribute that a test owns.
#[derive(Clone, Debug)]
pub(crate) struct Attribute {
    pub(crate) name: String,
    pub(crate) data_type: String,
    pub(crate) value: String,
}

/// Attributes in the form that the crate takes.
pub(crate) fn borrowed(attributes: &[Attribute]) -> Vec<FilterAttribute<'_>> {
    attributes
        .iter()
        .map(|attribute| FilterAttribute {
            name: &attribute.name,
            data_type: &attribute.data_type,
            value: &attribute.value,
        })
        .collect()
}

/// Attributes as the developer guide writes them: `{"store": {"Type": "String", "Value": "x"}}`.
///
/// # Panics
/// If the text is not in that format.
pub(crate) fn attributes(text: &str) -> Vec<Attribute> {
    let parsed: serde_json::Value = serde_json::from_str(text).expect(text);
    let object = parsed.as_object().expect(text);
    object
        .iter()
        .map(|(name, attribute)| Attribute {
            name: name.clone(),
            data_type: attribute["Type"].as_str().expect(text).to_owned(),
            // The guide writes numbers with quotes or without.
            value: match &attribute["Value"] {
                serde_json::Value::String(value) => value.clone(),
                other => other.to_string(),
            },
        })
        .collect()
}

/// Whether a message matches a policy, both given as text.
///
/// # Panics
/// If either text is invalid.
pub(crate) fn passes(policy: &str, scope: FilterScope, message: &str) -> bool {
    let parsed =
        FilterPolicy::parse(policy, scope).unwrap_or_else(|error| panic!("{policy}: {error}"));
    match scope {
        FilterScope::MessageAttributes => {
            let attributes = attributes(message);
            parsed.matches_attributes(&borrowed(&attributes), &Budget::unlimited())
        }
        FilterScope::MessageBody => parsed.matches_body(message, &Budget::unlimited()),
    }
}
