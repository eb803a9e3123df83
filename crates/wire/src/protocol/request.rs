//! A request whose members are read by name, after a table has said what each must be.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::form::Form;
use super::json::from_base64;
use crate::error::{AwsError, Fault};
use crate::model::{Text, Violations};

/// What is asked, and its members.
#[derive(Clone, Debug, PartialEq)]
pub struct NamedRequest<A> {
    /// What is asked for.
    pub action: A,
    form: Form,
}

/// What a member must be.
pub(crate) enum Rule {
    /// A text.
    Text(Text),
    /// A whole number, both bounds allowed.
    Int(u32, u32),
    /// One of these.
    OneOf(&'static [&'static str]),
    /// Bytes, in base64. A violation never quotes them.
    Blob(usize, usize),
}

impl Rule {
    /// Notes what a member violates that is there.
    pub(crate) fn judge(
        &self,
        path: &str,
        value: &Option<String>,
        wording: Wording,
        violations: &mut Violations,
    ) {
        match self {
            Self::Text(text) => violations.text(path, value, text),
            Self::Int(least, most) => {
                let number = value.as_ref().map(|text| text.parse().unwrap_or(-1));
                violations.int(path, number, *least..=*most);
            }
            Self::OneOf(words) => {
                let value = value.as_ref();
                if let Some(value) = value.filter(|value| !words.contains(&value.as_str())) {
                    let set = match wording {
                        Wording::Plain => String::new(),
                        Wording::Quoted => format!(": [{}]", words.join(", ")),
                    };
                    let constraint = format!("Member must satisfy enum value set{set}");
                    violations.add(path, Some(value), constraint);
                }
            }
            Self::Blob(least, most) => {
                let blob = value.as_deref().and_then(from_base64);
                if let Some(blob) = blob {
                    violations.unquoted(|violations| {
                        violations.length(path, &"", blob.len(), *least..=*most);
                    });
                }
            }
        }
    }
}

/// How a service tells what violates its model.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wording {
    /// As those that speak Query alone: values are not quoted.
    Plain,
    /// As those that speak JSON: they are.
    Quoted,
}

/// Members with what they must be.
pub(crate) type Rules = &'static [(&'static str, Rule)];

impl<A: Copy> NamedRequest<A> {
    /// From a form. `required` must be there, and what is there must be as the rules say.
    pub(crate) fn read(
        action: A,
        form: &Form,
        required: &[&'static str],
        rules: impl IntoIterator<Item = &'static (&'static str, Rule)>,
        wording: Wording,
    ) -> Result<Self, AwsError> {
        let mut violations = Violations::default();
        for name in required {
            let there = form.below(name).map(drop);
            violations.required(&path_of(name), &there);
        }
        for (name, rule) in rules {
            let value = form.opt_text(name);
            let path = path_of(name);
            let check =
                |violations: &mut Violations| rule.judge(&path, &value, wording, violations);
            match wording {
                Wording::Plain => violations.unquoted(check),
                Wording::Quoted => check(&mut violations),
            }
        }
        match violations.message() {
            Some(message) if wording == Wording::Plain => Err(validation_error(message)),
            Some(message) => Err(AwsError::validation_exception(message)),
            None => Ok(Self {
                action,
                form: form.clone(),
            }),
        }
    }

    /// One without members, as a service asks of another.
    pub fn bare(action: A) -> Self {
        Self {
            action,
            form: Form::default(),
        }
    }

    /// A member; empty if it is not there.
    pub fn text(&self, name: &str) -> &str {
        self.form.get(name).unwrap_or("")
    }

    /// A member that may be absent. An empty one counts as absent.
    pub fn opt(&self, name: &str) -> Option<&str> {
        self.form.get(name).filter(|text| !text.is_empty())
    }

    /// A whole number within the bounds that the rules have.
    pub fn number(&self, name: &str) -> Option<u32> {
        self.opt(name)?.parse().ok()
    }

    /// Whether a flag is set.
    pub fn flag(&self, name: &str) -> bool {
        self.opt(name)
            .is_some_and(|text| text.eq_ignore_ascii_case("true"))
    }

    /// The texts of a list.
    pub fn texts(&self, name: &str) -> Vec<String> {
        self.form.texts(name)
    }

    /// Pairs of `Key` and `Value`, in order.
    pub fn tags(&self, name: &str) -> Vec<(String, String)> {
        self.pairs(name, "Key", "Value")
    }

    /// Pairs of two members, in order.
    pub fn pairs(&self, name: &str, key: &str, value: &str) -> Vec<(String, String)> {
        let pair = |tag: &Form| (tag.text(key), tag.text(value));
        self.form.list(name).into_iter().map(pair).collect()
    }

    /// A member of each structure of a list, with the texts of another one.
    pub fn lists(&self, name: &str, key: &str, values: &str) -> Vec<(String, Vec<String>)> {
        let named = |entry: &Form| (entry.text(key), entry.texts(values));
        self.form.list(name).into_iter().map(named).collect()
    }

    /// The texts of a map of a JSON request, by their keys.
    pub fn map(&self, name: &str) -> BTreeMap<&str, &str> {
        self.form
            .below(name)
            .map(Form::texts_by_key)
            .unwrap_or_default()
    }

    /// The same of a map within a structure.
    pub fn map_of(&self, structure: &str, name: &str) -> BTreeMap<&str, &str> {
        let map = self.form.below(structure).and_then(|of| of.below(name));
        map.map(Form::texts_by_key).unwrap_or_default()
    }

    /// Bytes, which come in base64.
    ///
    /// # Errors
    /// They don't.
    pub fn blob(&self, name: &str) -> Result<Option<Bytes>, AwsError> {
        self.form.opt_blob(name)
    }

    /// One member of each structure of a list.
    pub fn texts_of(&self, name: &str, member: &str) -> Vec<String> {
        let texts = self.form.list(name).into_iter();
        texts.filter_map(|form| form.opt_text(member)).collect()
    }
}

/// What violates the rules of a model, in the words of services that speak Query alone.
fn validation_error(message: String) -> AwsError {
    AwsError {
        json_type: "com.amazon.coral.service#ValidationError",
        query_code: "ValidationError",
        status: 400,
        fault: Fault::Sender,
        message: message.into(),
        query_message: None,
    }
}

/// A member's name with a small first letter.
fn path_of(name: &str) -> String {
    let mut letters = name.chars();
    let first = letters.next().map(|c| c.to_ascii_lowercase());
    first.into_iter().chain(letters).collect()
}
