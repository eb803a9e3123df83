//! Shared code of SNS requests and responses: reads form members under the constraints of the API model, and writes
//! lists and maps.
//!
//! AWS's framework enforces the model's constraints (required members, lengths, patterns, bounds), and reports all
//! violations together before SNS processes the request. They are therefore checked during decoding, and a decoded
//! request has all its required members.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use levada_wire::error::AwsError;
use levada_wire::model::{Text, Values, Violations};
use levada_wire::names::parse_bool;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::xml::XmlWriter;

use super::{SnsError, SnsErrorKind};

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
    fn readable<T: Default>(&mut self, read: Result<T, AwsError>) -> T {
        read.unwrap_or_else(|error| {
            self.malformed.get_or_insert(error);
            T::default()
        })
    }

    /// Whether the member is present.
    pub(super) fn has(&self, name: &str) -> bool {
        self.form.below(name).is_some()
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

    /// Reads an optional string with a constraint.
    pub(super) fn bounded(&mut self, name: &str, shape: &Text) -> Option<String> {
        let value = self.text(name);
        let path = self.path_of(name);
        self.violations.text(&path, &value, shape);
        value
    }

    /// Reads a required string with a constraint.
    pub(super) fn required_bounded(&mut self, name: &str, shape: &Text) -> String {
        self.bounded(name, &shape.required()).unwrap_or_default()
    }

    /// Reads an enum value.
    pub(super) fn one_of<T: Values>(&mut self, name: &str) -> Option<T> {
        let value = self.text(name);
        let path = self.path_of(name);
        self.violations.one_of::<T>(&path, &value);
        T::from_name(&value?)
    }

    /// Reads an integer within bounds.
    pub(super) fn int(&mut self, name: &str, bounds: RangeInclusive<u32>) -> Option<u32> {
        let value = self.form.opt_int(name);
        let value = self.readable(value);
        let path = self.path_of(name);
        self.violations.int(&path, value, bounds);
        value.and_then(|n| u32::try_from(n).ok())
    }

    /// Reads `true` or `false`. Any other value is a type error.
    pub(super) fn flag(&mut self, name: &str) -> Option<bool> {
        let read = match self.form.get(name) {
            None | Some("") => Ok(None),
            Some(text) => parse_bool(text).map(Some).ok_or_else(|| {
                AwsError::serialization("STRING_VALUE can not be converted to a Boolean")
            }),
        };
        self.readable(read)
    }

    /// Reads base64-encoded bytes.
    pub(super) fn blob(&mut self, name: &str) -> Option<bytes::Bytes> {
        let read = self.form.opt_blob(name);
        self.readable(read)
    }

    /// Reads a list of strings.
    pub(super) fn texts(&self, name: &str) -> Vec<String> {
        if self.form.has(name) {
            self.form.texts(name)
        } else {
            Vec::new()
        }
    }

    /// Reads a string map: `Name.entry.1.key` and `Name.entry.1.value`.
    pub(super) fn map(&self, name: &str) -> BTreeMap<String, String> {
        self.form.text_map(name, "key", "value")
    }

    /// Checks that a required list or map is present. An empty list counts as present; a form cannot express an empty
    /// map.
    pub(super) fn required_member(&mut self, name: &str) {
        let path = self.path_of(name);
        let present = self.has(name).then_some(());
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
            all.push(self.with(form, path, &mut read));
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
            map.insert(key, self.with(form, path, &mut read));
        }
        map
    }

    /// Reads a nested structure.
    fn with<T>(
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

    /// Checks each string of a list against a constraint, with the path `name.N.member`.
    pub(super) fn check_texts(&mut self, name: &str, texts: &[String], shape: &Text) {
        let below = self.path_of(name);
        for (index, text) in texts.iter().enumerate() {
            let path = format!("{below}.{}.member", index + 1);
            self.violations.text(&path, &Some(text.clone()), shape);
        }
    }
}

/// Encoding of a response type.
pub(super) trait ResponseShape {
    /// Whether the response has a result element.
    const HAS_RESULT: bool = true;
    /// The estimated size of the result, in bytes.
    fn size_hint(&self) -> usize {
        256
    }
    /// Writes the members of the result.
    fn write_xml(&self, xml: &mut XmlWriter<'_>);
}

/// The response of an action that has no result element.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NoResult {}

impl ResponseShape for NoResult {
    const HAS_RESULT: bool = false;
    fn write_xml(&self, _: &mut XmlWriter<'_>) {}
}

/// The response of an action whose result element is empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Empty {}

impl ResponseShape for Empty {
    fn write_xml(&self, _: &mut XmlWriter<'_>) {}
}

/// An attribute name and value in a response.
pub type Attribute = (String, String);

/// The estimated size of an encoded map, in bytes.
pub(super) fn map_size(map: &[Attribute]) -> usize {
    let entry = |(key, value): &Attribute| key.len() + value.len() + 64;
    64 + map.iter().map(entry).sum::<usize>()
}

/// Defines a response whose only member is a list of attributes.
macro_rules! attributes_response {
    ($(#[$doc:meta])* $name:ident, $member:literal) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct $name {
            /// Names and values.
            pub attributes: Vec<crate::codec::Attribute>,
        }

        impl crate::codec::shape::ResponseShape for $name {
            fn size_hint(&self) -> usize {
                crate::codec::shape::map_size(&self.attributes)
            }

            fn write_xml(&self, xml: &mut levada_wire::protocol::xml::XmlWriter<'_>) {
                xml.map($member, &self.attributes);
            }
        }
    };
}

/// Defines a response whose only member is an ARN.
macro_rules! arn_response {
    ($(#[$doc:meta])* $name:ident, $field:ident, $member:literal) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct $name {
            /// The ARN.
            pub $field: String,
        }

        impl crate::codec::shape::ResponseShape for $name {
            fn write_xml(&self, xml: &mut levada_wire::protocol::xml::XmlWriter<'_>) {
                xml.text_element($member, &self.$field);
            }
        }
    };
}

/// Adds a method that parses the request's topic ARN.
macro_rules! about_topic {
    ($request:ident, $field:ident, $member:literal) => {
        impl $request {
            /// Parses the topic ARN.
            pub fn topic(&self) -> Result<crate::codec::TopicArn, crate::codec::SnsError> {
                crate::codec::TopicArn::parse(&self.$field, $member)
            }
        }
    };
}

/// Adds a method that parses the request's subscription ARN.
macro_rules! about_subscription {
    ($request:ident, $field:ident, $member:literal) => {
        impl $request {
            /// Parses the subscription ARN.
            pub fn subscription(
                &self,
            ) -> Result<crate::codec::SubscriptionArn, crate::codec::SnsError> {
                crate::codec::SubscriptionArn::parse(&self.$field)
            }
        }
    };
}

/// Defines a request whose only member is an ARN.
macro_rules! arn_request {
    ($(#[$doc:meta])* $name:ident, $field:ident, $member:literal, $about:ident, $accessor:ident) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq)]
        pub struct $name {
            /// The ARN.
            pub $field: String,
        }

        $about!($name, $field, $member);

        impl crate::codec::shape::Shape for $name {
            fn read(members: &mut crate::codec::shape::Members<'_>) -> Self {
                Self {
                    $field: members.required($member),
                }
            }

            fn check(&self) -> Result<(), crate::codec::SnsError> {
                self.$accessor().map(drop)
            }
        }
    };
}

/// Defines a request whose only member is a topic ARN.
macro_rules! topic_request {
    ($(#[$doc:meta])* $name:ident, $field:ident, $member:literal) => {
        arn_request! { $(#[$doc])* $name, $field, $member, about_topic, topic }
    };
}

/// Defines a request whose only member is a subscription ARN.
macro_rules! subscription_request {
    ($(#[$doc:meta])* $name:ident, $field:ident, $member:literal) => {
        arn_request! { $(#[$doc])* $name, $field, $member, about_subscription, subscription }
    };
}

/// Defines a list request whose only member is a pagination token.
macro_rules! page_request {
    ($(#[$doc:meta])* $name:ident, $member:literal) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq)]
        pub struct $name {
            /// The token from the previous page.
            pub next_token: Option<String>,
        }

        impl crate::codec::shape::Shape for $name {
            fn read(members: &mut crate::codec::shape::Members<'_>) -> Self {
                Self {
                    next_token: members.text($member),
                }
            }

            fn check(&self) -> Result<(), crate::codec::SnsError> {
                crate::codec::paging::decode_token(self.next_token.as_deref()).map(drop)
            }
        }
    };
}
