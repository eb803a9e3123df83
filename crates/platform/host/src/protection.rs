//! Rejects a request for a protection that this node does not apply.
//!
//! Each service's `model.toml` classifies the members and resource properties that protect data, and `scripts/codegen` turns them
//! into the rules that are evaluated here. [`Host::dispatch`] checks every API request, so a handler needs no check of its own. The
//! exceptions are S3, whose requests are not documents, and the attributes of queues and topics.

#[path = "../generated/protections.rs"]
mod rules;

use levada_identity::AuthMode;
use levada_shapes::Value;
use levada_wire::{ApiRequest, AwsError};
use serde::Deserialize as _;

use crate::encryption::NO_MASTER_KEY;
use crate::failure::Failure;
use crate::host::Host;
use crate::service::{Context, Pending, Service};

/// A class of protections that only some nodes accept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// Encryption at rest. Under `enforce`, it requires a master key or an encrypted disk.
    Encryption,
    /// A restriction of access that Levada does not apply. It is rejected under `enforce`.
    UnappliedAgainstReaders,
    /// A safeguard against data loss that Levada does not apply. It is rejected without `--dev`.
    UnappliedAgainstLoss,
}

impl Protection {
    /// The error message for the member `name`. `reason` explains an unapplied protection.
    pub fn rejection(self, name: &str, reason: &str) -> String {
        match self {
            Self::Encryption if name.is_empty() => NO_MASTER_KEY.to_owned(),
            Self::Encryption => format!("{name} cannot be applied. {NO_MASTER_KEY}"),
            Self::UnappliedAgainstReaders => {
                format!("{name} is not supported when authentication is enforced. {reason}")
            }
            Self::UnappliedAgainstLoss => format!(
                "{name} is not supported. {reason} Only a node started with --dev accepts it, without applying it."
            ),
        }
    }
}

/// An extension of a stack's request that repeats or restores the properties of an existing resource, and therefore skips the
/// rules. Clients cannot set extensions. Responses still omit a protection that is not applied.
#[derive(Clone, Copy, Debug)]
pub struct Exempt;

/// A member or resource property that requests a protection.
#[derive(Debug, PartialEq, Eq)]
pub struct Rule {
    /// The names that lead to it, without list indexes. `*` matches any name. An empty path stands for the action itself.
    path: &'static [&'static str],
    /// The header that carries it, or empty.
    header: &'static str,
    /// Its class.
    pub protection: Protection,
    /// The strings that request nothing.
    off: &'static [&'static str],
    reason: &'static str,
}

/// The rules of one action.
struct ActionRules {
    /// The JSON type, Query code and HTTP status of a rejection.
    error: (&'static str, &'static str, u16),
    rules: &'static [Rule],
}

impl Rule {
    /// The rules that the properties of a resource match.
    pub fn matching(type_name: &str, properties: &serde_json::Value) -> Vec<&'static Self> {
        let rules = rules::resource_type(type_name);
        if rules.is_empty() {
            return Vec::new();
        }
        let properties = Value::deserialize(properties).unwrap_or_default();
        let rules = rules.iter();
        rules
            .filter(|rule| rule.matches(&properties, rule.path))
            .collect()
    }

    /// The dotted path of the member.
    pub fn name(&self) -> String {
        self.path.join(".").replace("*.", "")
    }

    /// The error message.
    pub fn rejection(&self) -> String {
        self.protection.rejection(&self.name(), self.reason)
    }

    fn matches(&self, value: &Value, path: &[&str]) -> bool {
        match (value, path) {
            (Value::List(items), _) => items.iter().any(|item| self.matches(item, path)),
            (Value::Structure(entries) | Value::Map(entries), [name, rest @ ..]) => entries
                .iter()
                .any(|(key, member)| (*name == "*" || key == name) && self.matches(member, rest)),
            (_, [_, ..]) | (Value::Null | Value::Boolean(false), []) => false,
            // A number in a structure, such as a period, is a parameter of a protection that another member enables.
            (Value::Structure(entries) | Value::Map(entries), []) => {
                entries.iter().any(|(_, member)| {
                    let is_number = matches!(member, Value::Integer(_))
                        || member
                            .as_str()
                            .is_some_and(|text| text.parse::<u16>().is_ok());
                    !is_number && self.matches(member, &[])
                })
            }
            (Value::String(text), []) => self.is_on(text),
            (_, []) => true,
        }
    }

    /// Templates can write a Boolean as a string.
    fn is_on(&self, text: &str) -> bool {
        !(text.is_empty() || text.eq_ignore_ascii_case("false") || self.off.contains(&text))
    }
}

impl Host {
    /// Whether a request may specify a protection, and a response may report it.
    pub fn accepts(&self, protection: Protection) -> bool {
        match protection {
            Protection::Encryption => self.encryption().may_report_enabled(),
            Protection::UnappliedAgainstReaders => self.identity().mode() != AuthMode::Enforce,
            Protection::UnappliedAgainstLoss => self.options.is_dev,
        }
    }

    /// A stored protection against readers that is not applied, if a response may report it.
    pub fn report_unapplied<T>(&self, stored: Option<T>) -> Option<T> {
        stored.filter(|_| self.accepts(Protection::UnappliedAgainstReaders))
    }

    /// Starts an API call. Use this method instead of [`Service::call`].
    ///
    /// # Errors
    /// The service rejects the request, or it specifies a protection that this node does not accept.
    pub fn dispatch<'a>(
        &self,
        service: &'a dyn Service,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let verdict = self.check_protections(service, &request);
        // The service reports a malformed request first. The call has no effect until it is polled.
        let pending = service.call(cx, request)?;
        Ok(verdict.map(|()| pending)?)
    }

    fn check_protections(
        &self,
        service: &dyn Service,
        request: &ApiRequest<'_>,
    ) -> Result<(), AwsError> {
        let api = service.api();
        let action = rules::action(api.signing_name, api.actions[request.action])
            .filter(|_| request.head.extensions.get::<Exempt>().is_none());
        let Some(ActionRules { error, rules }) = action else {
            return Ok(());
        };
        let mut body = None;
        for rule in rules.iter().filter(|rule| !self.accepts(rule.protection)) {
            let is_requested = match rule.path {
                [] => true,
                _ if !rule.header.is_empty() => {
                    let header = request.head.headers.get(rule.header);
                    header.is_some_and(|value| !value.is_empty())
                }
                [name] if request.protocol.is_query() => {
                    request.form.get(name).is_some_and(|text| rule.is_on(text))
                }
                path => {
                    if body.is_none() {
                        body = Some(levada_shapes::parse_body(request.protocol, &request.body)?);
                    }
                    body.as_ref().is_some_and(|body| rule.matches(body, path))
                }
            };
            if is_requested {
                let message = rule.rejection().into();
                return Err(AwsError::sender(error.0, error.1, error.2, message));
            }
        }
        Ok(())
    }
}
