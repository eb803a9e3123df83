//! Checks the constraints of an AWS model and reports violations in AWS's wording.
//!
//! All violations are reported in one `ValidationException`. Those of one member follow AWS's order: pattern, minimum
//! length, maximum length. AWS orders members by an internal hash table; here they are in the order in which the action
//! checks them.

use std::fmt::{Display, Write as _};
use std::ops::RangeInclusive;

use super::Pattern;
use crate::protocol::member::QUOTED_CHARS_MAX;

/// The maximum number of violations in one error, as on AWS.
const VIOLATIONS_MAX: usize = 10;

/// The model's constraints on a string.
#[derive(Clone, Copy, Debug)]
pub struct Text {
    pattern: Option<&'static Pattern>,
    len_min: usize,
    len_max: usize,
    required: bool,
}

impl Text {
    /// A constraint on the pattern and the length.
    pub const fn new(pattern: Option<&'static Pattern>, len_min: usize, len_max: usize) -> Self {
        Self {
            pattern,
            len_min,
            len_max,
            required: false,
        }
    }

    /// Marks the member as required.
    pub const fn required(self) -> Self {
        Self {
            required: true,
            ..self
        }
    }
}

/// A closed set of strings.
pub trait Values: Copy + Sized + 'static {
    /// All values, in the order in which a violation lists them.
    const ALL: &'static [Self];

    /// The name on the wire.
    fn as_str(self) -> &'static str;

    /// The value with this name on the wire.
    fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|v| v.as_str() == name)
    }
}

/// The constraint violations of a request. A path consists of member names in lower camel case, joined by dots.
#[derive(Clone, Debug, Default)]
pub struct Violations {
    messages: Vec<String>,
    hides_values: bool,
}

impl Violations {
    /// The error message, or `None` if there are no violations. All services on AWS's Coral framework use this wording.
    pub fn message(self) -> Option<String> {
        let errors = match self.messages.len() {
            0 => return None,
            1 => "1 validation error".to_owned(),
            n => format!("{n} validation errors"),
        };
        Some(format!("{errors} detected: {}", self.messages.join("; ")))
    }

    /// Runs checks whose violations do not quote the value.
    #[inline]
    pub fn unquoted(&mut self, check: impl FnOnce(&mut Self)) {
        let before = std::mem::replace(&mut self.hides_values, true);
        check(self);
        self.hides_values = before;
    }

    /// Records a violation.
    pub fn add(&mut self, path: &str, value: Option<&dyn Display>, constraint: impl Display) {
        if self.messages.len() >= VIOLATIONS_MAX {
            return;
        }
        let value = match value {
            None => "null ".to_owned(),
            Some(_) if self.hides_values => String::new(),
            Some(value) => format!("'{}' ", Quoted(value)),
        };
        self.messages.push(format!(
            "Value {value}at '{path}' failed to satisfy constraint: {constraint}"
        ));
    }

    /// Checks that a required member is present, and returns whether it is.
    pub fn required<T>(&mut self, path: &str, value: &Option<T>) -> bool {
        if value.is_none() {
            self.add(path, None, "Member must not be null");
        }
        value.is_some()
    }

    /// Checks a string's pattern and length.
    pub fn text<T: AsRef<str>>(&mut self, path: &str, value: &Option<T>, shape: &Text) {
        if shape.required {
            self.required(path, value);
        }
        let Some(value) = value else { return };
        let value = &value.as_ref();
        if let Some(pattern) = shape.pattern.filter(|p| !p.matches(value)) {
            let constraint = format!(
                "Member must satisfy regular expression pattern: {}",
                pattern.text
            );
            self.add(path, Some(value), constraint);
        }
        self.length(
            path,
            value,
            value.chars().count(),
            shape.len_min..=shape.len_max,
        );
    }

    /// Checks a length. A violation quotes `value`.
    pub fn length(
        &mut self,
        path: &str,
        value: &dyn Display,
        len: usize,
        bounds: RangeInclusive<usize>,
    ) {
        if len < *bounds.start() {
            let constraint = format!(
                "Member must have length greater than or equal to {}",
                bounds.start()
            );
            self.add(path, Some(value), constraint);
        }
        if len > *bounds.end() {
            let constraint = format!(
                "Member must have length less than or equal to {}",
                bounds.end()
            );
            self.add(path, Some(value), constraint);
        }
    }

    /// Checks that an integer is within inclusive bounds.
    pub fn int(&mut self, path: &str, value: Option<i64>, bounds: RangeInclusive<u32>) {
        let Some(value) = value else { return };
        let (min, max) = bounds.into_inner();
        if value < i64::from(min) {
            let constraint = format!("Member must have value greater than or equal to {min}");
            self.add(path, Some(&value), constraint);
        }
        if value > i64::from(max) {
            let constraint = format!("Member must have value less than or equal to {max}");
            self.add(path, Some(&value), constraint);
        }
    }

    /// Checks that a value belongs to an enum.
    pub fn one_of<T: Values>(&mut self, path: &str, value: &Option<String>) {
        if value.as_ref().is_some_and(|v| T::from_name(v).is_none()) {
            let names: Vec<&str> = T::ALL.iter().map(|v| v.as_str()).collect();
            self.one_of_names(path, value, &names);
        }
    }

    /// Checks an enum that has no Rust type, because its value has no effect.
    #[inline]
    pub fn one_of_names(&mut self, path: &str, value: &Option<String>, names: &[&str]) {
        if let Some(value) = value.as_ref().filter(|v| !names.contains(&v.as_str())) {
            let constraint = format!("Member must satisfy enum value set: [{}]", names.join(", "));
            self.add(path, Some(value), constraint);
        }
    }

    /// Checks a list's minimum length and each of its strings.
    pub fn texts(
        &mut self,
        path: &str,
        values: &Option<Vec<String>>,
        count_min: usize,
        shape: &Text,
    ) {
        let Some(values) = values else { return };
        self.length(path, &list(values), values.len(), count_min..=usize::MAX);
        for (value, n) in values.iter().zip(1..) {
            self.text(&format!("{path}.{n}.member"), &Some(value), shape);
        }
    }

    /// Checks a list of enum values.
    pub fn list_of<T: Values>(
        &mut self,
        path: &str,
        values: &Option<Vec<String>>,
        count_max: usize,
    ) {
        let Some(values) = values else { return };
        let formatted = list(values);
        self.length(path, &formatted, values.len(), 1..=count_max);
        if values.iter().any(|v| T::from_name(v).is_none()) {
            let names: Vec<&str> = T::ALL.iter().map(|v| v.as_str()).collect();
            let constraint = format!(
                "Member must satisfy constraint: [Member must satisfy enum value set: [{}]]",
                names.join(", ")
            );
            self.add(path, Some(&formatted), constraint);
        }
    }
}

/// A list as AWS's error messages show it.
#[inline]
pub fn list(values: &[String]) -> String {
    format!("[{}]", values.join(", "))
}

/// Formats a value for an error message, truncating it if it is too long.
struct Quoted<'a>(&'a dyn Display);

impl Display for Quoted<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let text = self.0.to_string();
        match text.char_indices().nth(QUOTED_CHARS_MAX) {
            Some((end, _)) => {
                f.write_str(&text[..end])?;
                f.write_char('…')
            }
            None => f.write_str(&text),
        }
    }
}
