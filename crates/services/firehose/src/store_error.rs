//! Typed errors for object store responses. The client exposes the HTTP status and S3's error code only in an error's
//! text.

use std::error::Error;
use std::iter::successors;

use async_trait::async_trait;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

/// A response with an error status.
#[derive(Debug, thiserror::Error)]
#[error("status code: {status}: {body}")]
pub(crate) struct ErrorResponse {
    pub(crate) status: http::StatusCode,
    body: String,
}

impl ErrorResponse {
    /// The response that caused an error of a client with [`TypedErrors`].
    pub(crate) fn from_error(error: &object_store::Error) -> Option<&Self> {
        successors(Some(error as &dyn Error), |error| (*error).source())
            .find_map(|error| error.downcast_ref())
    }

    /// S3's error code.
    pub(crate) fn code(&self) -> &str {
        let (_, rest) = self.body.split_once("<Code>").unwrap_or_default();
        rest.split('<').next().unwrap_or_default()
    }

    /// Whether the same request can succeed later.
    pub(crate) fn is_transient(&self) -> bool {
        const CODES: [&str; 9] = [
            "BadDigest",
            "ConditionalRequestConflict",
            "IncompleteBody",
            "KMS.ThrottlingException",
            "OperationAborted",
            "RequestTimeout",
            "SlowDown",
            "Throttling",
            "XAmzContentSHA256Mismatch",
        ];
        matches!(self.status.as_u16(), 408 | 429 | 500..) || CODES.contains(&self.code())
    }
}

/// A transport that fails with an [`ErrorResponse`] for every status other than 2xx.
#[derive(Debug)]
pub(crate) struct TypedErrors<T>(pub(crate) T);

impl<T: HttpConnector> HttpConnector for TypedErrors<T> {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(TypedErrors(self.0.connect(options)?)))
    }
}

#[async_trait]
impl HttpService for TypedErrors<HttpClient> {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let response = self.0.execute(request).await?;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let body = String::from_utf8_lossy(&response.into_body().bytes().await?).into_owned();
        Err(HttpError::new(
            HttpErrorKind::Unknown,
            ErrorResponse { status, body },
        ))
    }
}
