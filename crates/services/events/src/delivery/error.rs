//! Classifies failed deliveries with the error codes of AWS's dead-letter queues.

use levada_host::delivery::{self, ErrorKind};

/// The reason for a failed delivery. Retry queues store these numbers, so they must not change.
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
    /// The event waits for its first attempt.
    NotAttempted = 8,
    /// An endpoint rejected the event permanently.
    RejectedByTarget = 9,
}

impl ErrorCode {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Internal => "INTERNAL_ERROR",
            Self::Throttling | Self::NotAttempted => "THROTTLING",
            Self::NoResource => "NO_RESOURCE",
            Self::NoPermissions => "NO_PERMISSIONS",
            Self::InvalidParameter => "INVALID_PARAMETER",
            Self::InvalidJson => "INVALID_JSON",
            Self::SecondHop => "THIRD_ACCOUNT_HOP_DETECTED",
            Self::FromTarget | Self::RejectedByTarget => "ERROR_FROM_TARGET",
        }
    }

    pub(crate) fn error(self, message: impl Into<String>) -> DeliveryError {
        DeliveryError {
            code: self.into(),
            message: message.into(),
            retry_after_ms: None,
        }
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct DeliveryError {
    #[prost(enumeration = "ErrorCode", tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    pub(crate) message: String,
    /// Set if an endpoint was called: its `Retry-After`, or else 0.
    #[prost(uint64, optional, tag = "3")]
    pub(crate) retry_after_ms: Option<u64>,
}

impl From<delivery::DeliveryError> for DeliveryError {
    fn from(error: delivery::DeliveryError) -> Self {
        let code = match error.kind {
            ErrorKind::Unavailable => ErrorCode::Internal,
            ErrorKind::Throttled | ErrorKind::QuotaExceeded => ErrorCode::Throttling,
            ErrorKind::NotFound => ErrorCode::NoResource,
            ErrorKind::Denied => ErrorCode::NoPermissions,
            ErrorKind::Invalid if error.report.is_some() => ErrorCode::RejectedByTarget,
            ErrorKind::Invalid => ErrorCode::InvalidParameter,
            ErrorKind::Failed => ErrorCode::FromTarget,
        };
        Self {
            retry_after_ms: error
                .report
                .map(|report| report.wait.unwrap_or_default().as_millis() as u64),
            ..code.error(error.message)
        }
    }
}
