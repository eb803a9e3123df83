//! Policy parsing errors.

use thiserror::Error;

/// The reason that a policy is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum PolicyError {
    /// The text is not JSON, or does not have the structure of a policy.
    #[error("malformed policy document: {0}")]
    Document(String),
    /// A statement breaks a rule of the language.
    #[error("statement {number} of the policy: {reason}")]
    Statement {
        /// The statement's number, starting at 1.
        number: usize,
        /// A description of the problem.
        reason: String,
    },
    /// The statement with this number, counted from 1, has no action.
    #[error("statement {0} of the policy: neither Action nor NotAction is specified")]
    MissingAction(usize),
    /// The statement with this number in an identity-based policy has no resource.
    #[error("statement {0} of the policy: neither Resource nor NotResource is specified")]
    MissingResource(usize),
    /// The statement with this number in an identity-based policy has a principal.
    #[error("statement {0} of the policy: an identity-based policy must not specify a principal")]
    UnexpectedPrincipal(usize),
    /// The policy exceeds the largest size that any service accepts.
    #[error("the policy is larger than {0} bytes")]
    TooLarge(usize),
}
