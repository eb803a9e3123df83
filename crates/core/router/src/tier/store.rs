//! The interface to the object store, and its errors.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_storage::object::ObjectError;
use thiserror::Error;

/// The object store of tiered storage: a prefix in a bucket, to which keys are relative. Callers apply timeouts.
pub trait TierStore: Send + Sync {
    /// The URL of the prefix, without a trailing slash.
    fn location(&self) -> &str;

    /// Writes an object atomically.
    fn put<'a>(&'a self, key: &'a str, bytes: Bytes) -> BoxFuture<'a, Result<(), StoreError>>;

    /// Reads a range of an object. The result is shorter, or empty, if the object ends before the range does.
    fn get<'a>(
        &'a self,
        key: &'a str,
        range: Range<usize>,
    ) -> BoxFuture<'a, Result<Bytes, StoreError>>;

    /// Deletes an object. Succeeds if the object does not exist.
    fn delete<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(), StoreError>>;
}

/// The cause of a failed request.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum StoreError {
    /// The store has no such object.
    #[error("the object does not exist")]
    NotFound,
    /// The store returned other bytes than were written.
    #[error(transparent)]
    Damaged(#[from] ObjectError),
    /// The store did not respond in time.
    #[error("the request to the object store timed out")]
    TimedOut,
    /// The node has no store.
    #[error("tiered storage is not configured on this node; set tiering.url")]
    NotConfigured,
    /// The store is unreachable, or rejected the request.
    #[error("{0}")]
    Failed(String),
}

/// A failed request, with the object's URL.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("failed to {operation} {url}: {cause}")]
pub struct TierError {
    operation: &'static str,
    url: String,
    /// Why the request failed.
    pub cause: StoreError,
}

impl TierError {
    pub(super) fn new(
        operation: &'static str,
        store: Option<&dyn TierStore>,
        key: &str,
        cause: StoreError,
    ) -> Self {
        let url = match store {
            Some(store) => format!("{}/{key}", store.location()),
            None => format!("object {key}"),
        };
        Self {
            operation,
            url,
            cause,
        }
    }
}

/// Runs a request for the object `key` with a timeout. `operation` is a verb for the error message.
pub async fn request<T>(
    store: &dyn TierStore,
    (operation, key): (&'static str, &str),
    timeout: Duration,
    request: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, TierError> {
    let result = tokio::time::timeout(timeout, request).await;
    let result = result.unwrap_or(Err(StoreError::TimedOut));
    result.map_err(|cause| TierError::new(operation, Some(store), key, cause))
}
