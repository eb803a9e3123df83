//! Classifies failed deliveries with the error codes of AWS's dead-letter queues.

use levada_broker::RouteError;
use levada_host::{Failure, random};

/// Retry queues store these numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum ErrorCode {
    /// The cluster failed, not the target.
    Internal = 0,
    Throttling = 1,
    NoResource = 2,
    NoPermissions = 3,
    InvalidParameter = 4,
    InvalidJson = 5,
    SecondHop = 6,
    FromTarget = 7,
}

impl ErrorCode {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Internal => "INTERNAL_ERROR",
            Self::Throttling => "THROTTLING",
            Self::NoResource => "NO_RESOURCE",
            Self::NoPermissions => "NO_PERMISSIONS",
            Self::InvalidParameter => "INVALID_PARAMETER",
            Self::InvalidJson => "INVALID_JSON",
            Self::SecondHop => "THIRD_ACCOUNT_HOP_DETECTED",
            Self::FromTarget => "ERROR_FROM_TARGET",
        }
    }

    pub(crate) fn error(self, message: impl Into<String>) -> DeliveryError {
        DeliveryError {
            code: self.into(),
            message: message.into(),
        }
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct DeliveryError {
    #[prost(enumeration = "ErrorCode", tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    pub(crate) message: String,
}

impl From<Failure> for DeliveryError {
    fn from(failure: Failure) -> Self {
        if matches!(failure, Failure::Route(RouteError::Overloaded)) {
            return ErrorCode::Internal.error("The cluster is overloaded.");
        }
        let error = failure.into_aws("event delivery", &random::uuid().text());
        let has = |parts: &[&str]| parts.iter().any(|part| error.query_code.contains(part));
        let code = if error.status >= 500 {
            ErrorCode::Internal
        } else if has(&["Throttl", "ThroughputExceeded"]) {
            ErrorCode::Throttling
        } else if has(&["AccessDenied", "Authorization", "KMS", "Kms"]) {
            ErrorCode::NoPermissions
        } else if has(&["NotFound", "NonExistent"]) {
            ErrorCode::NoResource
        } else if has(&["Invalid", "Validation", "Missing"]) {
            ErrorCode::InvalidParameter
        } else {
            ErrorCode::FromTarget
        };
        code.error(error.message)
    }
}

impl From<RouteError> for DeliveryError {
    fn from(error: RouteError) -> Self {
        Failure::Route(error).into()
    }
}
