//! Reads objects for other services.

use bytes::Bytes;
use futures::{TryFutureExt as _, TryStreamExt as _};
use levada_host::auth::access::AccessRequest;
use levada_host::auth::buckets::is_bucket_name;
use levada_host::auth::resource::Resource;
use levada_host::buckets::{BucketActor, ObjectLocation};
use levada_host::ports::Buckets;
use levada_host::{Caller, Host, Pending};
use levada_types::{AccountId, Region};

use crate::access::{self, with_secure_transport};
use crate::error::{Code, Result, no_such_bucket, no_such_key, unavailable};
use crate::model::object::Object;
use crate::protocol::request::check_version;
use crate::state::S3;
use crate::storage::bucket::{Bucket, bucket_arn};
use crate::storage::download::Download;
use crate::storage::encryption::KeyAccess;

impl Buckets for S3 {
    fn is_built_in(&self) -> bool {
        self.external.is_none()
    }

    fn exists(&self, host: &Host, bucket: &str) -> bool {
        self.is_built_in() && Bucket::local(host.broker(), bucket).is_some()
    }

    fn describe(&self, host: &Host, bucket: &str) -> Option<(AccountId, Region, Resource)> {
        let bucket = Bucket::local(host.broker(), bucket)?;
        let resource = Resource {
            policy: access::effective_policy(host, &bucket, bucket.owner()).map(str::to_owned),
            tags: bucket.tags(),
        };
        Some((bucket.owner(), bucket.region(), resource))
    }

    fn get<'a>(
        &'a self,
        host: &'a Host,
        actor: BucketActor<'a>,
        location: ObjectLocation<'a>,
        bytes_max: usize,
    ) -> Pending<'a, Bytes> {
        Box::pin(get(self, host, actor, location, bytes_max).map_err(|error| error.failure))
    }

    fn authorize<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        action: &'a str,
        bucket: &'a str,
        key: &'a str,
    ) -> Pending<'a, ()> {
        Box::pin(async move {
            let arn = bucket_arn(&caller.region, bucket);
            host.permit_bucket(caller.account, &arn)?;
            if !self.is_built_in() {
                return Ok(());
            }
            host.broker().catch_up_catalog().await?;
            if let Some(bucket) = Bucket::local(host.broker(), bucket) {
                let caller = caller.in_region(&bucket.region());
                return permit(host, BucketActor::Caller(&caller), &bucket, action, key)
                    .map_err(|error| error.failure);
            }
            let request = AccessRequest {
                action,
                resource: &format!("{arn}/{key}"),
                owner: caller.account,
                keys: &[("s3:ResourceAccount", &caller.account.to_string())],
                tags: None,
            };
            Ok(host.access.permit_dependent_action(caller, None, request)?)
        })
    }
}

fn permit(
    host: &Host,
    actor: BucketActor<'_>,
    bucket: &Bucket,
    action: &str,
    key: &str,
) -> Result<()> {
    let caller = with_secure_transport(&caller_for_actor(host, actor));
    let actor = match actor {
        BucketActor::Caller(_) => BucketActor::Caller(&caller),
        worker @ BucketActor::Worker { .. } => worker,
    };
    let owner = bucket.owner().to_string();
    access::permit(
        host,
        actor,
        bucket,
        action,
        Some(key),
        &[("s3:ResourceAccount", &owner)],
    )
}

fn caller_for_actor(host: &Host, actor: BucketActor<'_>) -> Caller {
    match actor {
        BucketActor::Caller(caller) => caller.clone(),
        BucketActor::Worker { account, .. } => {
            Caller::internal(account, host.options.default_region.clone())
        }
    }
}

async fn get(
    service: &S3,
    host: &Host,
    actor: BucketActor<'_>,
    location: ObjectLocation<'_>,
    bytes_max: usize,
) -> Result<Bytes> {
    if !is_bucket_name(location.bucket) {
        return Err(no_such_bucket(location.bucket));
    }
    if let Some(store) = &service.external {
        let caller = caller_for_actor(host, actor);
        host.permit_bucket(caller.account, &bucket_arn(&caller.region, location.bucket))?;
        return store
            .get(location, bytes_max)
            .await
            .map_err(|(message, is_retryable)| {
                if is_retryable {
                    unavailable(message)
                } else {
                    Code::InvalidRequest.error(message)
                }
            });
    }
    check_version(location.version)?;
    let bucket = Bucket::find(host.broker(), location.bucket).await?;
    permit(host, actor, &bucket, "s3:GetObject", location.key)?;
    let select = |object: &Object| match object.blob.size() {
        size if size <= bytes_max as u64 => Ok(0..size),
        size => Err(Code::EntityTooLarge.error(format!(
            "The object has {size} bytes, and the limit is {bytes_max} bytes."
        ))),
    };
    let access = KeyAccess {
        host,
        caller: &with_secure_transport(&caller_for_actor(host, actor)),
        bucket: &bucket,
        object: location.key,
    };
    let mut download = Download::open(access, &select)
        .await?
        .ok_or_else(|| no_such_key(location.key))?;
    let mut body = Vec::with_capacity(download.length as usize);
    while let Some(chunk) = download.data.try_next().await? {
        body.extend_from_slice(&chunk);
    }
    Ok(body.into())
}
