//! Filter policy errors, with AWS's messages.

use levada_types::limits::{FILTER_KEYS_MAX, FILTER_POLICY_BYTES_MAX};
use thiserror::Error;

/// The reason that a filter policy is invalid.
///
/// The message follows "Invalid parameter: " in a SetSubscriptionAttributes error, and "Invalid parameter: Attributes
/// Reason: " in a Subscribe error. Both have the code InvalidParameter.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum FilterError {
    /// The policy is not valid JSON.
    #[error("FilterPolicy: failed to parse JSON. {0}")]
    Json(String),
    /// The policy violates a rule of the language. The message includes the position.
    #[error("FilterPolicy: {0}")]
    Rule(String),
    /// More keys with conditions than are allowed.
    #[error("FilterPolicy: Filter policy can not have more than {FILTER_KEYS_MAX} keys")]
    TooManyKeys,
    /// The policy exceeds the limit on value combinations or wildcard points.
    #[error("FilterPolicy: Filter policy is too complex")]
    TooComplex,
    /// More bytes than are allowed. The message is Levada's own, as AWS's was not found.
    #[error("FilterPolicy: Filter policy is larger than {FILTER_POLICY_BYTES_MAX} bytes")]
    TooLarge,
    /// Nested objects in a policy on attributes.
    #[error("Filter policy scope MessageAttributes does not support nested filter policy")]
    Nested,
}

/// An unknown filter policy scope. As with [`FilterError`], the message follows "Invalid parameter: ".
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "FilterPolicyScope: Invalid value [{0}]. Please use either MessageBody or MessageAttributes"
)]
pub struct FilterScopeError(pub String);
