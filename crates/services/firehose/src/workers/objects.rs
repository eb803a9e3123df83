//! Writes a delivery stream's objects to built-in buckets, or to the external object store.

use bytes::Bytes;
use levada_host::buckets::{BucketActor, NewObject, ObjectLocation};
use levada_host::{Failure, random};
use levada_types::AccountId;

use crate::model::DeliveryStream;
use crate::store::{KEY_BYTES_MAX, Stored, WriteError, WriteErrorKind};
use crate::workers::context::WorkerContext;

/// The buckets, as one delivery stream accesses them.
pub(crate) struct Objects<'a> {
    pub(crate) context: &'a WorkerContext,
    pub(crate) account: AccountId,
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
        let Some(buckets) = host.built_in_buckets() else {
            return self
                .context
                .stores
                .put(bucket, key, body, content_encoding)
                .await;
        };
        if self.row.denied_buckets.iter().any(|name| name == bucket) {
            return Err(WriteError {
                kind: WriteErrorKind::Denied,
                message: format!(
                    "the delivery stream was created without s3:PutObject on bucket {bucket}; update it to use another bucket"
                ),
            });
        }
        let object = NewObject {
            bucket,
            key,
            body,
            content_type: Some("application/octet-stream"),
            content_encoding,
        };
        buckets
            .put(host, self.actor(bucket), object)
            .await
            .map_err(|failure| {
                let kind = match &failure {
                    _ if key.len() > KEY_BYTES_MAX => WriteErrorKind::Object,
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
    pub(crate) async fn find(&self, bucket: &str, key: &str, size: usize) -> Stored {
        let host = &self.context.host;
        let Some(buckets) = host.built_in_buckets() else {
            return self.context.stores.find(bucket, key, size).await;
        };
        let location = ObjectLocation {
            bucket,
            key,
            version: None,
        };
        match buckets.get(host, self.actor(bucket), location, size).await {
            Ok(body) if body.len() == size => Stored::Yes,
            Err(Failure::Aws(error)) if error.status == 404 => Stored::No,
            _ => Stored::Unknown,
        }
    }

    fn actor(&self, bucket: &str) -> BucketActor<'_> {
        let role = match self.row.destination.settings() {
            Some(settings) => {
                let mut uses = settings.buckets().into_iter();
                uses.find(|used| used.name() == bucket)
                    .and_then(|used| used.role)
            }
            // A channel has one role.
            None => self
                .row
                .source
                .as_ref()
                .map(|source| source.role_arn.as_str()),
        };
        BucketActor::Worker {
            account: self.account,
            role,
        }
    }
}
