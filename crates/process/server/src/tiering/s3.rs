//! A prefix in an S3-compatible bucket, as the store of tiered data.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use levada_broker::tier::{StoreError, TierStore};
use levada_firehose::{RetryPolicy, describe_error, open_bucket};
use object_store::ObjectStoreExt as _;
use object_store::aws::AmazonS3;
use object_store::path::Path;

/// Hides a closed connection or a single 503 from readers. Callers apply shorter timeouts, and retry for longer.
const RETRIES: RetryPolicy = RetryPolicy {
    attempt_timeout: Duration::from_secs(180),
    retries_max: 2,
    total_timeout: Duration::from_secs(2),
};
/// Leaves space for an object's name within S3's 1,024 bytes of a key.
const URL_BYTES_MAX: usize = 900;
/// The length at which the store's error messages are truncated.
const ERROR_CHARS_MAX: usize = 300;

struct S3Store {
    client: AmazonS3,
    prefix: Path,
    location: String,
}

/// Splits `s3://bucket/prefix`. The error describes what was expected.
///
/// The prefix is literal, as in the AWS CLI. `url` would percent-encode it, and so name other objects.
pub(crate) fn parse_url(url: &str) -> Result<(&str, Path), String> {
    let parse = || {
        let (scheme, rest) = url.trim().split_once("://")?;
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let is_valid = scheme.eq_ignore_ascii_case("s3")
            && url.len() <= URL_BYTES_MAX
            && bucket.starts_with(|c: char| c.is_ascii_alphanumeric())
            && bucket
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
        is_valid.then_some((bucket, Path::parse(prefix).ok()?))
    };
    parse().ok_or_else(|| {
        format!("a URL such as s3://bucket/prefix, of at most {URL_BYTES_MAX} bytes")
    })
}

/// Creates a client for `url`, without sending a request. `variable` looks up AWS's environment variables.
///
/// # Errors
/// The URL is invalid, or the endpoint or the credentials are missing.
pub fn open_tier_store(
    url: &str,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Arc<dyn TierStore>, String> {
    let (bucket, prefix) =
        parse_url(url).map_err(|expected| format!("invalid tiering.url: expected {expected}"))?;
    let is_set = |name| variable(name).is_some_and(|value| !value.is_empty());
    if !is_set("AWS_ENDPOINT_URL_S3") && !is_set("AWS_ENDPOINT_URL") {
        return Err("tiered storage needs an endpoint: set tiering.endpoint (for Amazon S3, https://s3.REGION.amazonaws.com)".to_owned());
    }
    if !is_set("AWS_ACCESS_KEY_ID") || !is_set("AWS_SECRET_ACCESS_KEY") {
        return Err(
            "tiered storage needs credentials: set tiering.access_key and tiering.secret_key"
                .to_owned(),
        );
    }
    let (client, _) = open_bucket(bucket, variable, RETRIES)?;
    let location = format!("s3://{bucket}/{prefix}")
        .trim_end_matches('/')
        .to_owned();
    Ok(Arc::new(S3Store {
        client,
        prefix,
        location,
    }))
}

impl S3Store {
    fn path(&self, key: &str) -> Path {
        self.prefix
            .parts()
            .chain(key.split('/').map(Into::into))
            .collect()
    }
}

impl TierStore for S3Store {
    fn location(&self) -> &str {
        &self.location
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Bytes) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            let result = self.client.put(&self.path(key), bytes.into()).await;
            result.map(drop).map_err(|error| failed(&error))
        })
    }

    fn get<'a>(
        &'a self,
        key: &'a str,
        range: Range<usize>,
    ) -> BoxFuture<'a, Result<Bytes, StoreError>> {
        Box::pin(async move {
            let (path, range) = (self.path(key), range.start as u64..range.end as u64);
            let error = match self.client.get_range(&path, range.clone()).await {
                Ok(bytes) => return Ok(bytes),
                Err(error) if is_missing(&error) => return Err(StoreError::NotFound),
                Err(error) => error,
            };
            // Stores differ in how they reject a range that starts after the end of the object.
            match self.client.head(&path).await {
                Ok(object) if object.size <= range.start => Ok(Bytes::new()),
                _ => Err(failed(&error)),
            }
        })
    }

    fn delete<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            match self.client.delete(&self.path(key)).await {
                Err(error) if !is_missing(&error) => Err(failed(&error)),
                _ => Ok(()),
            }
        })
    }
}

fn is_missing(error: &object_store::Error) -> bool {
    matches!(error, object_store::Error::NotFound { .. })
        && !error.to_string().contains("NoSuchBucket")
}

/// Omits the endpoint, because clients see these errors.
fn failed(error: &object_store::Error) -> StoreError {
    let message = describe_error("the object store", error);
    StoreError::Failed(message.chars().take(ERROR_CHARS_MAX).collect())
}
