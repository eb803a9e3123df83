//! The errors of IAM, and of STS where it says the same.

use std::borrow::Cow;

use crate::error::{AwsError, Fault};

/// An error that a management call can end in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IamErrorKind {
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
    UnmodifiableEntity,
    /// A value that the action does not take.
    InvalidInput,
    /// A value that does not go with others.
    InvalidParameterValue,
    /// A value that no action takes.
    ValidationError,
    /// The caller may not.
    AccessDenied,
    /// An identity provider's token that is not good.
    InvalidIdentityToken,
    /// One that was.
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
