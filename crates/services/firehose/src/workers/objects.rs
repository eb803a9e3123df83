//! Writes a delivery stream's objects to built-in buckets, or to the external object store.

use bytes::Bytes;
use levada_host::buckets::{BucketActor, ObjectLocation};
use levada_host::delivery::{ErrorKind, Record, Route};
use levada_host::{Failure, random};

use crate::model::destination::StoredDestination;
use crate::model::{DeliveryStream, StreamKey};
use crate::store::{KEY_BYTES_MAX, ObjectExists, WriteError, WriteErrorKind};
use crate::workers::context::{SENDER, WorkerContext};

/// The buckets, as one delivery stream accesses them.
pub(crate) struct Objects<'a> {
    pub(crate) context: &'a WorkerContext,
    pub(crate) stream_key: &'a StreamKey,
    pub(crate) row: &'a DeliveryStream,
}

impl Objects<'_> {
    pub(crate) async fn put(
        &self,
        bucket: &str,
        key: &str,
        body: Bytes,
        content_encoding: Option<&'static str>,
    ) -> Result<(), WriteError> {
        let host = &self.context.host;
        if host.built_in_buckets().is_none() {
            let result = self
                .context
                .stores
                .put(bucket, key, body, content_encoding)
                .await;
            host.deliveries.count(
                SENDER.service,
                "s3",
                result.is_err().then_some(ErrorKind::Failed),
                1,
            );
            return result;
        }
        if self.row.denied_buckets.iter().any(|name| name == bucket) {
            return Err(WriteError {
                kind: WriteErrorKind::Denied,
                message: format!(
                    "the delivery stream was created without s3:PutObject on bucket {bucket}; update it to use another bucket"
                ),
            });
        }
        if let StoredDestination::Channel(settings) = &self.row.destination {
            settings
                .check_bucket_owners(host)
                .map_err(|message| WriteError {
                    kind: WriteErrorKind::Denied,
                    message,
                })?;
        }
        let record = Record {
            key: Some(key.to_owned()),
            content_type: Some("application/octet-stream"),
            content_encoding,
            ..Record::new(body)
        };
        let (source, target) = (
            self.stream_key.arn(),
            format!("arn:{}:s3:::{bucket}", self.stream_key.region.partition()),
        );
        let route = Route {
            role: self.role(bucket),
            ..SENDER.route(self.stream_key.account, &source, &target)
        };
        host.deliver(&route, record)
            .await
            .map(drop)
            .map_err(|error| {
                let failure = *error.cause;
                let kind = match &failure {
                    _ if key.len() > KEY_BYTES_MAX => WriteErrorKind::Object,
                    _ if error.kind == ErrorKind::QuotaExceeded => WriteErrorKind::Bucket,
                    Failure::Aws(error) if error.status >= 500 => WriteErrorKind::Server,
                    Failure::Aws(error) if error.status == 403 => WriteErrorKind::Denied,
                    Failure::Aws(_) => WriteErrorKind::Bucket,
                    _ => WriteErrorKind::NoResponse,
                };
                let error = failure.into_aws("PutObject", &random::uuid().text());
                WriteError {
                    kind,
                    message: format!(
                        "bucket {bucket} returned {}: {}",
                        error.query_code, error.message
                    ),
                }
            })
    }

    /// Whether an earlier attempt stored this object.
    pub(crate) async fn find(&self, bucket: &str, key: &str, size: usize) -> ObjectExists {
        let host = &self.context.host;
        let Some(buckets) = host.built_in_buckets() else {
            return self.context.stores.find(bucket, key, size).await;
        };
        let location = ObjectLocation {
            bucket,
            key,
            version: None,
        };
        let actor = BucketActor::Worker {
            account: self.stream_key.account,
            role: self.role(bucket),
        };
        match buckets.get(host, actor, location, size).await {
            Ok(body) if body.len() == size => ObjectExists::Yes,
            Err(Failure::Aws(error)) if error.status == 404 => ObjectExists::No,
            _ => ObjectExists::Unknown,
        }
    }

    fn role(&self, bucket: &str) -> Option<&str> {
        match self.row.destination.settings() {
            Some(settings) => {
                let mut uses = settings.buckets().into_iter();
                uses.find(|used| used.name() == bucket)
                    .and_then(|used| used.role)
            }
            // A channel uses its source's role for all buckets.
            None => self
                .row
                .source
                .as_ref()
                .map(|source| source.role_arn.as_str()),
        }
    }
}
