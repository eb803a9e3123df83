//! The errors of IAM and STS operations.

use std::borrow::Cow;

use levada_broker::RouteError;
use thiserror::Error;

/// The category of an error, which determines its AWS error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The entity does not exist.
    NoSuchEntity,
    /// The name is taken.
    EntityAlreadyExists,
    /// A dependent entity must be deleted first.
    DeleteConflict,
    /// A quota is exceeded.
    LimitExceeded,
    /// The document is not a valid policy of this kind.
    MalformedPolicyDocument,
    /// Only the linked service can modify the entity.
    Unmodifiable,
    /// A value is invalid for this action.
    InvalidInput,
    /// A value conflicts with other values.
    InvalidParameter,
    /// A value fails general validation.
    Validation,
    /// The caller is not authorized.
    AccessDenied,
    /// An identity provider's token is invalid.
    InvalidToken,
    /// An identity provider's token has expired.
    ExpiredToken,
}

/// Why an IAM or STS operation failed.
#[derive(Debug, Error)]
pub enum IdentityError {
    /// A client error.
    #[error("{message}")]
    Rejected {
        /// The error's category.
        kind: Kind,
        /// The message, as AWS words it.
        message: Cow<'static, str>,
    },
    /// The catalog cannot be reached.
    #[error(transparent)]
    Route(#[from] RouteError),
}

impl IdentityError {
    /// Creates a client error.
    pub(crate) fn new(kind: Kind, message: impl Into<Cow<'static, str>>) -> Self {
        Self::Rejected {
            kind,
            message: message.into(),
        }
    }

    pub(crate) fn not_found(what: &str, name: &str) -> Self {
        let message = format!("The {what} with name {name} cannot be found.");
        Self::new(Kind::NoSuchEntity, message)
    }

    pub(crate) fn exists(what: &str, name: &str) -> Self {
        let message = format!("{what} with name {name} already exists.");
        Self::new(Kind::EntityAlreadyExists, message)
    }

    pub(crate) fn quota(name: &str, quota: usize) -> Self {
        let message = format!("Cannot exceed quota for {name}: {quota}");
        Self::new(Kind::LimitExceeded, message)
    }

    pub(crate) fn conflict(must: &str) -> Self {
        let message = format!("Cannot delete entity, must {must} first.");
        Self::new(Kind::DeleteConflict, message)
    }
}
