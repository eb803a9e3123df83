//! Classifies failed deliveries with the error codes of AWS's dead-letter queues.

use levada_host::delivery::{self, ErrorKind};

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

impl From<delivery::DeliveryError> for DeliveryError {
    fn from(error: delivery::DeliveryError) -> Self {
        let code = match error.kind {
            ErrorKind::Unavailable => ErrorCode::Internal,
            ErrorKind::Throttled | ErrorKind::QuotaExceeded => ErrorCode::Throttling,
            ErrorKind::NotFound => ErrorCode::NoResource,
            ErrorKind::Denied => ErrorCode::NoPermissions,
            ErrorKind::Invalid => ErrorCode::InvalidParameter,
            ErrorKind::Failed => ErrorCode::FromTarget,
        };
        code.error(error.message)
    }
}
