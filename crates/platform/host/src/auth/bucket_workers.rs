//! Authorizes a caller who configures a worker that will use a bucket.

use levada_identity::AuthMode;
use levada_types::{AccountId, boxed};
use levada_wire::AwsError;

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
    /// Rejects a bucket that the account may not use. Without rules, built-in buckets rely on their own policies, and under
    /// `enforce` an external store is reserved for the operator account.
    ///
    /// # Errors
    /// `AccessDenied`, which names the setting.
    pub fn permit_bucket(&self, account: AccountId, bucket_arn: &str) -> Result<(), AwsError> {
        let rules = &self.options.buckets;
        let is_permitted = if rules.is_empty() {
            account == self.options.default_account
                || self.built_in_buckets().is_some()
                || self.identity().mode() != AuthMode::Enforce
        } else {
            rules.grants(account, bucket_arn)
        };
        if is_permitted {
            return Ok(());
        }
        Err(AwsError::access_denied(format!(
            "Account {account} is not allowed to use {bucket_arn}. Ask the operator to add the bucket to the setting s3.buckets."
        )))
    }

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
