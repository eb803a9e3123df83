//! Why a management call is refused.

use std::borrow::Cow;

use levada_broker::RouteError;
use thiserror::Error;

/// What is wrong, as callers tell it apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// There is nothing of that name.
    NoSuchEntity,
    /// The name is taken.
    EntityAlreadyExists,
    /// Something that depends on it must go first.
    DeleteConflict,
    /// There may be no more of them.
    LimitExceeded,
    /// The document is no policy, or none of this kind.
    MalformedPolicyDocument,
    /// Only the service that it is for changes it.
    Unmodifiable,
    /// A value that the action does not take.
    InvalidInput,
    /// A value that does not go with others.
    InvalidParameter,
    /// A value that no action takes.
    Validation,
    /// The caller may not.
    AccessDenied,
    /// An identity provider's token that is not good.
    InvalidToken,
    /// One that was.
    ExpiredToken,
    /// The cluster is being upgraded, and some members do not know of users yet.
    NotYet,
}

/// Why a management call fails.
#[derive(Debug, Error)]
pub enum IdentityError {
    /// By the caller's fault.
    #[error("{message}")]
    Refused {
        /// What is wrong.
        kind: Kind,
        /// In AWS's words.
        message: Cow<'static, str>,
    },
    /// The catalog cannot be reached.
    #[error(transparent)]
    Route(#[from] RouteError),
}

impl IdentityError {
    /// A refusal.
    pub(crate) fn new(kind: Kind, message: impl Into<Cow<'static, str>>) -> Self {
        Self::Refused {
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
