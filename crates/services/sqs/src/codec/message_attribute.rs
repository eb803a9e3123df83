//! Validates SQS message attributes.

use levada_types::limits::{MESSAGE_ATTRIBUTE_NAME_LEN_MAX, MESSAGE_ATTRIBUTES_MAX};
use levada_wire::error::AwsError;
use levada_wire::message::{
    MessageAttributeMap, MessageAttributeValue, VALID_CHARACTERS, base_type, is_message_text,
    is_number,
};
use levada_wire::protocol::form::Form;

use super::SqsError;

/// Reads attributes from Query parameters such as `MessageAttribute.1.Name` and `MessageAttribute.1.Value.StringValue`.
pub(super) fn map_from_form(form: &Form, key: &str) -> Result<MessageAttributeMap, AwsError> {
    let mut map = MessageAttributeMap::new();
    for entry in form.list(key) {
        let value = match entry.below("Value") {
            Some(value) => MessageAttributeValue::from_form(value)?,
            None => MessageAttributeValue::default(),
        };
        map.insert(entry.text("Name"), value);
    }
    Ok(map)
}

/// Whether attributes are user or system attributes, for error messages.
#[derive(Clone, Copy)]
enum AttributeKind {
    User,
    System,
}

impl AttributeKind {
    const fn as_str(self) -> &'static str {
        match self {
            Self::User => "(user)",
            Self::System => "system",
        }
    }
}

/// Checks the attributes of one message.
pub(super) fn check_attributes(attributes: &MessageAttributeMap) -> Result<(), SqsError> {
    if attributes.len() > MESSAGE_ATTRIBUTES_MAX {
        let message = format!(
            "Number of message attributes [{}] exceeds the allowed maximum [{MESSAGE_ATTRIBUTES_MAX}].",
            attributes.len()
        );
        return Err(SqsError::invalid_parameter(message));
    }
    for (name, value) in attributes {
        check_name(name)?;
        check_value(AttributeKind::User, name, value)?;
    }
    Ok(())
}

/// Checks the system attributes of one message: only `AWSTraceHeader`, and only a string.
pub(super) fn check_system_attributes(attributes: &MessageAttributeMap) -> Result<(), SqsError> {
    for (name, value) in attributes {
        if name != "AWSTraceHeader" {
            let message = format!("Message system attribute name '{name}' is invalid.");
            return Err(SqsError::invalid_parameter(message));
        }
        check_value(AttributeKind::System, name, value)?;
        if value.data_type != "String" {
            // Not verified against AWS.
            let message = format!("The type of message system attribute '{name}' must be String.");
            return Err(SqsError::invalid_parameter(message));
        }
    }
    Ok(())
}

fn check_name(name: &str) -> Result<(), SqsError> {
    let message = if name.is_empty() {
        "The request must contain non-empty message (user) attribute names."
    } else if name.len() > MESSAGE_ATTRIBUTE_NAME_LEN_MAX {
        "Message (user) attribute name must be shorter than 256 bytes."
    } else if has_reserved_prefix(name) {
        "You can't use message attribute names beginning with 'AWS.' or 'Amazon'. These strings are reserved for internal use."
    } else if name.starts_with('.') {
        "Message (user) attribute name must not begin with character '.'."
    } else if name.ends_with('.') {
        "Message (user) attribute name must not end with character '.'."
    } else if name.contains("..") {
        "Message (user) attribute name must not have successive '.' characters."
    } else if !name
        .chars()
        .all(|c| c.is_alphanumeric() || matches!(c, '_' | '-' | '.'))
    {
        // AWS documents only A-Z, a-z and 0-9, but also accepts other alphabets.
        "Message (user) attribute name can only contain upper and lower score characters, digits, periods, hyphens and underscores."
    } else {
        return Ok(());
    };
    Err(SqsError::invalid_parameter(message))
}

fn has_reserved_prefix(name: &str) -> bool {
    ["aws.", "amazon."].iter().any(|prefix| {
        name.get(..prefix.len())
            .is_some_and(|head| head.eq_ignore_ascii_case(prefix))
    })
}

fn check_value(
    owner: AttributeKind,
    name: &str,
    value: &MessageAttributeValue,
) -> Result<(), SqsError> {
    let reject = |message: String| Err(SqsError::invalid_parameter(message));
    let owner = owner.as_str();
    let data_type = &value.data_type;
    if value.string_list_values.is_some() || value.binary_list_values.is_some() {
        return Err(SqsError::unsupported_operation(
            "Message attribute list values in SendMessage operation are not supported.",
        ));
    }
    let values =
        usize::from(value.string_value.is_some()) + usize::from(value.binary_value.is_some());
    if data_type.is_empty() {
        let what = if values == 0 { "value" } else { "type" };
        return reject(format!(
            "The message {owner} attribute '{name}' must contain a non-empty message attribute {what}."
        ));
    }
    let base = base_type(data_type);
    // A custom label may follow the dot, but must not be empty.
    if !matches!(base, "String" | "Number" | "Binary") || data_type.ends_with('.') {
        return reject(format!(
            "The type of message {owner} attribute '{name}' is invalid. You must use only the following supported type prefixes: Binary, Number, String."
        ));
    }
    if data_type.len() > MESSAGE_ATTRIBUTE_NAME_LEN_MAX {
        return reject(format!(
            "Message {owner} attribute type must be shorter than 256 bytes."
        ));
    }
    if values == 2 {
        return reject(format!(
            "Message {owner} attribute '{name}' must have a single value."
        ));
    }
    let (field, is_set) = match base {
        "Binary" => ("Binary", value.binary_value.is_some()),
        _ => ("String", value.string_value.is_some()),
    };
    if values == 1 && !is_set {
        return reject(format!(
            "Message {owner} attribute '{name}' with type '{data_type}' must use field '{field}'."
        ));
    }
    if value.value_bytes().is_empty() {
        return reject(format!(
            "Message {owner} attribute '{name}' must contain a non-empty value of type '{data_type}'."
        ));
    }
    match (base, &value.string_value) {
        ("Number", Some(text)) if !is_number(text) => reject(format!(
            "Can't cast the value of message {owner} attribute '{name}' to a number."
        )),
        // Not verified against AWS.
        ("String", Some(text)) if !is_message_text(text) => reject(format!(
            "Invalid characters found in message {owner} attribute '{name}'. Valid unicode characters are {VALID_CHARACTERS}"
        )),
        _ => Ok(()),
    }
}
