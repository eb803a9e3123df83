//! Why a policy is refused.

use thiserror::Error;

/// Why a policy is refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum PolicyError {
    /// It is not JSON, or does not have the structure of a policy.
    #[error("malformed policy document: {0}")]
    Document(String),
    /// A statement breaks a rule of the language.
    #[error("statement {number} of the policy: {reason}")]
    Statement {
        /// Which, counted from 1.
        number: usize,
        /// What is wrong.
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
    /// More bytes than any service takes.
    #[error("the policy is larger than {0} bytes")]
    TooLarge(usize),
}
