//! Authorizes reading an application's code from a bucket. The check is needed because the node downloads with its own
//! credentials.

use std::sync::Arc;

use levada_host::auth::access::{AccessRequest, denial};
use levada_host::auth::bucket_workers::BucketAccess;
use levada_host::auth::buckets::is_bucket_name;
use levada_host::{Caller, Failure, Host};
use levada_wire::AwsError;

use crate::code::{Code, Location};
use crate::shapes::ErrorKind;

/// Applies identity policies and, for a built-in bucket, its ownership and bucket policy.
pub(super) async fn permit(
    host: &Host,
    caller: &Caller,
    code: Option<&Code>,
    role_arn: &str,
) -> Result<(), Failure> {
    let Some(location) = code.and_then(|code| code.location.as_ref()) else {
        return Ok(());
    };
    permit_identity(host, caller, location, role_arn)?;
    let access = BucketAccess {
        action: "s3:GetObject",
        bucket_arn: &location.bucket_arn,
        key: &location.key,
        role_arn,
        service: "kinesisanalytics.amazonaws.com",
    };
    match access.authorize(host, caller).await {
        Err(Failure::Aws(error)) if error.status == 403 => {
            Err(ErrorKind::AccessDenied.error(error.message).into())
        }
        other => other,
    }
}

/// The caller or the application's role must be allowed `s3:GetObject`, and the caller must not be explicitly denied it.
fn permit_identity(
    host: &Host,
    caller: &Caller,
    location: &Location,
    role_arn: &str,
) -> Result<(), AwsError> {
    let bucket = location.bucket();
    if !is_bucket_name(bucket) {
        return Err(
            ErrorKind::InvalidArgument.error("BucketARN must have the form arn:aws:s3:::BUCKET.")
        );
    }
    let permitted = host.permit_bucket(caller.account, &location.bucket_arn);
    permitted.map_err(|error| ErrorKind::AccessDenied.error(error.message))?;
    // The store's client drops empty path segments, so policies must see the key without them.
    let segments: Vec<&str> = location
        .key
        .split('/')
        .filter(|part| !part.is_empty())
        .collect();
    let partition = caller.region.partition();
    let request = AccessRequest {
        action: "s3:GetObject",
        resource: &format!("arn:{partition}:s3:::{bucket}/{}", segments.join("/")),
        owner: caller.account,
        keys: &[],
        tags: None,
    };
    let Err(denied) = host.access.check(caller, None, request) else {
        return Ok(());
    };
    let is_allowed = |role: Caller| host.access.check(&role, None, request).is_ok();
    if !denied.is_explicit && role(host, caller, role_arn).is_some_and(is_allowed) {
        return Ok(());
    }
    Err(ErrorKind::AccessDenied.error(denial(caller, request.action, request.resource, denied)))
}

/// Builds a `Caller` that acts as the role `arn`, which must be in the caller's account.
fn role(host: &Host, caller: &Caller, arn: &str) -> Option<Caller> {
    let prefix = format!("arn:{}:iam::{}:", caller.region.partition(), caller.account);
    let name = arn
        .strip_prefix(&prefix)
        .filter(|name| name.starts_with("role/"))?;
    let identity = host.identity();
    let bearer = identity.read_local(caller.account, host.now_ms(), |of| {
        of.principal_policies(name).ok()
    })?;
    Some(
        caller
            .clone()
            .authenticated_as(Arc::new(bearer.principal), false),
    )
}
