//! Parses and evaluates IAM access policies.
//!
//! [`Policy::parse`] parses a policy document. [`Policy::evaluate`] returns whether the policy allows a request, denies
//! it or does not apply, and why. The caller supplies the principal and the request context; this module looks nothing
//! up.
//!
//! Sources: the IAM user guide, "IAM JSON policy elements reference" and its pages on conditions, variables and
//! evaluation. Organization policies are not supported.

mod authorize;
mod condition;
mod cost;
mod datetime;
mod decision;
mod error;
mod keys;
mod parse;
mod pattern;
mod positions;
mod principal;
mod public;
mod request;

pub use authorize::{Denial, Policies, PolicyKind};
use condition::Condition;
pub use cost::EVALUATION_COST_MAX;
pub use decision::{Decision, Mismatch, Outcome, StatementResult};
pub use error::PolicyError;
pub use keys::ConditionKey;
use pattern::Pattern;
pub use positions::{TextPosition, statement_positions};
use principal::Principals;
pub use request::{Caller, Context, RESOURCE_ALIAS, Request};

/// Each character of a pattern is parsed into its own element.
const MEMORY_PER_TEXT_BYTE: usize = 64;

/// A parsed access policy.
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
    /// `None` if the statement names no principal. An Allow then applies to no caller, and a Deny to all callers.
    principals: Option<Listed<Principals>>,
    actions: Listed<Vec<Pattern>>,
    /// `None`: the statement is for whatever the policy is attached to.
    resources: Option<Listed<Vec<Pattern>>>,
    /// The conditions, all of which must hold.
    conditions: Vec<Condition>,
}

/// The entries of an element, which are either included or, as in `NotAction`, excluded.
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
    /// Parses a resource policy.
    ///
    /// # Errors
    /// The error describes the problem and its statement. Callers convert it to their service's own message.
    pub fn parse(text: &str) -> Result<Self, PolicyError> {
        parse::parse(text)
    }

    /// Parses the policy of a user, group, role or session. It names no principal, because it applies to the identity
    /// that it is attached to.
    ///
    /// # Errors
    /// The same as for [`Self::parse`]. Also fails if a statement has a principal or lacks a resource.
    pub fn parse_identity(text: &str) -> Result<Self, PolicyError> {
        let mut policy = Self::parse(text)?;
        for (number, statement) in (1..).zip(&mut policy.statements) {
            if statement.principals.is_some() {
                return Err(PolicyError::UnexpectedPrincipal(number));
            }
            if statement.resources.is_none() {
                return Err(PolicyError::MissingResource(number));
            }
            // Matches every principal.
            statement.principals = Some(Listed::AllBut(Principals::default()));
        }
        Ok(policy)
    }

    /// A policy that denies all actions to all principals.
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

    /// Whether decisions depend only on the principal, the action and the resource.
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

    /// The policy's `Id`.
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
            considered.push(StatementResult {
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
    pub fn depends_on(&self, key: &str) -> bool {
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

    /// The number of statements.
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
            Some(principals) => principals.has(|principals| principals.contains(&request.caller)),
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
