//! The client for S3-compatible object stores, configured by AWS's environment variables.

use std::collections::HashMap;
use std::error::Error;
use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use levada_types::boxed;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};
use object_store::client::{HttpConnector, ReqwestConnector};
use object_store::path::{Path, PathPart};
use object_store::{
    Attribute, Attributes, ClientOptions, GetOptions, ObjectStore as _, PutOptions, RetryConfig,
};
use tokio::time::timeout;

use crate::store_error::{ErrorResponse, TypedErrors};

/// AWS's environment variables, and the client option that each sets. A later entry overrides an earlier one.
const AWS_ENV_VARIABLES: [(&str, Key); 7] = [
    ("AWS_ACCESS_KEY_ID", Key::AccessKeyId),
    ("AWS_SECRET_ACCESS_KEY", Key::SecretAccessKey),
    ("AWS_SESSION_TOKEN", Key::Token),
    ("AWS_DEFAULT_REGION", Key::Region),
    ("AWS_REGION", Key::Region),
    ("AWS_ENDPOINT_URL", Key::Endpoint),
    ("AWS_ENDPOINT_URL_S3", Key::Endpoint),
];
/// A request may take this long, plus the time to transfer its body at [`BYTES_PER_SEC_MIN`].
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// The slowest transfer rate that timeouts allow for, about 0.5 Mbit/s.
const BYTES_PER_SEC_MIN: u64 = 64 << 10;
/// The client's own timeout, which is longer than that of any request.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);
/// Maximum number of cached clients. There is one per bucket.
const CLIENTS_MAX: usize = 256;

/// The timeouts and retries of a bucket's client.
#[derive(Clone, Copy, Debug)]
pub struct RetryPolicy {
    /// The timeout of one attempt, including its body.
    pub attempt_timeout: Duration,
    /// Maximum number of retries after the first attempt.
    pub retries_max: usize,
    /// The time after which no retry starts.
    pub total_timeout: Duration,
}

/// Builds a path-style client for a bucket, and returns it with its endpoint. `variable` looks up an environment variable.
///
/// # Errors
/// The credentials are missing, or the endpoint is invalid.
pub fn open_bucket(
    bucket: &str,
    variable: impl Fn(&str) -> Option<String>,
    policy: RetryPolicy,
) -> Result<(AmazonS3, Option<String>), String> {
    open_bucket_with(AmazonS3Builder::new(), bucket, variable, policy)
}

/// Like [`open_bucket`], starting from a builder with its own transport or credential provider.
///
/// # Errors
/// As [`open_bucket`].
pub fn open_bucket_with(
    builder: AmazonS3Builder,
    bucket: &str,
    variable: impl Fn(&str) -> Option<String>,
    policy: RetryPolicy,
) -> Result<Bucket, String> {
    let variable = |name: &str| variable(name).filter(|value| !value.is_empty());
    for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] {
        if variable(name).is_none() {
            return Err(format!(
                "{name} is not set; object store credentials are read from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
            ));
        }
    }
    // Reject control characters, because the client panics when it signs a request with them.
    for (name, _) in AWS_ENV_VARIABLES {
        if variable(name).is_some_and(|value| value.contains(char::is_control)) {
            return Err(format!(
                "{name}, or the setting that overrides it, contains a line break or another control character; remove it"
            ));
        }
    }
    let endpoint = variable("AWS_ENDPOINT_URL_S3").or_else(|| variable("AWS_ENDPOINT_URL"));
    if let Some(endpoint) = &endpoint {
        let host = endpoint
            .strip_prefix("https://")
            .or_else(|| endpoint.strip_prefix("http://"));
        // The error does not quote the endpoint, which may contain a password.
        if host.is_none_or(|host| host.is_empty() || host.contains('@'))
            || reqwest::Url::parse(endpoint).is_err()
            || endpoint.parse::<http::Uri>().is_err()
        {
            return Err(
                "AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL is not a URL such as https://s3.example.com"
                    .into(),
            );
        }
    }
    // The client uses the process's TLS provider. An error means that one is installed already.
    #[expect(deprecated, reason = "see ADR 1 for why TLS uses ring")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let is_plain = endpoint
        .as_deref()
        .is_some_and(|e| e.starts_with("http://"));
    let mut builder = builder
        .with_bucket_name(bucket)
        // Not every store supports DeleteObjects.
        .with_disable_bulk_delete(true)
        .with_client_options(
            ClientOptions::new()
                .with_allow_http(is_plain)
                .with_timeout(policy.attempt_timeout),
        )
        .with_retry(RetryConfig {
            max_retries: policy.retries_max,
            retry_timeout: policy.total_timeout,
            ..RetryConfig::default()
        });
    // S3 requires a checksum under Object Lock. AWS's SDKs have the same opt-out, for stores that reject the header.
    if !variable("AWS_REQUEST_CHECKSUM_CALCULATION")
        .is_some_and(|mode| mode.eq_ignore_ascii_case("when_required"))
    {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    for (name, key) in AWS_ENV_VARIABLES {
        if let Some(value) = variable(name) {
            builder = builder.with_config(key, value);
        }
    }
    let store = builder.build().map_err(|e| e.to_string())?;
    Ok((store, endpoint))
}

/// Runs a request that transfers `bytes`, with a timeout that grows with them.
async fn transfer<T>(
    bytes: u64,
    request: impl Future<Output = object_store::Result<T>>,
) -> object_store::Result<T> {
    let limit = REQUEST_TIMEOUT + Duration::from_secs(bytes / BYTES_PER_SEC_MIN);
    timeout(limit, request)
        .await
        .map_err(|_| object_store::Error::Generic {
            store: "S3",
            source: format!("timed out after {} s", limit.as_secs()).into(),
        })?
}

/// A client and its endpoint.
type Bucket = (AmazonS3, Option<String>);

/// Clients for the buckets of the node's object store.
pub struct Stores {
    open: Mutex<HashMap<String, Bucket>>,
    variable: Box<EnvLookup>,
    builder: AmazonS3Builder,
}

/// Looks up one of AWS's variables.
type EnvLookup = dyn Fn(&str) -> Option<String> + Send + Sync;

impl fmt::Debug for Stores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Stores")
    }
}

impl Stores {
    /// `variable` looks up AWS's environment variables, or the settings that override them.
    pub fn new(variable: Box<EnvLookup>) -> Self {
        Self {
            open: Mutex::default(),
            variable,
            builder: AmazonS3Builder::new()
                .with_http_connector(TypedErrors(ReqwestConnector::default())),
        }
    }

    /// Sends requests through `connector` instead of the network, as the simulator does.
    #[must_use]
    pub fn with_connector(mut self, connector: impl HttpConnector) -> Self {
        self.builder = self.builder.with_http_connector(TypedErrors(connector));
        self
    }

    fn open(&self, bucket: &str) -> Result<Bucket, String> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(store) = open.get(bucket) {
            return Ok(store.clone());
        }
        let policy = RetryPolicy {
            attempt_timeout: CLIENT_TIMEOUT,
            retries_max: 0,
            total_timeout: REQUEST_TIMEOUT,
        };
        let store = open_bucket_with(self.builder.clone(), bucket, &self.variable, policy)?;
        if open.len() >= CLIENTS_MAX {
            open.clear();
        }
        open.insert(bucket.to_owned(), store.clone());
        Ok(store)
    }

    /// Reads an object of at most `bytes_max`.
    ///
    /// # Errors
    /// The request failed, or the object is too large. The flag is true if the error is retryable.
    #[boxed]
    pub async fn get(
        &self,
        bucket: &str,
        key: &str,
        version: Option<String>,
        bytes_max: usize,
    ) -> Result<Bytes, (String, bool)> {
        let (store, endpoint) = self.open(bucket).map_err(|reason| (reason, false))?;
        let failed = |error: object_store::Error| {
            let is_retryable =
                ErrorResponse::from_error(&error).is_none_or(ErrorResponse::is_transient);
            (
                describe_error(endpoint.as_deref().unwrap_or("AWS"), &error),
                is_retryable,
            )
        };
        let options = GetOptions {
            version,
            ..GetOptions::default()
        };
        let path = Path::parse(key).unwrap_or_else(|_| Path::from(key));
        let found = transfer(0, store.get_opts(&path, options))
            .await
            .map_err(failed)?;
        if found.meta.size > bytes_max as u64 {
            let reason = format!("{key} in {bucket} has more than {bytes_max} bytes");
            return Err((reason, false));
        }
        transfer(found.meta.size, found.bytes())
            .await
            .map_err(failed)
    }

    pub(crate) async fn put(
        &self,
        bucket: &str,
        key: &str,
        body: Bytes,
        encoding: Option<&'static str>,
    ) -> Result<(), WriteError> {
        let ((store, endpoint), path) = self.locate(bucket, key)?;
        let mut attributes = Attributes::new();
        attributes.insert(Attribute::ContentType, "application/octet-stream".into());
        if let Some(encoding) = encoding {
            attributes.insert(Attribute::ContentEncoding, encoding.into());
        }
        let options = PutOptions {
            attributes,
            ..PutOptions::default()
        };
        let put = transfer(
            body.len() as u64,
            store.put_opts(&path, body.into(), options),
        )
        .await;
        put.map(drop).map_err(|error| WriteError {
            kind: WriteErrorKind::from_error(&error),
            message: describe_error(endpoint.as_deref().unwrap_or("AWS"), &error),
        })
    }

    /// Whether an object of this size exists.
    pub(crate) async fn find(&self, bucket: &str, key: &str, size: usize) -> ObjectExists {
        let Ok(((store, _), path)) = self.locate(bucket, key) else {
            return ObjectExists::Unknown;
        };
        let options = GetOptions {
            head: true,
            ..GetOptions::default()
        };
        match transfer(0, store.get_opts(&path, options)).await {
            Ok(found) if found.meta.size == size as u64 => ObjectExists::Yes,
            Err(error)
                if ErrorResponse::from_error(&error)
                    .is_some_and(|response| response.status == 404) =>
            {
                ObjectExists::No
            }
            _ => ObjectExists::Unknown,
        }
    }

    /// Validates a bucket name and a key, and returns the client and the path. The key must have been normalized by
    /// [`KeyForm::apply`].
    fn locate(&self, bucket: &str, key: &str) -> Result<(Bucket, Path), WriteError> {
        let error = |kind, message| WriteError { kind, message };
        // The client puts the name into the URL unescaped, where `?` or `#` would cut off the key.
        let is_safe = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:/".contains(&byte);
        if bucket.len() > KEY_BYTES_MAX
            || !bucket.bytes().all(is_safe)
            || Path::parse(bucket).is_err()
        {
            let message = format!("{bucket:?} is not a valid bucket name: correct BucketARN");
            return Err(error(WriteErrorKind::Bucket, message));
        }
        let Some(path) = Path::parse(key).ok().filter(|_| key.len() <= KEY_BYTES_MAX) else {
            let message =
                format!("the object's key has more than {KEY_BYTES_MAX} bytes: shorten the prefix");
            return Err(error(WriteErrorKind::Object, message));
        };
        let store = self
            .open(bucket)
            .map_err(|reason| error(WriteErrorKind::NoResponse, reason))?;
        Ok((store, path))
    }
}

/// Maximum size of an object key in S3.
pub(crate) const KEY_BYTES_MAX: usize = 1_024;

/// How to rewrite a key with empty segments, `.`, `..` or control characters, which the client and many stores reject.
#[derive(Clone, Copy, Debug)]
pub(crate) enum KeyForm {
    /// Drops empty segments, and percent-encodes the invalid ones.
    Minimal,
    /// Percent-encodes all segments of such a key. Batches sealed by an older release may already have objects in this
    /// form.
    Encoded,
}

impl KeyForm {
    /// Returns the key under which the object is written. Applying either form again leaves it unchanged.
    pub(crate) fn apply(self, key: &str) -> String {
        let path = Path::parse(key).unwrap_or_else(|_| match self {
            Self::Minimal => key
                .split('/')
                .map(|part| PathPart::parse(part).unwrap_or_else(|_| part.into()))
                .collect(),
            Self::Encoded => Path::from(key),
        });
        path.into()
    }
}

/// The pattern of the keys that a prefix or a key template can produce, as a policy would specify it.
pub fn key_pattern(template: &str) -> String {
    let fixed = template.split("!{").next().unwrap_or_default();
    KeyForm::Minimal.apply(&format!("{fixed}*"))
}

/// Whether an object exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ObjectExists {
    Yes,
    No,
    Unknown,
}

/// A failed PUT.
#[derive(Debug)]
pub(crate) struct WriteError {
    pub(crate) kind: WriteErrorKind,
    pub(crate) message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteErrorKind {
    /// The request may still be in flight.
    NoResponse,
    /// A temporary error. The object may be stored.
    Server,
    /// The bucket, the credentials or a quota prevent all writes.
    Bucket,
    /// Access is denied, perhaps only to this key.
    Denied,
    /// The request is invalid, perhaps because of its key.
    Invalid,
    /// The store will never accept this key or size.
    Object,
}

impl WriteErrorKind {
    fn from_error(error: &object_store::Error) -> Self {
        let Some(response) = ErrorResponse::from_error(error) else {
            return Self::NoResponse;
        };
        // Match substrings, because stores have their own codes, such as `XMinioAdminBucketQuotaExceeded`. After a
        // match, the records are retried instead of rejected.
        let has = |words: &[&str]| words.iter().any(|word| response.code().contains(word));
        match (response.status.as_u16(), response.code()) {
            _ if response.is_transient()
                || has(&["Timeout", "Digest", "SlowDown", "Throttl", "Conflict"]) =>
            {
                Self::Server
            }
            _ if has(&[
                "Bucket",
                "Token",
                "Authorization",
                "AccessKey",
                "Skewed",
                "KMS",
                "Quota",
            ]) =>
            {
                Self::Bucket
            }
            (413 | 414, _)
            | (
                _,
                "EntityTooLarge"
                | "InvalidObjectName"
                | "KeyTooLong"
                | "KeyTooLongError"
                | "XMinioInvalidObjectName",
            ) => Self::Object,
            (400 | 409 | 422, _) => Self::Invalid,
            (403, _) => Self::Denied,
            _ => Self::Bucket,
        }
    }
}

/// Describes an error without its request id and duration, so that repeated errors compare equal.
pub fn describe_error(endpoint: &str, error: &(dyn Error + 'static)) -> String {
    let text = error.to_string();
    let tag = |name: &str| {
        let (_, rest) = text.split_once(&format!("<{name}>"))?;
        rest.split_once(&format!("</{name}>")).map(|(it, _)| it)
    };
    if let Some(code) = tag("Code") {
        let message = tag("Message").unwrap_or_default();
        return format!("{endpoint} returned {code}: {message}");
    }
    if let Some((_, response)) = text.split_once("status code: ") {
        return format!("{endpoint} returned {response}");
    }
    let mut cause = error;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    format!("failed to reach {endpoint}: {cause}")
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    async fn put_error(address: &str) -> String {
        let endpoint = format!("http://{address}");
        let stores = Stores::new(Box::new(move |name| match name {
            "AWS_ENDPOINT_URL_S3" => Some(endpoint.clone()),
            "AWS_REGION" => Some("us-east-1".to_owned()),
            name => name.starts_with("AWS_").then(|| "any".to_owned()),
        }));
        let put = stores.put("logs", "a", Bytes::from_static(b"x"), None);
        put.await.unwrap_err().message
    }

    #[tokio::test(start_paused = true)]
    async fn request_timeout_grows_with_object_size() {
        let ten_minutes = || async {
            tokio::time::sleep(Duration::from_secs(600)).await;
            Ok(())
        };
        transfer(128 << 20, ten_minutes()).await.unwrap();
        let error = transfer(1 << 20, ten_minutes()).await.unwrap_err();
        assert_eq!(
            WriteErrorKind::from_error(&error),
            WriteErrorKind::NoResponse
        );
    }

    #[tokio::test]
    async fn error_messages_omit_request_details() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = tokio::spawn(async move {
            let xml = "<Error><Code>NoSuchBucket</Code><Message>It is not there.</Message><RequestId>1</RequestId></Error>";
            for (status, body) in [("404 Not Found", xml), ("503 Away", "")] {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut seen = Vec::new();
                while !seen.ends_with(b"\r\n\r\nx") {
                    seen.push(stream.read_u8().await.unwrap());
                }
                let head = format!(
                    "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}",
                    body.len()
                );
                let response = format!("{head}\r\n\r\n{body}");
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        });
        assert_eq!(
            put_error(&address).await,
            format!("http://{address} returned NoSuchBucket: It is not there.")
        );
        assert_eq!(
            put_error(&address).await,
            format!("http://{address} returned 503 Service Unavailable: ")
        );
        // Once the server task has ended, its listener is closed and the address is unreachable.
        server.await.unwrap();
        let unreachable_error = put_error(&address).await;
        assert!(
            unreachable_error.starts_with(&format!(
                "failed to reach http://{address}: Connection refused"
            )),
            "{unreachable_error}"
        );
    }
}
