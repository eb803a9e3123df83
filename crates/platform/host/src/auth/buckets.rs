//! Restricts which buckets an account may use. A node accesses the object store with one key for all accounts, so the
//! store cannot distinguish them.

use std::collections::BTreeMap;

use levada_types::AccountId;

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

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn grants(&self, account: AccountId, bucket_arn: &str) -> bool {
        let bucket = bucket_arn.splitn(6, ':').nth(5).unwrap_or_default();
        let matches = |pattern: &String| match pattern.strip_suffix('*') {
            Some(prefix) => bucket.starts_with(prefix),
            None => bucket == pattern,
        };
        let mut patterns = self.0.get(&account).into_iter().flatten();
        is_bucket_name(bucket) && patterns.any(matches)
    }
}
