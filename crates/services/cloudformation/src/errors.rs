//! Classifies and retries the errors of other services.

use std::time::Duration;

use levada_broker::RouteError;
use levada_host::{Failure, Pending, random};
use levada_worker::RetryPolicy;

/// A step fails once its errors have lasted this long.
const RETRY_TIME_MAX: Duration = Duration::from_secs(300);
const RETRY: RetryPolicy =
    RetryPolicy::new(Duration::from_millis(10), Duration::from_secs(1)).with_age(RETRY_TIME_MAX);
const RETRYABLE_CODES: [&str; 4] = [
    "ConcurrentModification",
    "OperationAborted",
    "QueueDeletedRecently",
    "Throttl",
];

/// Whether the request may have taken effect despite the error.
pub(crate) fn is_ambiguous(failure: &Failure) -> bool {
    match failure {
        Failure::Route(error) => !matches!(error, RouteError::MetadataQuota(_)),
        Failure::Aws(error) => error.status >= 500,
        Failure::DynamoDb(_) => false,
    }
}

pub(crate) fn is_retryable(failure: &Failure) -> bool {
    match failure {
        Failure::Route(error) => matches!(error, RouteError::Unavailable | RouteError::Overloaded),
        Failure::Aws(error) => {
            matches!(error.status, 429 | 502..=504)
                || RETRYABLE_CODES
                    .iter()
                    .any(|code| error.query_code.contains(code))
        }
        Failure::DynamoDb(_) => false,
    }
}

/// The error as a status reason.
pub(crate) fn reason(failure: Failure) -> String {
    let error = failure.into_aws("stack operation", &random::uuid().text());
    match error.query_code {
        "ValidationError" => error.message.into_owned(),
        code => format!("{} (Error Code: {code})", error.message),
    }
}

pub(crate) fn retry<'a: 'b, 'b, T: Send + 'b>(
    attempt: &'b (dyn Fn() -> Pending<'a, T> + Sync),
) -> Pending<'b, T> {
    Box::pin(RETRY.run(attempt, is_retryable))
}
