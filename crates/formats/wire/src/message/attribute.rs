//! Message attributes: a name, a type and a value that travel with a body.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::Deserialize;

use crate::error::AwsError;
use crate::protocol::form::Form;
use crate::protocol::json::{self, JsonStructure};

/// Attributes sorted by name, which is the order that the MD5 digest requires.
pub type MessageAttributeMap = BTreeMap<String, MessageAttributeValue>;

/// One attribute's type and value, as sent.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct MessageAttributeValue {
    /// `String`, `Number` or `Binary`, each with an optional `.suffix` of the caller's.
    #[serde(default, deserialize_with = "json::text")]
    pub data_type: String,
    /// The value, for `String` and `Number`.
    #[serde(default, deserialize_with = "json::opt_text")]
    pub string_value: Option<String>,
    /// The value, for `Binary`.
    #[serde(default, deserialize_with = "json::opt_blob")]
    pub binary_value: Option<Bytes>,
    /// Defined in the model but always rejected, even if empty.
    #[serde(default, deserialize_with = "json::opt_texts")]
    pub string_list_values: Option<Vec<String>>,
    /// Defined in the model but always rejected, even if empty.
    #[serde(default, deserialize_with = "json::opt_texts")]
    pub binary_list_values: Option<Vec<String>>,
}

impl JsonStructure for MessageAttributeValue {}

impl MessageAttributeValue {
    /// A string attribute.
    pub fn string(value: impl Into<String>) -> Self {
        Self {
            data_type: "String".to_owned(),
            string_value: Some(value.into()),
            ..Self::default()
        }
    }

    /// Whether the type is `Binary` or `Binary.something`.
    pub fn is_binary(&self) -> bool {
        base_type(&self.data_type) == "Binary"
    }

    /// The value's bytes, whichever its type.
    pub fn value_bytes(&self) -> &[u8] {
        match (self.is_binary(), &self.binary_value, &self.string_value) {
            (true, Some(binary), _) => binary,
            (false, _, Some(string)) => string.as_bytes(),
            _ => &[],
        }
    }

    /// Reads an attribute from a Query request.
    pub fn from_form(form: &Form) -> Result<Self, AwsError> {
        Ok(Self {
            data_type: form.text("DataType"),
            string_value: form.opt_text("StringValue"),
            binary_value: form.opt_blob("BinaryValue")?,
            string_list_values: form.opt_texts("StringListValue"),
            binary_list_values: form.opt_texts("BinaryListValue"),
        })
    }
}

/// A data type without its custom suffix.
pub fn base_type(data_type: &str) -> &str {
    data_type
        .split_once('.')
        .map_or(data_type, |(base, _)| base)
}
