//! Parameter declarations and their constraints.

use std::collections::BTreeSet;

use levada_host::expressions::{Budget, Regex, RegexError};
use levada_host::stacks::{Findings, UNRESOLVED};
use serde::Deserialize;
use serde_json::Value;

use super::tree;
use crate::limits::PARAMETER_BYTES_MAX;

/// Checks the size of a value before it is split or copied.
pub(crate) fn check_size(name: &str, value: &str) -> Result<(), String> {
    if value.len() > PARAMETER_BYTES_MAX {
        return Err(format!(
            "Parameter '{name}' must contain at most {PARAMETER_BYTES_MAX} bytes"
        ));
    }
    Ok(())
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Declaration {
    #[serde(rename = "Type")]
    pub(crate) type_name: String,
    pub(crate) description: Value,
    default: Value,
    no_echo: Value,
    allowed_values: Option<Vec<Value>>,
    allowed_pattern: Option<String>,
    min_length: Value,
    max_length: Value,
    min_value: Value,
    max_value: Value,
    constraint_description: Option<String>,
}

impl Declaration {
    pub(crate) fn default_value(&self) -> Option<String> {
        tree::text(&self.default)
    }

    pub(crate) fn allowed_values(&self) -> Option<Vec<String>> {
        Some(
            self.allowed_values
                .as_ref()?
                .iter()
                .filter_map(tree::text)
                .collect(),
        )
    }

    pub(crate) fn is_secret(&self) -> bool {
        tree::text(&self.no_echo)
            .is_some_and(|flag| matches!(flag.to_ascii_lowercase().as_str(), "true" | "yes" | "on"))
    }

    /// Whether the value is the name of an SSM parameter to read.
    pub(crate) fn is_ssm_value(&self) -> bool {
        self.type_name.starts_with("AWS::SSM::Parameter::Value<")
    }

    pub(crate) fn has_known_type(&self) -> bool {
        matches!(self.type_name.as_str(), "String" | "Number")
            || self.is_list()
            || self.type_name.starts_with("AWS::")
    }

    /// Reports a pattern that is too long, or that is valid in Java but cannot be compiled here, such as a lookahead.
    pub(crate) fn report_pattern(&self, name: &str, budget: &Budget, findings: &mut Findings) {
        match self.pattern(budget) {
            Some(Err(error @ RegexError::TooLong)) => findings
                .errors
                .push(format!("{name}: AllowedPattern: {error}")),
            Some(Err(_)) => findings.ignored.push(format!("{name}: AllowedPattern")),
            _ => {}
        }
    }

    pub(crate) fn is_list(&self) -> bool {
        self.type_name.contains("List<") || self.type_name.contains("CommaDelimitedList")
    }

    fn pattern(&self, budget: &Budget) -> Option<Result<Regex, RegexError>> {
        let pattern = self.allowed_pattern.as_ref()?;
        // Without Unicode, a long repetition such as `.{1,4096}` fits the size limit.
        let ascii = Regex::anchored(&format!("(?-u){pattern}"), budget);
        Some(ascii.or_else(|_| Regex::anchored(pattern, budget)))
    }

    /// The value that `Ref` returns.
    pub(crate) fn typed_value(&self, value: &str) -> Value {
        if self.is_list() && value != UNRESOLVED {
            value.split(',').map(str::trim).collect()
        } else {
            value.into()
        }
    }

    /// Checks the constraints. The error never quotes the value.
    pub(crate) fn check(&self, name: &str, value: &str, budget: &Budget) -> Result<(), String> {
        check_size(name, value)?;
        let (typed, pattern, allowed) = (
            self.typed_value(value),
            self.pattern(budget).and_then(Result::ok),
            self.allowed_values().map(BTreeSet::from_iter),
        );
        let mut items = tree::list(Some(&typed)).iter().filter_map(Value::as_str);
        let violation = items.find_map(|item| {
            if allowed
                .as_ref()
                .is_some_and(|allowed| !allowed.contains(item))
            {
                return Some("be one of AllowedValues".to_owned());
            }
            if pattern
                .as_ref()
                .is_some_and(|pattern| !pattern.is_match(item, budget))
            {
                return Some(format!("match pattern {}", self.allowed_pattern.as_ref()?));
            }
            self.range_violation(item)
        });
        match (violation, &self.constraint_description) {
            (None, _) => Ok(()),
            (Some(_), Some(description)) => Err(format!(
                "Parameter {name} failed to satisfy constraint: {description}"
            )),
            (Some(requirement), None) => Err(format!("Parameter '{name}' must {requirement}")),
        }
    }

    fn range_violation(&self, item: &str) -> Option<String> {
        let number = |text: &str| {
            text.trim()
                .parse::<f64>()
                .ok()
                .filter(|number| number.is_finite())
        };
        let limit = |value: &Value| number(&tree::text(value)?);
        if self.type_name.contains("Number") {
            return match (number(item), limit(&self.min_value), limit(&self.max_value)) {
                (None, ..) => Some("be a number.".to_owned()),
                (Some(value), Some(min), _) if value < min => {
                    Some(format!("be a number not less than {min}"))
                }
                (Some(value), _, Some(max)) if value > max => {
                    Some(format!("be a number not greater than {max}"))
                }
                _ => None,
            };
        }
        let length = item.chars().count() as f64;
        match (limit(&self.min_length), limit(&self.max_length)) {
            (Some(min), _) if length < min => Some(format!("contain at least {min} characters")),
            (_, Some(max)) if length > max => Some(format!("contain at most {max} characters")),
            _ => None,
        }
    }
}
