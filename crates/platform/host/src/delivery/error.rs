//! The result of a delivery, in terms that are the same for every kind of target.

use std::time::Duration;

use levada_broker::RouteError;
use levada_outbound::{Report, Verdict};
use levada_wire::AwsError;

use crate::failure::Failure;
use crate::random;

/// On success the target has stored the record. The value is the message ID that a queue or topic assigned, or
/// the [awaited response](super::Parameters::awaits_response).
pub type DeliveryResult = Result<Option<String>, DeliveryError>;

/// Why a target did not accept a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The cluster or an endpoint failed. The target may have the record.
    Unavailable,
    /// The target is over its rate limit.
    Throttled,
    /// An account has reached its storage quota.
    QuotaExceeded,
    /// The target does not exist.
    NotFound,
    /// A policy or a KMS key denies the delivery.
    Denied,
    /// The target cannot accept this record.
    Invalid,
    /// Any other error from the target.
    Failed,
}

impl ErrorKind {
    /// The value of the metric's `result` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unavailable => "unavailable",
            Self::Throttled => "throttled",
            Self::QuotaExceeded => "quota_exceeded",
            Self::NotFound => "not_found",
            Self::Denied => "denied",
            Self::Invalid => "invalid",
            Self::Failed => "failed",
        }
    }

    /// Whether a retry can succeed without a change of configuration.
    pub const fn is_transient(self) -> bool {
        matches!(
            self,
            Self::Unavailable | Self::Throttled | Self::QuotaExceeded
        )
    }

    /// An error of this kind.
    pub fn error(self, message: impl Into<String>) -> DeliveryError {
        let message = message.into();
        let cause = match self {
            Self::Unavailable => AwsError::service_unavailable(),
            Self::Throttled | Self::QuotaExceeded => AwsError::throttling(),
            Self::Denied => AwsError::access_denied(""),
            _ => AwsError::sender("InvalidArgument", "InvalidArgument", 400, "".into()),
        };
        let cause = AwsError {
            message: message.clone().into(),
            is_account_quota: self == Self::QuotaExceeded,
            ..cause
        };
        DeliveryError {
            kind: self,
            message,
            cause: Box::new(cause.into()),
            report: None,
            is_remote: false,
        }
    }

    fn from_aws_error(error: &AwsError) -> Self {
        if error.is_account_quota {
            return Self::QuotaExceeded;
        }
        Self::from_response(error.status, error.query_code).unwrap_or(Self::Failed)
    }

    /// Classifies an error of an AWS API, if its status or its code is known.
    pub(crate) fn from_response(status: u16, code: &str) -> Option<Self> {
        let code = code
            .trim_start_matches("AWS.SimpleQueueService.")
            .trim_end_matches("Exception");
        let known = CODES
            .iter()
            .find(|(_, codes)| codes.split_whitespace().any(|known| known == code));
        Some(match (status, known) {
            (500.., _) => Self::Unavailable,
            (_, Some((kind, _))) => *kind,
            // Each service has its own names for the errors of a key.
            _ if code.starts_with("KMS") || code.starts_with("Kms") => Self::Denied,
            (401 | 403 | 407, _) => Self::Denied,
            (404 | 410, _) => Self::NotFound,
            (413, _) => Self::Invalid,
            (429, _) => Self::Throttled,
            _ => return None,
        })
    }
}

/// AWS's error codes, without the suffix `Exception`. The entries of a batch have no status, so they need their code here.
const CODES: [(ErrorKind, &str); 4] = [
    (
        ErrorKind::Throttled,
        "KMS.Throttling KMSThrottling KmsThrottled OverLimit ProvisionedThroughputExceeded RequestLimitExceeded
        RequestThrottled SlowDown Throttled Throttling TooManyRequests",
    ),
    (
        ErrorKind::Denied,
        "AccessDenied AuthorizationError AuthorizationHeaderMalformed ExpiredToken IncompleteSignature InvalidAccessKeyId
        InvalidClientTokenId InvalidKMSResource InvalidSecurity InvalidSignature InvalidToken MissingAuthenticationToken
        NotAuthorized OptInRequired RequestExpired RequestTimeTooSkewed SignatureDoesNotMatch UnrecognizedClient",
    ),
    (
        ErrorKind::NotFound,
        "InvalidAddress NoSuchBucket NonExistentQueue NotFound QueueDoesNotExist ResourceNotFound",
    ),
    (
        ErrorKind::Invalid,
        "BatchRequestTooLong EmptyValue EntityTooLarge InvalidArgument InvalidAttributeName InvalidAttributeValue InvalidInput
        InvalidMessageContents InvalidParameter InvalidParameterCombination InvalidParameterValue InvalidRequestContent
        MissingParameter MissingRequiredParameter ParameterValueInvalid RequestEntityTooLarge Validation ValidationError",
    ),
];

/// A failed delivery of one record.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct DeliveryError {
    /// The category that retry policies act on.
    pub kind: ErrorKind,
    /// The text for the route's owner.
    pub message: String,
    /// The API error, for a delivery that is part of a request.
    pub cause: Box<Failure>,
    /// The status code and the `Retry-After` of an endpoint outside the cluster.
    pub report: Option<Box<Report>>,
    /// Whether the target is at a [remote endpoint](crate::remote).
    pub is_remote: bool,
}

impl DeliveryError {
    /// The delay that the endpoint requested before a retry, at most [`levada_outbound::limits::RETRY_AFTER_MAX`].
    pub fn retry_after(&self) -> Option<Duration> {
        self.report.as_ref()?.wait
    }

    /// Whether the target can never accept this record.
    pub fn is_permanent(&self) -> bool {
        self.kind == ErrorKind::Invalid
    }

    /// Whether the error is independent of the record, so that it uses up no retries. Any error of a user's endpoint
    /// can be caused by the record. The owner of a route cannot repair a remote endpoint's credentials or resources.
    pub fn is_outage(&self) -> bool {
        if self.is_remote {
            !matches!(self.kind, ErrorKind::Invalid | ErrorKind::Failed)
        } else {
            self.kind.is_transient() && self.report.is_none()
        }
    }

    /// Marks the error of a delivery to a remote endpoint.
    #[must_use]
    pub fn at_remote(self) -> Self {
        Self {
            is_remote: true,
            ..self
        }
    }

    /// The API's error code.
    pub fn code(&self) -> &'static str {
        match &*self.cause {
            Failure::Aws(error) => error.query_code,
            _ => "ServiceUnavailable",
        }
    }

    /// Classifies the response of an endpoint outside the cluster.
    pub fn from_report(report: &Report) -> Option<Self> {
        let kind = match (report.verdict, report.status) {
            (Verdict::Delivered, _) => return None,
            (_, Some(429)) => ErrorKind::Throttled,
            (_, Some(401 | 403)) => ErrorKind::Denied,
            (_, Some(404 | 410)) => ErrorKind::NotFound,
            (Verdict::PermanentFailure, _) => ErrorKind::Failed,
            _ => ErrorKind::Unavailable,
        };
        Some(kind.error(&report.detail).with_report(report.clone()))
    }

    /// Adds the response of an endpoint outside the cluster.
    #[must_use]
    pub fn with_report(self, report: Report) -> Self {
        Self {
            report: Some(Box::new(report)),
            ..self
        }
    }
}

impl<E: Into<Failure>> From<E> for DeliveryError {
    fn from(error: E) -> Self {
        let cause: Failure = error.into();
        if cause == Failure::Route(RouteError::Overloaded) {
            return Self {
                cause: Box::new(cause),
                ..ErrorKind::Unavailable.error("The cluster is overloaded.")
            };
        }
        let error = cause.clone().into_aws("delivery", &random::uuid().text());
        Self {
            kind: ErrorKind::from_aws_error(&error),
            message: error.message.into_owned(),
            report: None,
            is_remote: false,
            cause: Box::new(cause),
        }
    }
}
