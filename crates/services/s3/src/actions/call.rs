//! The context of one request, and the steps that handlers share.

use levada_capacity::{Permit, Work};
use levada_engine::proto::BlobCondition;
use levada_host::auth::access::AccessRequest;
use levada_host::buckets::BucketActor;
use levada_host::limits::MEMORY_WAIT_MAX;
use levada_host::web::response::HttpResponse;
use levada_host::{Caller, Context};
use levada_wire::AwsError;

use crate::error::{Error, Result, no_such_key, precondition_failed, unsupported};
use crate::limits::TRANSFER_BYTES;
use crate::model::event::{Event, EventKind};
use crate::model::keys;
use crate::model::object::KmsKey;
use crate::protocol::request::Request;
use crate::state::S3;
use crate::storage::bucket::Bucket;
use crate::storage::encryption::{self, KeyAccess};
use crate::storage::transaction::Transaction;
use crate::storage::upload::StorageLimits;
use crate::{access, condition_keys};

pub(super) struct Call<'a> {
    pub(super) service: &'a S3,
    pub(super) cx: Context<'a>,
    pub(super) request: &'a Request,
}

impl Call<'_> {
    /// The request's bucket, if the caller is allowed the request's action.
    pub(super) async fn bucket(&self) -> Result<Bucket> {
        let bucket = self.unauthorized_bucket().await?;
        let key = Some(self.request.key.as_str()).filter(|key| !key.is_empty());
        self.permit(&bucket, self.request.action.permission(), key)?;
        Ok(bucket)
    }

    pub(super) async fn unauthorized_bucket(&self) -> Result<Bucket> {
        self.find(&self.request.bucket, "x-amz-expected-bucket-owner")
            .await
    }

    pub(super) async fn find(&self, name: &str, owner_header: &str) -> Result<Bucket> {
        let bucket = Bucket::find(self.cx.host.broker(), name).await?;
        match self.request.header(owner_header) {
            Some(expected) if expected.parse() != Ok(bucket.owner()) => {
                Err(AwsError::access_denied("Access Denied").into())
            }
            _ => Ok(bucket),
        }
    }

    pub(super) fn permit(&self, bucket: &Bucket, action: &str, key: Option<&str>) -> Result<()> {
        let owner = bucket.owner().to_string();
        let keys = condition_keys::values(self.request, action, &owner);
        access::permit(
            self.cx.host,
            BucketActor::Caller(self.cx.caller),
            bucket,
            action,
            key,
            &keys,
        )
    }

    /// Authorizes the request's action on a resource of the caller's account that is not an existing bucket.
    pub(super) fn authorize_account_resource(
        &self,
        caller: &Caller,
        resource: &str,
        extra_key: Option<(&'static str, &str)>,
    ) -> Result<()> {
        let (action, owner) = (self.request.action.permission(), caller.account.to_string());
        let mut keys = condition_keys::values(self.request, action, &owner);
        keys.extend(extra_key);
        let request = AccessRequest {
            action,
            resource,
            owner: caller.account,
            keys: &keys,
            tags: None,
        };
        Ok(self.cx.host.access.permit(caller, request)?)
    }

    pub(super) const fn key_access<'b>(
        &'b self,
        bucket: &'b Bucket,
        object: &'b str,
    ) -> KeyAccess<'b> {
        KeyAccess {
            host: self.cx.host,
            caller: self.cx.caller,
            bucket,
            object,
        }
    }

    /// Adds the headers that report an object's encryption.
    pub(super) fn with_encryption(
        &self,
        mut response: HttpResponse,
        key: Option<&KmsKey>,
    ) -> HttpResponse {
        encryption::set_headers(&mut response, self.cx.host, key);
        response
    }

    /// As on AWS, only a caller who may list the bucket learns that a key does not exist.
    pub(super) fn missing_key_error(&self, bucket: &Bucket, key: &str) -> Error {
        self.permit(bucket, "s3:ListBucket", None)
            .err()
            .unwrap_or_else(|| no_such_key(key))
    }

    pub(super) async fn reserve_transfer(&self) -> Result<Permit> {
        let memory = self.cx.host.process.memory.work(Work::Bodies);
        let permit = memory
            .acquire_within(self.cx.caller.account, TRANSFER_BYTES, MEMORY_WAIT_MAX)
            .await;
        permit.ok_or_else(|| AwsError::throttling().into())
    }

    /// Reserves the memory for reading a body, unless it is small. Authorize the request first, unless that requires the body.
    pub(super) async fn reserve_body(&self, declared_bytes: Option<u64>) -> Result<Option<Permit>> {
        if declared_bytes.is_some_and(|bytes| self.cx.budget.is_small(bytes as usize)) {
            return Ok(None);
        }
        self.reserve_transfer().await.map(Some)
    }

    pub(super) fn storage_limits(&self) -> StorageLimits<'_> {
        StorageLimits {
            host: self.cx.host,
            caller: self.cx.caller,
            capacity: &self.service.capacity,
        }
    }

    pub(super) fn event(&self, kind: EventKind, key: &str) -> Event {
        Event::new(kind, key, Some(self.cx.caller), Some(self.cx.request_id))
    }

    /// A transaction that commits only if the request's `If-Match` and `If-None-Match` hold.
    pub(super) async fn conditional_transaction<'b>(
        &'b self,
        bucket: &'b Bucket,
    ) -> Result<Transaction<'b>> {
        let key = &self.request.key;
        let mut transaction = Transaction::with_tracing(bucket, self.cx.host, self.cx.caller)?;
        match self.request.header("if-none-match") {
            Some("*") => transaction.require(
                BlobCondition::version(keys::object(key), 0),
                precondition_failed(),
            ),
            Some(_) => return Err(unsupported("writes with an If-None-Match other than *").into()),
            None => {}
        }
        if let Some(etags) = self.request.header("if-match") {
            let object = bucket.object(key).await?.ok_or_else(|| no_such_key(key))?;
            if !object.metadata.matches(etags) {
                return Err(precondition_failed());
            }
            transaction.require(
                BlobCondition::version(object.blob.key, object.blob.version),
                precondition_failed(),
            );
        }
        Ok(transaction)
    }
}
