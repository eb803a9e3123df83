//! Authorizes callers and workers for buckets and objects.

use levada_host::auth::access::AccessRequest;
use levada_host::auth::resource::{Arn, Resource};
use levada_host::buckets::BucketActor;
use levada_host::delivery::{Route, Sender, TargetInfo};
use levada_host::{Caller, Host};
use levada_identity::AuthMode;
use levada_types::AccountId;
use levada_wire::AwsError;

use crate::error::Result;
use crate::storage::bucket::{Bucket, attribute};

/// The same caller, for a request that crosses no network and therefore satisfies `aws:SecureTransport`.
pub(crate) fn with_secure_transport(caller: &Caller) -> Caller {
    caller.clone().sent_with(&http::HeaderMap::new(), true)
}

/// The bucket's policy, unless it is public and `RestrictPublicBuckets` disables it for `account`.
pub(crate) fn effective_policy<'a>(
    host: &Host,
    bucket: &'a Bucket,
    account: AccountId,
) -> Option<&'a str> {
    let is_public = |text| {
        host.access
            .policies
            .parsed(text)
            .is_some_and(|policy| policy.is_public())
    };
    bucket.attribute(attribute::POLICY).filter(|text| {
        account == bucket.owner()
            || !is_public(text)
            || !bucket.public_access_block().restricts_public_buckets
    })
}

/// Authorizes an action on an object or, without a key, on the bucket.
pub(crate) fn permit(
    host: &Host,
    actor: BucketActor<'_>,
    bucket: &Bucket,
    action: &str,
    key: Option<&str>,
    keys: &[(&str, &str)],
) -> Result<()> {
    let resource = key.map_or_else(|| bucket.arn(), |key| format!("{}/{key}", bucket.arn()));
    let (owner, tags) = (bucket.owner(), bucket.tags());
    let account = match actor {
        BucketActor::Caller(caller) => caller.account,
        BucketActor::Worker { account, .. } => account,
    };
    let policy = effective_policy(host, bucket, account);
    match actor {
        BucketActor::Caller(caller) => {
            // A caller without an address is inside the node, such as a stack.
            let internal = caller
                .address()
                .is_none()
                .then(|| with_secure_transport(caller));
            let caller = internal.as_ref().unwrap_or(caller);
            // As on AWS, a policy can neither lock out the owner's root nor let another account change the policy.
            let is_root = caller
                .principal()
                .is_none_or(|principal| principal.is_root());
            let ignores_policy =
                action.ends_with("BucketPolicy") && (is_root || caller.account != owner);
            let request = AccessRequest {
                action,
                resource: &resource,
                owner,
                keys,
                tags: Some(&tags),
            };
            Ok(host.access.permit_with_policy(
                caller,
                policy.filter(|_| !ignores_policy),
                request,
            )?)
        }
        // Workers are authorized here only for reads. Their writes are authorized as deliveries.
        BucketActor::Worker { account, role } => {
            let arn = Arn {
                text: &resource,
                service: "s3",
                region: bucket.region(),
                account: owner,
                resource: "",
            };
            let target = TargetInfo {
                arn: resource.clone(),
                keys: vec![("s3:ResourceAccount", owner.to_string())],
                ..TargetInfo::new(
                    "s3:GetObject",
                    &arn,
                    Some(Resource {
                        policy: policy.map(str::to_owned),
                        tags,
                    }),
                )
            };
            let sender = Sender {
                has_source_keys: false,
                ..Sender::with_role("s3")
            };
            let route = Route {
                role,
                ..sender.route(account, role.unwrap_or("this worker"), &resource)
            };
            match host.check_access(&route, &target) {
                Err(error) if account != owner || host.identity().mode() == AuthMode::Enforce => {
                    Err(AwsError::access_denied(error.message).into())
                }
                _ => Ok(()),
            }
        }
    }
}
