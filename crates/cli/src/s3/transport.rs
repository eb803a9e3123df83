//! Makes the object store client retry temporary failures, and refreshes its credentials.
//!
//! The client retries neither a conditional put after a broken connection, nor S3's temporary 4xx errors. Repeating them is
//! safe here, because a backup checks an object that already exists.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use http::StatusCode;
use levada_client::Client;
use object_store::aws::AwsCredential;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use object_store::{ClientOptions, CredentialProvider};

use crate::connection::warn;

const TEMPORARY_CODES: [&str; 3] = [
    "RequestTimeout",
    "ConditionalRequestConflict",
    "OperationAborted",
];
/// Consecutive failures after which an outage is logged, or an endpoint that has never responded is considered wrong.
const QUIET_FAILURES_MAX: u32 = 4;
/// Added to the client's backoff from then on, which is random and can stay at 100 ms.
const OUTAGE_DELAY: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Connector;

#[derive(Debug)]
struct Transport {
    client: HttpClient,
    has_responded: AtomicBool,
    failures: AtomicU32,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Transport {
            client: ReqwestConnector::default().connect(options)?,
            has_responded: AtomicBool::new(false),
            failures: AtomicU32::new(0),
        }))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let result = self.send(request).await;
        if result
            .as_ref()
            .is_ok_and(|response| !response.status().is_server_error())
        {
            self.failures.store(0, Relaxed);
            return result;
        }
        let failures = self.failures.fetch_add(1, Relaxed);
        if failures >= QUIET_FAILURES_MAX {
            if !self.has_responded.load(Relaxed) {
                return result.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error));
            }
            if failures == QUIET_FAILURES_MAX {
                warn("requests to the object store are failing; retrying");
            }
            tokio::time::sleep(OUTAGE_DELAY).await;
        }
        // The client always retries this kind.
        result.map_err(|error| HttpError::new(HttpErrorKind::Request, error))
    }
}

impl Transport {
    /// Gives an error response the status that makes the client retry it or report it.
    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (mut head, body) = self.client.execute(request).await?.into_parts();
        self.has_responded.store(true, Relaxed);
        if head.status.is_success() {
            return Ok(HttpResponse::from_parts(head, body));
        }
        let body = body.bytes().await?;
        match head.status {
            // The client would drop the first one's error code, and retry the second.
            StatusCode::MOVED_PERMANENTLY | StatusCode::NOT_IMPLEMENTED => {
                head.status = StatusCode::BAD_REQUEST
            }
            StatusCode::TOO_MANY_REQUESTS => head.status = StatusCode::SERVICE_UNAVAILABLE,
            status
                if status.is_client_error()
                    && super::code(&String::from_utf8_lossy(&body))
                        .is_some_and(|code| TEMPORARY_CODES.contains(&code.as_str())) =>
            {
                head.status = StatusCode::SERVICE_UNAVAILABLE
            }
            _ => {}
        }
        Ok(HttpResponse::from_parts(head, body.into()))
    }
}

/// A profile's credentials, which the client reloads before they expire.
#[derive(Debug)]
pub(super) struct ProfileCredentials(pub(super) Client);

#[async_trait]
impl CredentialProvider for ProfileCredentials {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let failed = |source| object_store::Error::Generic {
            store: "S3",
            source,
        };
        let keys = self
            .0
            .credentials()
            .await
            .map_err(|error| failed(error.into()))?;
        let keys = keys.ok_or_else(|| failed("the profile has no credentials".into()))?;
        Ok(Arc::new(AwsCredential {
            key_id: keys.access_key,
            secret_key: keys.secret_key,
            token: keys.session_token,
        }))
    }
}
