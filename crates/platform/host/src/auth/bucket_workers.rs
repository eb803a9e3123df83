//! Authorizes a caller who configures a worker that will use a built-in bucket.

use levada_types::boxed;

use crate::auth::caller::Caller;
use crate::failure::Failure;
use crate::host::Host;
use crate::ports::Buckets;

/// The access to a bucket that a worker needs.
#[derive(Clone, Copy, Debug)]
pub struct BucketAccess<'a> {
    /// For example `s3:PutObject`.
    pub action: &'a str,
    /// The bucket's ARN.
    pub bucket_arn: &'a str,
    /// A key, or a key prefix followed by `*`.
    pub key: &'a str,
    /// The ARN of the worker's role.
    pub role_arn: &'a str,
    /// The service that the role is passed to, such as `firehose.amazonaws.com`.
    pub service: &'a str,
}

impl Host {
    /// The buckets, unless the node uses an external object store.
    pub fn built_in_buckets(&self) -> Option<&dyn Buckets> {
        self.ports
            .buckets
            .as_deref()
            .filter(|buckets| buckets.is_built_in())
    }
}

impl BucketAccess<'_> {
    /// Checks that the caller has this access, or can pass a role that has it. Does nothing with an external object store.
    ///
    /// # Errors
    /// Access is denied, or the catalog is unavailable.
    #[boxed]
    pub async fn authorize(&self, host: &Host, caller: &Caller) -> Result<(), Failure> {
        let Some(buckets) = host.built_in_buckets() else {
            return Ok(());
        };
        let bucket = self.bucket_arn.rsplit(':').next().unwrap_or_default();
        if let Some(role) = self.passed_role(host, caller) {
            match buckets
                .authorize(host, &role, self.action, bucket, self.key)
                .await
            {
                Err(Failure::Aws(_)) => {}
                result => return result,
            }
        }
        buckets
            .authorize(host, caller, self.action, bucket, self.key)
            .await
    }

    fn passed_role(&self, host: &Host, caller: &Caller) -> Option<Caller> {
        host.on_behalf_of(caller)
            .pass_role(self.role_arn, self.service)
            .ok()?;
        host.resolve_role(caller.account, self.role_arn)
            .caller(&caller.region)
    }
}
