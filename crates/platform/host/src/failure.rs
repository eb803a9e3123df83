//! The error type of API actions, and its conversion to AWS error codes.

use http::StatusCode;
use levada_broker::{DocumentError, RouteError};
use levada_identity::{IdentityError, IdentityErrorKind as Kind};
use levada_wire::dynamodb::DynamoDbError;
use levada_wire::iam::IamErrorKind;
use levada_wire::kinesis::KinesisError;
use levada_wire::sns::SnsError;
use levada_wire::sqs::SqsError;
use levada_wire::{ApiRoute, AwsError, Encoded};
use tracing::{debug, error};

use levada_wire::message::UuidText;

use crate::quotas::metadata_quota_error;

/// Why an action failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// An AWS error.
    Aws(AwsError),
    /// A DynamoDB error, which can have further fields besides a code and a message.
    DynamoDb(Box<DynamoDbError>),
    /// The cluster failed to execute the request.
    Route(RouteError),
}

impl From<AwsError> for Failure {
    fn from(e: AwsError) -> Self {
        Self::Aws(e)
    }
}

impl From<SqsError> for Failure {
    fn from(e: SqsError) -> Self {
        Self::Aws(e.into())
    }
}

impl From<SnsError> for Failure {
    fn from(e: SnsError) -> Self {
        Self::Aws(e.into())
    }
}

impl From<KinesisError> for Failure {
    fn from(e: KinesisError) -> Self {
        Self::Aws(e.into())
    }
}

impl From<DynamoDbError> for Failure {
    fn from(e: DynamoDbError) -> Self {
        Self::DynamoDb(Box::new(e))
    }
}

/// Maps the error of an IAM operation to its AWS error code.
impl From<IdentityError> for Failure {
    fn from(error: IdentityError) -> Self {
        let (kind, message) = match error {
            IdentityError::Route(error) => return error.into(),
            IdentityError::Rejected { kind, message } => (kind, message),
        };
        let kind = match kind {
            Kind::NoSuchEntity => IamErrorKind::NoSuchEntity,
            Kind::EntityAlreadyExists => IamErrorKind::EntityAlreadyExists,
            Kind::DeleteConflict => IamErrorKind::DeleteConflict,
            Kind::LimitExceeded => IamErrorKind::LimitExceeded,
            Kind::MalformedPolicyDocument => IamErrorKind::MalformedPolicyDocument,
            Kind::Unmodifiable => IamErrorKind::UnmodifiableEntity,
            Kind::InvalidInput => IamErrorKind::InvalidInput,
            Kind::Validation => IamErrorKind::ValidationError,
            Kind::AccessDenied => IamErrorKind::AccessDenied,
            Kind::InvalidToken => IamErrorKind::InvalidIdentityToken,
            Kind::ExpiredToken => IamErrorKind::ExpiredToken,
            Kind::InvalidParameter => IamErrorKind::InvalidParameterValue,
        };
        kind.error(message).into()
    }
}

impl From<RouteError> for Failure {
    fn from(e: RouteError) -> Self {
        Self::Route(e)
    }
}

impl Failure {
    /// Converts the error of a catalog update. `full` creates the service's error for a full catalog.
    pub fn from_document_error(
        error: DocumentError<AwsError>,
        full: fn(String) -> AwsError,
    ) -> Self {
        match error {
            DocumentError::Rejected(error) => error.into(),
            DocumentError::Route(error) => error.into(),
            DocumentError::Full => full(error.to_string()).into(),
        }
    }

    /// Encodes the error response, and returns the error for metrics and the audit log.
    pub fn encode(self, route: &ApiRoute, request_id: &UuidText) -> (Encoded, AwsError) {
        if let Self::DynamoDb(error) = self {
            return (error.encode(), (*error).into());
        }
        let error = match self {
            Self::Route(RouteError::MetadataQuota(account)) => {
                metadata_quota_error(account, route.api.signing_name, route.action_name())
            }
            other => other.into_aws(route.action_name(), request_id),
        };
        (route.encode_error(&error, request_id.as_str()), error)
    }

    /// Converts the failure to an AWS error, and logs it if necessary.
    pub fn into_aws(self, action: &str, request_id: &UuidText) -> AwsError {
        let route = match self {
            Self::Aws(error) => {
                if error.status == StatusCode::INTERNAL_SERVER_ERROR {
                    error!(%request_id, action, "request failed with an internal error");
                }
                return error;
            }
            Self::DynamoDb(error) => return (*error).into(),
            Self::Route(route) => route,
        };
        match route {
            RouteError::NoSuchQueue => SqsError::queue_does_not_exist().into(),
            // Streams, tables and topics have their own not-found errors, which their services create at the call site.
            RouteError::NoSuchStream | RouteError::NoSuchTable | RouteError::NoSuchTopic => {
                AwsError::internal_failure()
            }
            RouteError::MetadataQuota(account) => metadata_quota_error(account, "", action),
            RouteError::Overloaded => AwsError::throttling(),
            RouteError::Unavailable => {
                debug!(%request_id, action, "request timed out waiting for a partition leader");
                AwsError::service_unavailable()
            }
            RouteError::DiskFull => {
                let message = "The server's disks are nearly full. New messages are rejected until space is freed; consume or delete messages.";
                AwsError {
                    message: message.into(),
                    ..AwsError::service_unavailable()
                }
            }
            RouteError::MemoryFull { only_heaviest } => {
                let whose = if only_heaviest {
                    "This account uses the most, so its writes"
                } else {
                    "Writes"
                };
                let message = format!(
                    "The server's memory is nearly full. {whose} are rejected until memory is freed; consume or delete data. Operators can run `levada doctor` for details."
                );
                AwsError {
                    message: message.into(),
                    ..AwsError::service_unavailable()
                }
            }
            RouteError::TierUnreadable(cause) => AwsError {
                message: format!("Tiered storage error: {cause}").into(),
                ..AwsError::internal_failure()
            },
            RouteError::Unreadable(what) => {
                error!(%request_id, action, what, "a stored message could not be read");
                AwsError::internal_failure()
            }
        }
    }
}
