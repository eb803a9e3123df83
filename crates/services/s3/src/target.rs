//! Built-in buckets as delivery targets.

use futures::future::BoxFuture;
use levada_host::Host;
use levada_host::auth::resource::{Arn, Resource};
use levada_host::delivery::{
    DeliveryError, DeliveryResult, Record, Route, Target, TargetInfo, Write,
};
use levada_wire::AwsError;

use crate::access::effective_policy;
use crate::error::{Result, no_such_bucket};
use crate::model::event::{Event, EventKind};
use crate::protocol::payload::{Payload, buffered_source};
use crate::protocol::request::check_key;
use crate::state::S3;
use crate::storage::bucket::Bucket;
use crate::storage::encryption::KeyAccess;
use crate::storage::transaction::Transaction;
use crate::storage::upload::{Staged, StorageLimits};

impl Target for S3 {
    fn resolve(
        &self,
        host: &Host,
        route: &Route<'_>,
        record: Option<&Record>,
    ) -> Option<TargetInfo> {
        let name = bucket_name(route)?;
        let bucket = Bucket::local(host.broker(), name);
        let (account, region) = bucket.as_ref().map_or_else(
            || (route.account, host.options.default_region.clone()),
            |bucket| (bucket.owner(), bucket.region()),
        );
        let resource = bucket.map(|bucket| Resource {
            policy: effective_policy(host, &bucket, route.account).map(str::to_owned),
            tags: bucket.tags(),
        });
        let key = record
            .and_then(|record| record.key.as_deref())
            .unwrap_or("*");
        Some(TargetInfo {
            arn: format!("arn:{}:s3:::{name}/{key}", region.partition()),
            keys: vec![("s3:ResourceAccount", account.to_string())],
            ..TargetInfo::new(
                "s3:PutObject",
                &Arn {
                    text: route.target,
                    service: "s3",
                    region,
                    account,
                    resource: name,
                },
                resource,
            )
        })
    }

    fn not_found(&self, route: &Route<'_>) -> DeliveryError {
        match self.external {
            Some(_) => AwsError::no_buckets().into(),
            None => no_such_bucket(bucket_name(route).unwrap_or_default())
                .failure
                .into(),
        }
    }

    fn write<'a>(&'a self, write: Write<'a>, record: Record) -> BoxFuture<'a, DeliveryResult> {
        Box::pin(async move {
            put(self, write, record)
                .await
                .map_err(|error| error.failure)?;
            Ok(None)
        })
    }
}

fn bucket_name<'a>(route: &Route<'a>) -> Option<&'a str> {
    Some(route.target.split_once(":s3:::")?.1)
}

async fn put(service: &S3, write: Write<'_>, record: Record) -> Result<()> {
    if service.external.is_some() {
        return Err(AwsError::no_buckets().into());
    }
    let Write {
        host,
        route,
        target,
        caller,
    } = write;
    let (name, key) = (
        bucket_name(route).unwrap_or_default(),
        record.key.unwrap_or_default(),
    );
    check_key(&key)?;
    // Names are global, so another account may have created the bucket since the authorization.
    let bucket = Bucket::local(host.broker(), name)
        .filter(|bucket| bucket.owner() == target.owner)
        .ok_or_else(|| no_such_bucket(name))?;
    let access = KeyAccess {
        host,
        caller,
        bucket: &bucket,
        object: &key,
    };
    let kms_key = access.new_key(None)?;
    let (size, storage_limits) = (
        record.body.len() as u64,
        StorageLimits {
            host,
            caller,
            capacity: &service.capacity,
        },
    );
    let mut staged = Staged::write(
        storage_limits,
        &bucket,
        Payload::new(buffered_source(record.body), Some(size)),
    )
    .await?;
    staged.metadata.kms_key = kms_key;
    for (name, value) in [
        ("content-type", record.content_type),
        ("content-encoding", record.content_encoding),
    ] {
        staged
            .metadata
            .headers
            .extend(value.map(|value| (name.to_owned(), value.to_owned())));
    }
    let event = Event::new(EventKind::Put, &key, Some(caller), None);
    staged
        .commit_object(Transaction::with_tracing(&bucket, host, caller)?, event)
        .await
        .map(drop)
}
