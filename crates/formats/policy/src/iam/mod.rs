//! Access policies of queues and topics: who may do what.
//!
//! [`Policy::parse`] takes the document that `Policy` of a queue or a topic holds; [`Policy::evaluate`] says of one
//! request whether the policy allows it, denies it or says nothing to it, and why. The caller knows who asks and fills
//! in what is known of the request; nothing here looks anything up.
//!
//! Sources: the IAM user guide, "IAM JSON policy elements reference" and its pages on conditions, variables and
//! evaluation. What the language has for identities, sessions and organizations is not here: such policies there are
//! none.

mod authorize;
mod condition;
mod cost;
mod decision;
mod error;
mod keys;
mod moment;
mod parse;
mod pattern;
mod places;
mod principal;
mod public;
mod request;

pub use authorize::{Policies, PolicyKind, Refusal};
use condition::Condition;
pub use cost::EVALUATION_COST_MAX;
pub use decision::{Considered, Decision, Mismatch, Outcome};
pub use error::PolicyError;
pub use keys::ConditionKey;
use pattern::Pattern;
pub use places::{Place, statement_places};
use principal::Principals;
pub use request::{Caller, Context, RESOURCE_ALIAS, Request};

/// Each character of a pattern is parsed into its own element.
const MEMORY_PER_TEXT_BYTE: usize = 64;

/// A policy that is attached to a queue or a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct Policy {
    id: Option<String>,
    text_bytes: usize,
    statements: Vec<Statement>,
}

#[derive(Clone, Debug, PartialEq)]
struct Statement {
    sid: Option<String>,
    denies: bool,
    /// `None`: the statement names no principal. It then allows nobody anything, or denies everybody.
    principals: Option<Listed<Principals>>,
    actions: Listed<Vec<Pattern>>,
    /// `None`: the statement is for whatever the policy is attached to.
    resources: Option<Listed<Vec<Pattern>>>,
    /// All must hold.
    conditions: Vec<Condition>,
}

/// The entries of an element: those that the statement is for, or as in `NotAction` those that it is not for.
#[derive(Clone, Debug, PartialEq)]
enum Listed<T> {
    These(T),
    AllBut(T),
}

impl<T> Listed<T> {
    fn has(&self, listed: impl FnOnce(&T) -> bool) -> bool {
        match self {
            Self::These(these) => listed(these),
            Self::AllBut(these) => !listed(these),
        }
    }
}

impl Policy {
    /// Reads a policy.
    ///
    /// # Errors
    /// What is wrong, and in which statement. AWS's services have their own words for that, which are the caller's to
    /// choose.
    pub fn parse(text: &str) -> Result<Self, PolicyError> {
        parse::parse(text)
    }

    /// Reads a policy of a user, a group, a role or a session: it names no principal, as it is for whoever bears it.
    ///
    /// # Errors
    /// As [`Self::parse`]; and if it names a principal, or no resource.
    pub fn parse_identity(text: &str) -> Result<Self, PolicyError> {
        let mut policy = Self::parse(text)?;
        for (number, statement) in (1..).zip(&mut policy.statements) {
            if statement.principals.is_some() {
                return Err(PolicyError::UnexpectedPrincipal(number));
            }
            if statement.resources.is_none() {
                return Err(PolicyError::MissingResource(number));
            }
            // All but nobody.
            statement.principals = Some(Listed::AllBut(Principals::default()));
        }
        Ok(policy)
    }

    /// A policy that denies everything to everybody.
    pub fn deny_everything() -> Self {
        let nothing = || Listed::AllBut(Vec::new());
        Self {
            id: None,
            text_bytes: 0,
            statements: vec![Statement {
                sid: None,
                denies: true,
                principals: None,
                actions: nothing(),
                resources: None,
                conditions: Vec::new(),
            }],
        }
    }

    /// Whether what it says depends on nothing but who asks, the action and the resource.
    pub fn is_unconditional(&self) -> bool {
        let is_plain = |listed: &Listed<Vec<Pattern>>| match listed {
            Listed::These(patterns) | Listed::AllBut(patterns) => {
                patterns.iter().all(|one| one.variables().next().is_none())
            }
        };
        self.statements.iter().all(|statement| {
            statement.conditions.is_empty()
                && is_plain(&statement.actions)
                && statement.resources.as_ref().is_none_or(is_plain)
        })
    }

    /// Whether a statement denies something.
    pub fn has_deny(&self) -> bool {
        self.statements.iter().any(|statement| statement.denies)
    }

    /// Whether a statement names resources.
    pub fn names_resources(&self) -> bool {
        self.statements
            .iter()
            .any(|statement| statement.resources.is_some())
    }

    /// Its `Id`.
    pub fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// Whether it allows or denies a request. A statement that denies wins over any that allow. A request that exceeds
    /// [`EVALUATION_COST_MAX`] is denied.
    pub fn evaluate(&self, request: &Request<'_>) -> Decision {
        if self.cost(request) > EVALUATION_COST_MAX {
            return Decision {
                outcome: Outcome::Deny,
                considered: Vec::new(),
            };
        }
        let mut considered = Vec::with_capacity(self.statements.len());
        let mut outcome = Outcome::NoMatch;
        for statement in &self.statements {
            let mismatch = statement.mismatch(request);
            if mismatch.is_none() {
                outcome = match (statement.denies, outcome) {
                    (true, _) | (_, Outcome::Deny) => Outcome::Deny,
                    (false, _) => Outcome::Allow,
                };
            }
            considered.push(Considered {
                sid: statement.sid.clone(),
                denies: statement.denies,
                mismatch,
            });
        }
        Decision {
            outcome,
            considered,
        }
    }

    /// Whether its decisions may depend on a condition key, which is given in lower case.
    pub fn looks_at(&self, key: &str) -> bool {
        self.context_keys()
            .any(|named| named.eq_ignore_ascii_case(key))
    }

    /// The condition keys that its decisions may depend on.
    pub fn context_keys(&self) -> impl Iterator<Item = &str> {
        self.statements.iter().flat_map(Statement::context_keys)
    }

    /// An estimate of its memory, for caches.
    pub const fn memory_bytes(&self) -> usize {
        self.text_bytes * MEMORY_PER_TEXT_BYTE
    }

    /// How many statements it has.
    pub fn statement_count(&self) -> usize {
        self.statements.len()
    }
}

impl Statement {
    fn context_keys(&self) -> impl Iterator<Item = &str> {
        let listed = std::iter::once(&self.actions).chain(&self.resources);
        let patterns = listed.flat_map(|listed| match listed {
            Listed::These(patterns) | Listed::AllBut(patterns) => patterns,
        });
        let of_conditions = self.conditions.iter().flat_map(Condition::context_keys);
        patterns.flat_map(Pattern::variables).chain(of_conditions)
    }

    /// Why it does not apply to a request, if it doesn't.
    ///
    /// A pattern with an unknown variable matches nothing. Under `NotResource` the statement would then apply: there
    /// one that allows does not apply, and one that denies does.
    fn mismatch(&self, request: &Request<'_>) -> Option<Mismatch> {
        let context = request.context;
        let is_for = match &self.principals {
            Some(principals) => principals.has(|principals| principals.have(&request.caller)),
            None => self.denies,
        };
        if !is_for {
            return Some(Mismatch::Principal);
        }
        let action = |pattern: &Pattern| pattern.matches_ignoring_case(request.action, context);
        if !self.actions.has(|patterns| patterns.iter().any(action)) {
            return Some(Mismatch::Action);
        }
        let resource = |pattern: &Pattern| {
            request
                .resources()
                .any(|arn| pattern.matches_resource(arn, context))
        };
        if let Some(resources) = &self.resources {
            let fits = match resources {
                Listed::AllBut(patterns) if !self.denies && !filled(patterns, context) => false,
                _ => resources.has(|patterns| patterns.iter().any(resource)),
            };
            if !fits {
                return Some(Mismatch::Resource);
            }
        }
        let failing = self
            .conditions
            .iter()
            .find(|condition| !condition.holds(request.action, context, self.denies))?;
        Some(Mismatch::Condition {
            operator: failing.operator().to_owned(),
            key: failing.key().to_owned(),
        })
    }
}

/// Whether all variables of the patterns are known.
fn filled(patterns: &[Pattern], context: &Context) -> bool {
    patterns.iter().all(|pattern| pattern.is_filled(context))
}
