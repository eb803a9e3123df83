//! Constraints, and the errors that report their violations in AWS's wording.

use std::fmt;

use levada_wire::AwsError;

use crate::pattern::Pattern;
use crate::value::Value;

/// A rule that a value must satisfy. Bounds are inclusive.
#[derive(Clone, Copy, Debug)]
pub enum Constraint {
    /// The value is present.
    Required,
    /// The string matches a pattern.
    Pattern(&'static Pattern),
    /// The string is in the first list. Errors quote the second.
    Enum(&'static [&'static str], &'static [&'static str]),
    /// The minimum number of characters, bytes or elements.
    MinLength(usize),
    /// The maximum number of characters, bytes or elements.
    MaxLength(usize),
    /// The minimum of an integer.
    Min(i64),
    /// The maximum of an integer.
    Max(i64),
    /// The minimum of a double.
    MinDouble(f64),
    /// The maximum of a double.
    MaxDouble(f64),
    /// The double is neither infinite nor NaN.
    Finite,
    /// All elements, keys or values of a collection satisfy the constraints. The string names that part.
    Each(&'static str, &'static [Constraint]),
}

impl Constraint {
    /// Checks a value whose type is already known to be correct.
    pub(crate) fn accepts(&self, value: &Value) -> bool {
        let text = value.as_str().unwrap_or_default();
        let length = || match value {
            Value::Blob(bytes) => bytes.len(),
            Value::List(items) => items.len(),
            Value::Map(entries) | Value::Structure(entries) => entries.len(),
            _ => text.chars().count(),
        };
        match *self {
            Self::Required => !matches!(value, Value::Null),
            Self::Pattern(pattern) => pattern.matches(text),
            Self::Enum(names, _) => names.contains(&text),
            Self::MinLength(min) => length() >= min,
            Self::MaxLength(max) => length() <= max,
            Self::Min(min) => value.as_integer() >= Some(min),
            Self::Max(max) => value.as_integer() <= Some(max),
            Self::MinDouble(min) => value.as_double() >= Some(min),
            Self::MaxDouble(max) => value.as_double() <= Some(max),
            Self::Finite => value.as_double().is_none_or(f64::is_finite),
            Self::Each(_, constraints) => constraints.iter().all(|each| each.accepts(value)),
        }
    }
}

impl fmt::Display for Constraint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rule = match self {
            Self::Required => "not be null".to_owned(),
            Self::Pattern(pattern) => {
                format!("satisfy regular expression pattern: {}", pattern.text)
            }
            Self::Enum(_, []) => "satisfy enum value set".to_owned(),
            Self::Enum(_, listed) => format!("satisfy enum value set: [{}]", listed.join(", ")),
            Self::MinLength(min) => format!("have length greater than or equal to {min}"),
            Self::MaxLength(max) => format!("have length less than or equal to {max}"),
            Self::Min(min) => format!("have value greater than or equal to {min}"),
            Self::Max(max) => format!("have value less than or equal to {max}"),
            Self::MinDouble(min) => format!("have value greater than or equal to {min:?}"),
            Self::MaxDouble(max) => format!("have value less than or equal to {max:?}"),
            Self::Finite => "be a finite number".to_owned(),
            Self::Each(part, constraints) => {
                // AWS lists these in reverse order.
                let rules: Vec<_> = constraints.iter().rev().map(Self::to_string).collect();
                return write!(f, "{part} must satisfy constraint: [{}]", rules.join(", "));
            }
        };
        write!(f, "Member must {rule}")
    }
}

/// A constraint that a request does not satisfy.
#[derive(Debug)]
pub struct Violation {
    /// The member, as the operation's wording spells it.
    pub path: String,
    /// The truncated value, if it may be quoted.
    pub value: Option<String>,
    /// The constraint that failed.
    pub constraint: Constraint,
    /// All constraints of the member.
    pub(crate) siblings: &'static [Constraint],
    pub(crate) is_collection: bool,
}

impl Violation {
    fn parameter_message(&self) -> String {
        use Constraint::{MaxLength, MinLength, Required};
        let path = &self.path;
        match (self.constraint, self.siblings, &self.value) {
            (Required, ..) => format!("The parameter {path} is required."),
            (MaxLength(max), ..) if self.is_collection => {
                format!("The collection {path} must not have a size greater than {max}.")
            }
            (MinLength(min), ..) if self.is_collection => {
                format!("The collection {path} must not have a size less than {min}.")
            }
            (MinLength(_) | MaxLength(_), [.., MinLength(min), MaxLength(max)], _) => {
                format!("The parameter {path} must be between {min} and {max} characters long.")
            }
            (.., Some(value)) => format!("The value {value} for parameter {path} is invalid."),
            (.., None) => format!("The value for parameter {path} is invalid."),
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            path, constraint, ..
        } = self;
        match (constraint, &self.value) {
            (Constraint::Required, _) => f.write_str("Value null")?,
            (_, Some(value)) => write!(f, "Value '{value}'")?,
            (_, None) => f.write_str("Value")?,
        }
        write!(f, " at '{path}' failed to satisfy constraint: {constraint}")
    }
}

/// The form of a validation message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wording {
    /// `1 validation error detected: Value 'x' at 'tags.1.member.key' failed to satisfy constraint: ...`
    Quoted,
    /// The same without the value.
    Unquoted,
    /// `The value x for parameter Tags.member.1.Key is invalid.` Reports only the first violation.
    Parameter,
}

/// Builds an error from its message.
pub type ErrorFn = fn(String) -> AwsError;

/// How an operation reports invalid requests.
#[derive(Debug)]
pub struct Style {
    /// The form of the message.
    pub wording: Wording,
    /// For a violated constraint.
    pub error: ErrorFn,
    /// Used instead if the first violation is a missing member.
    pub missing_error: ErrorFn,
    /// For a body that does not parse, or a value of the wrong type.
    pub malformed_error: ErrorFn,
    /// For a member or an action that is not implemented.
    pub rejected_error: ErrorFn,
    /// Replaces the error for particular violations.
    pub custom: fn(&Violation) -> Option<AwsError>,
}

impl Style {
    /// The error for `violations`, unless there are none.
    pub(crate) fn report(&self, violations: &[Violation]) -> Option<AwsError> {
        let first = violations.first()?;
        if let Some(error) = violations.iter().find_map(self.custom) {
            return Some(error);
        }
        let message = match (self.wording, violations.len()) {
            (Wording::Parameter, _) => first.parameter_message(),
            (_, 1) => format!("1 validation error detected: {first}"),
            (_, count) => {
                let parts: Vec<_> = violations.iter().map(Violation::to_string).collect();
                format!("{count} validation errors detected: {}", parts.join("; "))
            }
        };
        Some(match first.constraint {
            Constraint::Required => (self.missing_error)(message),
            _ => (self.error)(message),
        })
    }
}
