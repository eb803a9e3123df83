//! SNS filter policies: which subscription of a topic gets which message.
//!
//! [`FilterPolicy::parse`] parses the policy from Subscribe or SetSubscriptionAttributes, with AWS's error messages. A
//! policy evaluates one message. A [`FilterIndex`] holds the policies of all subscriptions, and finds the matching ones
//! without evaluating each. The user documentation is docs/services/sns/filters.md, whose tables run as tests.
//!
//! Sources: "Amazon SNS subscription filter policies" and its subpages in the developer guide and, where the guide is
//! silent, AWS responses that others recorded. Comments name the source where it is used.

mod attribute;
mod condition;
mod error;
pub(crate) mod evaluate;
mod index;
mod language;
pub(crate) mod message;
mod mismatch;
pub(crate) mod parse;
mod scalar;
pub(crate) mod tree;
mod wildcard;

use std::collections::BTreeSet;
use std::str::FromStr;
use std::sync::Arc;

pub use attribute::FilterAttribute;

pub use error::{FilterError, FilterScopeError};
pub use index::FilterIndex;
use message::Message;
pub use mismatch::Mismatch;
use tree::{Node, each_key};

use crate::work::Budget;

/// The section of a message that a policy applies to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum FilterScope {
    /// The message attributes. This is the default.
    #[default]
    MessageAttributes,
    /// The message body, which must be JSON.
    MessageBody,
}

impl FilterScope {
    /// The value of the `FilterPolicyScope` attribute.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::MessageAttributes => "MessageAttributes",
            Self::MessageBody => "MessageBody",
        }
    }
}

impl FromStr for FilterScope {
    type Err = FilterScopeError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "MessageAttributes" => Ok(Self::MessageAttributes),
            "MessageBody" => Ok(Self::MessageBody),
            _ => Err(FilterScopeError(text.to_owned())),
        }
    }
}

/// A validated filter policy.
#[derive(Clone, Debug, PartialEq)]
pub struct FilterPolicy {
    scope: FilterScope,
    /// The nodes, all of which must match.
    nodes: Arc<[Node]>,
}

impl FilterPolicy {
    /// Parses a policy. An empty string and `{}` match every message, which is how a policy is removed.
    ///
    /// # Errors
    /// AWS's message, without "Invalid parameter: " before it.
    pub fn parse(text: &str, scope: FilterScope) -> Result<Self, FilterError> {
        parse::parse(text, scope)
    }

    /// The policy that lets everything pass.
    pub fn unfiltered(scope: FilterScope) -> Self {
        Self {
            scope,
            nodes: Arc::default(),
        }
    }

    /// The policy's scope.
    pub fn scope(&self) -> FilterScope {
        self.scope
    }

    /// Whether the policy matches every message.
    pub fn is_unfiltered(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Whether a message with these attributes passes, whatever the policy's scope is.
    pub fn matches_attributes(&self, attributes: &[FilterAttribute<'_>], budget: &Budget) -> bool {
        self.is_unfiltered()
            || self.matches(&Message::from_attributes(attributes, &self.known(), budget))
    }

    /// Whether a message with this body passes, whatever the policy's scope is. A body that is not a JSON object passes
    /// no policy with conditions.
    pub fn matches_body(&self, body: &str, budget: &Budget) -> bool {
        self.is_unfiltered()
            || Message::from_body(body, &self.known(), budget)
                .is_some_and(|message| self.matches(&message))
    }

    /// Whether a message passes, by the policy's scope.
    pub fn matches_message(
        &self,
        attributes: &[FilterAttribute<'_>],
        body: &str,
        budget: &Budget,
    ) -> bool {
        match self.scope {
            FilterScope::MessageAttributes => self.matches_attributes(attributes, budget),
            FilterScope::MessageBody => self.matches_body(body, budget),
        }
    }

    /// Why a message does not pass, or `None` if it does.
    pub fn mismatch(
        &self,
        attributes: &[FilterAttribute<'_>],
        body: &str,
        budget: &Budget,
    ) -> Option<Mismatch> {
        if self.is_unfiltered() {
            return None;
        }
        let known = self.known();
        let read = |scope| match scope {
            FilterScope::MessageAttributes => {
                Some(Message::from_attributes(attributes, &known, budget))
            }
            FilterScope::MessageBody => Message::from_body(body, &known, budget),
        };
        let (noun, other, location) = match self.scope {
            FilterScope::MessageAttributes => {
                ("Message attribute", FilterScope::MessageBody, "body")
            }
            FilterScope::MessageBody => {
                ("Body field", FilterScope::MessageAttributes, "attributes")
            }
        };
        let Some(message) = read(self.scope) else {
            return Some(Mismatch::not_json());
        };
        let mut mismatch = Mismatch::find(&self.nodes, &message, noun)?;
        if mismatch.is_missing && read(other).is_some_and(|message| message.has(&mismatch.field)) {
            mismatch.add_hint(&format!(
                "It exists in the {location}: set FilterPolicyScope to {}.",
                other.as_str()
            ));
        }
        Some(mismatch)
    }

    fn matches(&self, message: &Message<'_>) -> bool {
        evaluate::matches(&self.nodes, message)
    }

    /// Returns a function that finds the shared copy of a path, if the policy has a condition on it.
    fn known(&self) -> impl Fn(&str) -> Option<Arc<str>> {
        let mut paths = BTreeSet::new();
        each_key(&self.nodes, &mut |key| {
            paths.insert(Arc::clone(&key.path));
        });
        move |path| paths.get(path).cloned()
    }
}
