//! Restricts which buckets an account may use. A node accesses the object store with one key for all accounts, so the
//! store cannot distinguish them.

use std::collections::BTreeMap;

use levada_identity::AuthMode;
use levada_types::AccountId;
use levada_wire::AwsError;

use crate::host::Host;

/// The setting `s3.buckets`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BucketRules(BTreeMap<AccountId, Vec<String>>);

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "-._".contains(c)
}

/// Whether `name` identifies exactly one bucket when it is inserted into a URL path.
pub fn is_bucket_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(is_name_char)
}

impl BucketRules {
    /// Parses rules of the form `ACCOUNT:BUCKET`, where the bucket may end in `*`.
    ///
    /// # Errors
    /// Names the first malformed rule.
    pub fn parse(rules: &[String]) -> Result<Self, String> {
        let mut parsed = Self::default();
        for rule in rules {
            let malformed = || {
                format!(
                    "s3.buckets has the invalid rule {rule:?}: expected ACCOUNT:BUCKET, such as 444455556666:team-b-*"
                )
            };
            let (account, pattern) = rule.trim().split_once(':').ok_or_else(malformed)?;
            if pattern != "*" && !is_bucket_name(pattern.strip_suffix('*').unwrap_or(pattern)) {
                return Err(malformed());
            }
            let patterns = parsed.0.entry(account.parse().map_err(|_| malformed())?);
            patterns.or_default().push(pattern.to_owned());
        }
        Ok(parsed)
    }

    fn grants(&self, account: AccountId, bucket_arn: &str) -> bool {
        let bucket = bucket_arn.splitn(6, ':').nth(5).unwrap_or_default();
        let matches = |pattern: &String| match pattern.strip_suffix('*') {
            Some(prefix) => bucket.starts_with(prefix),
            None => bucket == pattern,
        };
        let mut patterns = self.0.get(&account).into_iter().flatten();
        is_bucket_name(bucket) && patterns.any(matches)
    }
}

impl Host {
    /// Rejects a bucket that the account may not use. Without rules, built-in buckets rely on their own policies, and under
    /// `enforce` an external store is reserved for the operator account.
    ///
    /// # Errors
    /// `AccessDenied`, which names the setting.
    pub fn permit_bucket(&self, account: AccountId, bucket_arn: &str) -> Result<(), AwsError> {
        let rules = &self.options.buckets;
        let is_permitted = if rules.0.is_empty() {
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
}
