//! A policy's decision on a request, and the reasons.

use std::fmt;

/// The outcome of evaluating a policy on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// A statement allows it and none denies it.
    Allow,
    /// A statement denies it.
    Deny,
    /// No statement applies: the request must be allowed by another policy.
    NoMatch,
}

/// A policy's outcome for a request, with the result of each statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// The outcome.
    pub outcome: Outcome,
    /// Each statement, in the policy's order.
    pub considered: Vec<StatementResult>,
}

/// The result of evaluating one statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatementResult {
    /// The statement's `Sid`.
    pub sid: Option<String>,
    /// Whether the statement's effect is Deny.
    pub denies: bool,
    /// Why it does not apply, if it doesn't.
    pub mismatch: Option<Mismatch>,
}

/// Why a statement does not apply: the first of its elements that doesn't fit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// The principal does not match.
    Principal,
    /// The action does not match.
    Action,
    /// The resource does not match.
    Resource,
    /// A condition does not hold.
    Condition {
        /// The operator as written in the policy.
        operator: String,
        /// The condition key in lower case.
        key: String,
    },
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (word, denies) = match self.outcome {
            Outcome::Allow => ("allowed", false),
            Outcome::Deny if self.considered.is_empty() => {
                return f.write_str("denied: the request is too large to evaluate");
            }
            Outcome::Deny => ("denied", true),
            Outcome::NoMatch => return self.no_match(f),
        };
        write!(f, "{word} by")?;
        let applying = (1..)
            .zip(&self.considered)
            .filter(|(_, one)| one.denies == denies && one.mismatch.is_none());
        for (index, (number, one)) in applying.enumerate() {
            let and = if index > 0 { " and" } else { "" };
            write!(f, "{and} statement {number}{}", Sid(one))?;
        }
        Ok(())
    }
}

impl Decision {
    fn no_match(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("no statement applies")?;
        for (number, one) in (1..).zip(&self.considered) {
            let before = if number == 1 { ":" } else { ";" };
            write!(f, "{before} statement {number}{} ", Sid(one))?;
            match &one.mismatch {
                None => f.write_str("applies")?,
                Some(Mismatch::Principal) => f.write_str("does not match the principal")?,
                Some(Mismatch::Action) => f.write_str("does not match the action")?,
                Some(Mismatch::Resource) => f.write_str("does not match the resource")?,
                Some(Mismatch::Condition { operator, key }) => {
                    write!(f, "has a condition that is not met: {operator} on {key}")?;
                }
            }
        }
        Ok(())
    }
}

/// A statement's name in brackets, if it has one.
struct Sid<'a>(&'a StatementResult);

impl fmt::Display for Sid<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0.sid {
            Some(sid) => write!(f, " ({sid})"),
            None => Ok(()),
        }
    }
}
