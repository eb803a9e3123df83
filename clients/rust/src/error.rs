//! The error of a Kinesis or DynamoDB request, and whether it is retryable.

use std::fmt::Debug;
use std::future::Future;
use std::time::Duration;

use aws_sdk_kinesis::config::http::HttpResponse;
use aws_sdk_kinesis::error::{DisplayErrorContext, ProvideErrorMetadata, SdkError};

/// A failed Kinesis or DynamoDB request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{action}: {code}: {message}")]
pub struct CallError {
    /// The API action, such as `PutRecords`.
    pub action: &'static str,
    /// The service's error code, or a client-side code such as `Timeout` or `NoAnswer`.
    pub code: String,
    /// The error message.
    pub message: String,
    /// Whether the request may succeed if retried.
    pub may_pass: bool,
}

impl CallError {
    /// Returns whether the error has this code.
    pub fn is(&self, code: &str) -> bool {
        self.code == code
    }

    /// Converts an SDK error.
    pub(crate) fn of<E>(action: &'static str, error: &SdkError<E, HttpResponse>) -> Self
    where
        E: ProvideErrorMetadata + std::error::Error + 'static,
    {
        let status = error
            .raw_response()
            .map(|response| response.status().as_u16());
        Self::with_status(action, error, status.unwrap_or(0))
    }

    /// Converts an error within an event stream, which has no HTTP status.
    pub(crate) fn of_event<E, R>(action: &'static str, error: &SdkError<E, R>) -> Self
    where
        E: ProvideErrorMetadata + std::error::Error + 'static,
        R: Debug + 'static,
    {
        Self::with_status(action, error, 0)
    }

    fn with_status<E, R>(action: &'static str, error: &SdkError<E, R>, status: u16) -> Self
    where
        E: ProvideErrorMetadata + std::error::Error + 'static,
        R: Debug + 'static,
    {
        let (code, may_pass) = match error {
            SdkError::ServiceError(service_error) => {
                let code = service_error.err().code().unwrap_or("Unknown");
                (code, may_pass(code, status))
            }
            SdkError::ConstructionFailure(_) => ("NotSent", false),
            SdkError::TimeoutError(_) => ("Timeout", true),
            _ => ("NoAnswer", true),
        };
        let message = match error {
            SdkError::ServiceError(service_error) if service_error.err().message().is_some() => {
                service_error.err().message().unwrap_or_default().to_owned()
            }
            other => DisplayErrorContext(other).to_string(),
        };
        Self {
            action,
            code: code.to_owned(),
            message,
            may_pass,
        }
    }

    /// The error for a response that lacks a required field.
    pub(crate) fn malformed(action: &'static str, what: &str) -> Self {
        Self {
            action,
            code: "Malformed".to_owned(),
            message: format!("the service returned no {what}"),
            may_pass: true,
        }
    }
}

/// Whether an error is retryable: a transient error code, or any server error.
fn may_pass(code: &str, status: u16) -> bool {
    status >= 500
        || status == 429
        || matches!(
            code,
            "ProvisionedThroughputExceededException"
                | "LimitExceededException"
                | "ResourceInUseException"
                | "InternalFailure"
                | "InternalFailureException"
                | "KMSThrottlingException"
                | "RequestLimitExceeded"
                | "ServiceUnavailable"
                | "ThrottlingException"
        )
}

/// Waits for a response, with a timeout.
pub(crate) async fn within<T, E>(
    action: &'static str,
    timeout: Duration,
    call: impl Future<Output = Result<T, SdkError<E, HttpResponse>>>,
) -> Result<T, CallError>
where
    E: ProvideErrorMetadata + std::error::Error + 'static,
{
    match tokio::time::timeout(timeout, call).await {
        Ok(response) => response.map_err(|error| CallError::of(action, &error)),
        Err(_) => Err(CallError {
            action,
            code: "Timeout".to_owned(),
            message: format!("no response within {timeout:?}"),
            may_pass: true,
        }),
    }
}
