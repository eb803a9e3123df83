//! Checks a parsed request against its schema.
//!
//! A wrong type or a rejected member fails at once. Violated constraints are collected and reported together.

use std::fmt::{self, Write};

use levada_wire::AwsError;

use crate::schema::{Kind, Member, Presence, Shape};
use crate::value::{Value, position};
use crate::violation::{Constraint, Style, Violation, Wording};

/// Violations in one error.
const VIOLATIONS_MAX: usize = 10;
/// Bytes of a value that an error quotes.
const QUOTED_BYTES_MAX: usize = 4_096;

pub(crate) fn validate(shape: &Shape, value: &Value, style: &Style) -> Result<(), AwsError> {
    let mut validator = Validator {
        style,
        path: Vec::new(),
        hides_values: style.wording == Wording::Unquoted,
        violations: Vec::new(),
    };
    validator.check(shape, value)?;
    style.report(&validator.violations).map_or(Ok(()), Err)
}

/// A component of a path. Map keys never appear in paths, because they may be sensitive.
enum Step {
    Member(&'static str),
    Element(usize),
}

struct Validator<'a> {
    style: &'a Style,
    path: Vec<Step>,
    hides_values: bool,
    violations: Vec<Violation>,
}

impl Validator<'_> {
    fn check(&mut self, shape: &Shape, value: &Value) -> Result<(), AwsError> {
        self.check_type(shape, value)?;
        let outer_hides_values = self.hides_values;
        self.hides_values |= shape.sensitive;
        for constraint in [Constraint::Finite].iter().chain(shape.constraints) {
            if !constraint.accepts(value) {
                self.record(*constraint, shape, value);
            }
        }
        match (shape.kind, value) {
            (Kind::Structure(members), Value::Structure(entries)) => {
                for member in members {
                    let found = position(entries, member.name).map(|at| &entries[at].1);
                    self.path.push(Step::Member(member.name));
                    self.check_member(member, found.unwrap_or(&Value::Null))?;
                    self.path.pop();
                }
            }
            (Kind::List(element), Value::List(items)) => {
                let mut valid = true;
                for (number, item) in (1..).zip(items) {
                    valid &= self.check_element(Step::Element(number), element, item)?;
                }
                if !valid {
                    self.record(
                        Constraint::Each("Member", element.constraints),
                        shape,
                        value,
                    );
                }
            }
            (Kind::Map(keys, values), Value::Structure(entries)) => {
                let (mut valid_keys, mut valid_values) = (true, true);
                for (key, item) in entries {
                    let key = Value::String(key.to_string());
                    valid_keys &= self.check_element(Step::Member("key"), keys, &key)?;
                    valid_values &= self.check_element(Step::Member("value"), values, item)?;
                }
                if !valid_keys {
                    self.record(Constraint::Each("Map keys", keys.constraints), shape, value);
                }
                if !valid_values {
                    self.record(
                        Constraint::Each("Map value", values.constraints),
                        shape,
                        value,
                    );
                }
            }
            _ => {}
        }
        self.hides_values = outer_hides_values;
        Ok(())
    }

    fn check_member(&mut self, member: &Member, value: &Value) -> Result<(), AwsError> {
        match (&member.presence, value) {
            (Presence::Required, Value::Null) => {
                self.record(Constraint::Required, member.shape, value)
            }
            (_, Value::Null) => {}
            (
                Presence::Rejected {
                    reason,
                    allow_empty,
                },
                _,
            ) if !(*allow_empty && value.is_empty()) => {
                let path = self.path(Wording::Parameter);
                return Err((self.style.rejected_error)(format!(
                    "{path} is not supported. {reason}"
                )));
            }
            _ => self.check(member.shape, value)?,
        }
        Ok(())
    }

    /// Returns false for a violation that the caller must record: AWS reports invalid scalars once per collection.
    fn check_element(
        &mut self,
        step: Step,
        shape: &Shape,
        value: &Value,
    ) -> Result<bool, AwsError> {
        self.path.push(step);
        let is_grouped = shape.is_scalar() && self.style.wording != Wording::Parameter;
        let valid = if is_grouped && Constraint::Finite.accepts(value) {
            self.check_type(shape, value)?;
            shape.constraints.iter().all(|each| each.accepts(value))
        } else {
            self.check(shape, value)?;
            true
        };
        self.path.pop();
        Ok(valid)
    }

    fn check_type(&self, shape: &Shape, value: &Value) -> Result<(), AwsError> {
        let (matches, expected) = match shape.kind {
            Kind::Boolean => (matches!(value, Value::Boolean(_)), "a boolean"),
            Kind::Integer => (value.as_integer().is_some(), "an integer"),
            Kind::Double => (value.as_double().is_some(), "a number"),
            Kind::String => (value.as_str().is_some(), "a string"),
            Kind::Blob => (matches!(value, Value::Blob(_)), "base64-encoded data"),
            Kind::Timestamp => (value.as_timestamp().is_some(), "a timestamp"),
            Kind::List(_) => (matches!(value, Value::List(_)), "an array"),
            Kind::Map(..) | Kind::Structure(_) => {
                (matches!(value, Value::Structure(_)), "an object")
            }
            Kind::Document => return Ok(()),
        };
        if matches {
            return Ok(());
        }
        let path = self.path(self.style.wording);
        Err((self.style.malformed_error)(format!(
            "The value at '{path}' must be {expected}."
        )))
    }

    fn record(&mut self, constraint: Constraint, shape: &Shape, value: &Value) {
        if self.violations.len() == VIOLATIONS_MAX {
            return;
        }
        let is_quoted = !self.hides_values && is_quotable(shape) && *value != Value::Null;
        self.violations.push(Violation {
            path: self.path(self.style.wording),
            value: is_quoted.then(|| quote(value)),
            constraint,
            siblings: shape.constraints,
            is_collection: !shape.is_scalar(),
        });
    }

    fn path(&self, wording: Wording) -> String {
        let spell = |step: &Step| match (step, wording) {
            (Step::Member(name), Wording::Parameter) => (*name).to_owned(),
            (Step::Member(name), _) => name[..1].to_ascii_lowercase() + &name[1..],
            (Step::Element(number), Wording::Parameter) => format!("member.{number}"),
            (Step::Element(number), _) => format!("{number}.member"),
        };
        self.path.iter().map(spell).collect::<Vec<_>>().join(".")
    }
}

fn is_quotable(shape: &Shape) -> bool {
    match shape.kind {
        _ if shape.sensitive => false,
        Kind::Blob | Kind::Document | Kind::Structure(_) => false,
        Kind::List(element) => is_quotable(element),
        Kind::Map(keys, values) => is_quotable(keys) && is_quotable(values),
        _ => true,
    }
}

fn quote(value: &Value) -> String {
    let mut quoted = Quoted(String::new());
    if quoted.write_value(value).is_err() {
        quoted.0.push('…');
    }
    quoted.0
}

/// A buffer that fails once it holds [`QUOTED_BYTES_MAX`].
struct Quoted(String);

impl Quoted {
    /// Writes a value as Java's `toString` does.
    fn write_value(&mut self, value: &Value) -> fmt::Result {
        let separator = |index| if index == 0 { "" } else { ", " };
        match value {
            Value::String(text) => self.write_str(text),
            Value::Boolean(flag) => write!(self, "{flag}"),
            Value::Integer(number) => write!(self, "{number}"),
            Value::Double(number) => write!(self, "{number:?}"),
            Value::List(items) => {
                self.write_str("[")?;
                for (index, item) in items.iter().enumerate() {
                    self.write_str(separator(index))?;
                    self.write_value(item)?;
                }
                self.write_str("]")
            }
            Value::Map(entries) | Value::Structure(entries) => {
                self.write_str("{")?;
                for (index, (key, item)) in entries.iter().enumerate() {
                    write!(self, "{}{key}=", separator(index))?;
                    self.write_value(item)?;
                }
                self.write_str("}")
            }
            Value::Null | Value::Blob(_) | Value::Timestamp(_) => Ok(()),
        }
    }
}

impl Write for Quoted {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let end = text.floor_char_boundary(QUOTED_BYTES_MAX - self.0.len());
        self.0.push_str(&text[..end]);
        if end == text.len() {
            Ok(())
        } else {
            Err(fmt::Error)
        }
    }
}
