//! A backup's files in a bucket of any store with S3's API: by path-style requests, signed with the keys in AWS's usual
//! variables. The keys are never logged or printed.

mod backup_set;
mod transport;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use levada_client::root_cause;
use levada_firehose::{RetryPolicy, open_bucket_with};
use levada_server::backup::Source;
use object_store::aws::AmazonS3Builder;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use tokio::runtime::Handle;

use crate::connection::ProfileArgs;
use crate::error::Error;

/// Bytes that a restore reads per request.
const READ_BYTES: u64 = 8 * 1024 * 1024;
/// Timeout of one attempt of a request, including its body.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(180);
/// How often a request is repeated after a failure of the network or the store: for at least a minute.
const RETRIES_MAX: usize = 32;
/// The time of all attempts of a request, in multiples of [`ATTEMPT_TIMEOUT`]: a request is signed once, and the signature is
/// valid for 15 minutes.
const WHOLE_TRIES_MAX: u32 = 4;

/// Characters of a cause in an error message.
const CAUSE_CHARS_MAX: usize = 200;

/// A prefix of a bucket.
pub(crate) struct Bucket {
    store: Arc<dyn ObjectStore>,
    prefix: Path,
    /// Runs the requests of blocking callers.
    runtime: Handle,
    location: Location,
}

/// Where the bucket is, for error messages.
#[derive(Clone)]
struct Location {
    bucket: String,
    prefix: String,
    endpoint: String,
}

impl Bucket {
    /// From `s3://bucket/prefix`. `set` looks up environment variables.
    pub(crate) fn new(url: &str, set: impl Fn(&str) -> Option<String>) -> Result<Self, Error> {
        Self::with_tries(url, set, ATTEMPT_TIMEOUT, AmazonS3Builder::new())
    }

    /// Like `new`, with the settings of the environment or the profile.
    pub(crate) async fn open(url: &str, aws: &ProfileArgs) -> Result<Self, Error> {
        let (variables, profile) = aws.store_variables().await?;
        let mut builder = AmazonS3Builder::new();
        if let Some(client) = profile {
            builder = builder.with_credentials(Arc::new(transport::ProfileCredentials(client)));
        }
        Self::with_tries(url, variables, ATTEMPT_TIMEOUT, builder)
    }

    /// Like `new`, with a custom timeout for each attempt.
    fn with_tries(
        url: &str,
        set: impl Fn(&str) -> Option<String>,
        try_max: Duration,
        builder: AmazonS3Builder,
    ) -> Result<Self, Error> {
        let wrong = |why: String| Error::Message(format!("{url}: {why}"));
        let rest = url.strip_prefix("s3://").unwrap_or(url);
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if bucket.is_empty() {
            return Err(wrong(
                "the bucket name is missing; use s3://bucket/prefix".into(),
            ));
        }
        let prefix = Path::parse(prefix).map_err(|e| {
            wrong(format!(
                "invalid prefix: {e}; use letters, digits, -, _, . and /"
            ))
        })?;
        let tries = RetryPolicy {
            attempt_timeout: try_max,
            retries_max: RETRIES_MAX,
            total_timeout: try_max * WHOLE_TRIES_MAX,
        };
        let (store, endpoint) = open_bucket_with(
            builder.with_http_connector(transport::Connector),
            bucket,
            set,
            tries,
        )
        .map_err(wrong)?;
        Ok(Self {
            store: Arc::new(store),
            location: Location {
                bucket: bucket.to_owned(),
                prefix: prefix.to_string(),
                endpoint: endpoint.unwrap_or_else(|| "AWS".to_owned()),
            },
            prefix,
            runtime: Handle::current(),
        })
    }

    /// Fails if anything is under the prefix.
    pub(crate) async fn expect_empty(&self) -> Result<(), Error> {
        let found = self.store.list(Some(&self.prefix)).next().await;
        match found {
            None => Ok(()),
            Some(Err(e)) => Err(self.location.failed(&e)),
            Some(Ok(object)) => Err(Error::Message(format!(
                "{} is not empty (found {}), and backups never overwrite objects; specify an \
                 empty prefix, or delete the objects if they belong to an interrupted backup",
                self.location.url(),
                object.location
            ))),
        }
    }

    /// The next path components under the prefix, each with the names of the objects under it.
    pub(crate) async fn folders(&self) -> Result<BTreeMap<String, BTreeSet<String>>, Error> {
        let mut found = BTreeMap::<_, BTreeSet<_>>::new();
        for key in self.keys().await? {
            let key = Path::from_iter(key.prefix_match(&self.prefix).into_iter().flatten());
            if let Some((folder, name)) = key.as_ref().split_once('/') {
                found
                    .entry(folder.to_owned())
                    .or_default()
                    .insert(name.to_owned());
            }
        }
        Ok(found)
    }

    /// Deletes all objects in a folder, starting with those that are named in `first`.
    pub(crate) async fn delete(&self, folder: &str, first: &[&str]) -> Result<(), Error> {
        let failed = |e: object_store::Error| self.location.failed(&e);
        let mut keys = Vec::new();
        let mut listed = self.store.list(Some(&self.key(folder)));
        while let Some(object) = listed.next().await {
            keys.push(object.map_err(failed)?.location);
        }
        let first = Vec::from_iter(
            first
                .iter()
                .map(|name| self.key(&format!("{folder}/{name}"))),
        );
        keys.sort_by_key(|key| !first.contains(key));
        for key in &keys {
            self.store.delete(key).await.map_err(failed)?;
        }
        Ok(())
    }

    /// The keys of all objects under the prefix.
    pub(crate) async fn keys(&self) -> Result<Vec<Path>, Error> {
        let mut keys = Vec::new();
        let mut listed = self.store.list(Some(&self.prefix));
        while let Some(object) = listed.next().await {
            keys.push(object.map_err(|e| self.location.failed(&e))?.location);
        }
        Ok(keys)
    }

    /// Reads a whole object.
    pub(crate) async fn read(&self, key: &Path) -> Result<Bytes, Error> {
        let read = async { self.store.get(key).await?.bytes().await };
        read.await.map_err(|e| self.location.failed(&e))
    }

    /// Deletes an object.
    pub(crate) async fn remove(&self, key: &Path) -> Result<(), Error> {
        let removed = self.store.delete(key).await;
        removed.map_err(|e| self.location.failed(&e))
    }

    fn key(&self, file: &str) -> Path {
        let parts = file.split('/').filter(|part| !part.is_empty());
        parts.fold(self.prefix.clone(), |key, part| key.join(part))
    }
}

impl Source for Bucket {
    fn location(&self) -> PathBuf {
        self.location.url().into()
    }

    fn open(&self, file: &str) -> io::Result<Box<dyn Read + Send>> {
        let mut reader = ObjectReader {
            store: self.store.clone(),
            key: self.key(file),
            runtime: self.runtime.clone(),
            location: self.location.clone(),
            at: 0,
            length: 0,
            piece: Bytes::new(),
        };
        reader.read_length()?;
        Ok(Box::new(reader))
    }
}

/// Reads an object piece by piece. Each piece is a request of its own, which is retried by itself.
struct ObjectReader {
    store: Arc<dyn ObjectStore>,
    key: Path,
    runtime: Handle,
    location: Location,
    at: u64,
    length: u64,
    piece: Bytes,
}

impl ObjectReader {
    /// Reads the object's length.
    fn read_length(&mut self) -> io::Result<()> {
        let meta = self.runtime.block_on(async {
            match self.store.head(&self.key).await {
                Ok(meta) => Ok(meta),
                // A HEAD response has no body, and so no error code.
                Err(_) => self.store.get(&self.key).await.map(|found| found.meta),
            }
        });
        self.length = meta.map_err(|e| self.location.io_error(&e))?.size;
        Ok(())
    }
}

impl Read for ObjectReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.piece.is_empty() && self.at < self.length {
            let end = self.length.min(self.at + READ_BYTES);
            let read = self.store.get_range(&self.key, self.at..end);
            self.piece = self
                .runtime
                .block_on(read)
                .map_err(|e| self.location.io_error(&e))?;
            self.at = end;
        }
        let count = buffer.len().min(self.piece.len());
        buffer[..count].copy_from_slice(&self.piece.split_to(count));
        Ok(count)
    }
}

impl Location {
    fn url(&self) -> String {
        format!("s3://{}/{}", self.bucket, self.prefix)
            .trim_end_matches('/')
            .to_owned()
    }

    fn failed(&self, error: &(dyn std::error::Error + 'static)) -> Error {
        Error::Message(format!("{}: {}", self.url(), self.why(error)))
    }

    /// The kind distinguishes missing and existing objects, wrong settings and temporary failures.
    fn io_error(&self, error: &object_store::Error) -> io::Error {
        let kind = match (error, code(error).as_deref()) {
            (
                _,
                Some(
                    "NoSuchBucket"
                    | "NotImplemented"
                    | "PermanentRedirect"
                    | "AuthorizationHeaderMalformed",
                ),
            ) => io::ErrorKind::InvalidInput,
            (_, Some("AccessDenied" | "InvalidAccessKeyId" | "SignatureDoesNotMatch")) => {
                io::ErrorKind::PermissionDenied
            }
            (object_store::Error::NotFound { .. }, _) => io::ErrorKind::NotFound,
            (object_store::Error::AlreadyExists { .. }, _) => io::ErrorKind::AlreadyExists,
            _ => io::ErrorKind::Other,
        };
        io::Error::new(kind, self.why(error))
    }

    /// Explains an error by the store's code, and says what to do.
    fn why(&self, error: &(dyn std::error::Error + 'static)) -> String {
        let (bucket, endpoint) = (&self.bucket, &self.endpoint);
        let code = code(error);
        match code.as_deref() {
            Some("NoSuchBucket") => format!(
                "bucket {bucket} does not exist at {endpoint}; create it, or check the bucket \
                 name and AWS_ENDPOINT_URL_S3"
            ),
            Some(
                code @ ("InvalidAccessKeyId"
                | "SignatureDoesNotMatch"
                | "InvalidToken"
                | "ExpiredToken"),
            ) => format!(
                "{endpoint} rejected the credentials ({code}); check AWS_ACCESS_KEY_ID, \
                 AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN"
            ),
            Some("AccessDenied" | "AllAccessDisabled") => format!(
                "access to bucket {bucket} was denied (AccessDenied); a backup needs \
                 s3:ListBucket and s3:PutObject, a restore needs \
                 s3:ListBucket and s3:GetObject, --keep needs s3:DeleteObject, and an \
                 incremental backup needs all of these"
            ),
            Some(
                code @ ("PermanentRedirect"
                | "AuthorizationHeaderMalformed"
                | "IllegalLocationConstraintException"),
            ) => {
                format!("the bucket {bucket} is in another region ({code}); set AWS_REGION")
            }
            Some(code) => format!("the object store at {endpoint} returned the error {code}"),
            None => format!(
                "the request to {endpoint} failed: {}; check AWS_ENDPOINT_URL_S3",
                root(error)
            ),
        }
    }
}

/// Extracts the error code from a store's response. The rest is not shown, because it may repeat the request's headers.
fn code(error: &dyn std::fmt::Display) -> Option<String> {
    let text = error.to_string();
    let (_, rest) = text.split_once("<Code>")?;
    rest.split_once("</Code>").map(|(code, _)| code.to_owned())
}

/// The innermost cause, without an HTML page that may follow it.
fn root(error: &(dyn std::error::Error + 'static)) -> String {
    let text = root_cause(error);
    let line = text.split(['<', '\n']).next().unwrap_or_default();
    line.chars().take(CAUSE_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bucket(url: &str, set: &[(&str, &str)]) -> Result<Bucket, String> {
        let find = |name: &str| set.iter().find(|(n, _)| *n == name);
        Bucket::new(url, |name| find(name).map(|(_, value)| (*value).to_owned()))
            .map_err(|e| e.to_string())
    }

    const KEYS: [(&str, &str); 2] = [
        ("AWS_ACCESS_KEY_ID", "key"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
    ];

    #[tokio::test]
    async fn url_has_bucket_and_optional_prefix() {
        for (url, shown) in [
            ("s3://backups/levada/1/", "s3://backups/levada/1"),
            ("s3://backups", "s3://backups"),
        ] {
            assert_eq!(bucket(url, &KEYS).unwrap().location.url(), shown);
        }
        for url in ["s3://", "s3:///1", "s3://backups/a//b", "s3://backups/../b"] {
            let error = bucket(url, &KEYS).err().unwrap();
            assert!(error.starts_with(url), "{error}");
        }
    }

    #[test]
    fn missing_variables_are_reported_without_secrets() {
        let error = bucket("s3://b/1", &[("AWS_ACCESS_KEY_ID", "key")])
            .err()
            .unwrap();
        assert!(
            error.contains("AWS_SECRET_ACCESS_KEY is not set"),
            "{error}"
        );
        let empty = [KEYS[0], ("AWS_SECRET_ACCESS_KEY", "")];
        assert!(bucket("s3://b/1", &empty).is_err());
        let with_password = [KEYS[0], KEYS[1], ("AWS_ENDPOINT_URL", "https://me:word@s3")];
        let error = bucket("s3://b/1", &with_password).err().unwrap();
        assert!(
            error.contains("AWS_ENDPOINT_URL") && !error.contains("word"),
            "{error}"
        );
    }

    /// The store ignores the first two requests and accepts the third.
    #[tokio::test]
    async fn timed_out_request_is_retried() {
        use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let served = tokio::spawn(async move {
            let mut silent = Vec::new();
            for _ in 0..2 {
                silent.push(listener.accept().await.unwrap());
            }
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut requests = Vec::new();
            while !requests.ends_with(b"{}") {
                stream.read_buf(&mut requests).await.unwrap();
            }
            let response = b"HTTP/1.1 200 OK\r\netag: \"1\"\r\ncontent-length: 0\r\n\r\n";
            stream.write_all(response).await.unwrap();
            String::from_utf8(requests).unwrap()
        });
        let set = |name: &str| match name {
            "AWS_ENDPOINT_URL" => Some(endpoint.clone()),
            "AWS_ACCESS_KEY_ID" | "AWS_SECRET_ACCESS_KEY" => Some("any".to_owned()),
            _ => None,
        };
        let bucket = Bucket::with_tries(
            "s3://b/1",
            set,
            Duration::from_secs(1),
            AmazonS3Builder::new(),
        )
        .unwrap();
        bucket
            .store
            .put(&bucket.key("object"), "{}".into())
            .await
            .unwrap();
        let requests = served.await.unwrap();
        assert!(requests.starts_with("PUT /b/1/"), "{requests}");
    }

    #[tokio::test]
    async fn s3_endpoint_variable_overrides_general_one() {
        let both = [
            KEYS[0],
            KEYS[1],
            ("AWS_ENDPOINT_URL_S3", "http://one"),
            ("AWS_ENDPOINT_URL", "http://two"),
        ];
        let bucket = bucket("s3://b/1", &both).unwrap();
        assert_eq!(bucket.location.endpoint, "http://one");
        assert!(format!("{:?}", bucket.store).contains("http://one"));
    }
}
