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
    /// More bytes than any service takes.
    #[error("the policy is larger than {0} bytes")]
    TooLarge(usize),
}
