//! IAM errors, and the STS errors with the same codes.

use std::borrow::Cow;

use crate::error::{AwsError, Fault};

/// An error code of IAM or STS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IamErrorKind {
    /// The entity does not exist.
    NoSuchEntity,
    /// The name is taken.
    EntityAlreadyExists,
    /// Dependent resources must be deleted first.
    DeleteConflict,
    /// A quota was exceeded.
    LimitExceeded,
    /// The policy document is invalid, or is of the wrong kind.
    MalformedPolicyDocument,
    /// Only the linked service can modify the entity.
    UnmodifiableEntity,
    /// A value is invalid for this action.
    InvalidInput,
    /// A value conflicts with other parameters.
    InvalidParameterValue,
    /// A value violates a constraint of the model.
    ValidationError,
    /// The caller is not authorized.
    AccessDenied,
    /// The identity provider's token is invalid.
    InvalidIdentityToken,
    /// The identity provider's token has expired.
    ExpiredToken,
}

impl IamErrorKind {
    /// The error with a message.
    pub fn error(self, message: impl Into<Cow<'static, str>>) -> AwsError {
        let (json_type, query_code, status) = match self {
            Self::NoSuchEntity => ("NoSuchEntityException", "NoSuchEntity", 404),
            Self::EntityAlreadyExists => {
                ("EntityAlreadyExistsException", "EntityAlreadyExists", 409)
            }
            Self::DeleteConflict => ("DeleteConflictException", "DeleteConflict", 409),
            Self::LimitExceeded => ("LimitExceededException", "LimitExceeded", 409),
            Self::MalformedPolicyDocument => (
                "MalformedPolicyDocumentException",
                "MalformedPolicyDocument",
                400,
            ),
            Self::UnmodifiableEntity => ("UnmodifiableEntityException", "UnmodifiableEntity", 400),
            Self::InvalidInput => ("InvalidInputException", "InvalidInput", 400),
            Self::InvalidParameterValue => (
                "InvalidParameterValueException",
                "InvalidParameterValue",
                400,
            ),
            Self::ValidationError => ("ValidationError", "ValidationError", 400),
            Self::InvalidIdentityToken => {
                ("InvalidIdentityTokenException", "InvalidIdentityToken", 400)
            }
            Self::ExpiredToken => ("ExpiredTokenException", "ExpiredTokenException", 400),
            Self::AccessDenied => ("AccessDeniedException", "AccessDenied", 403),
        };
        AwsError {
            json_type,
            query_code,
            status,
            fault: Fault::Sender,
            message: message.into(),
            is_account_quota: false,
            query_message: None,
        }
    }
}
