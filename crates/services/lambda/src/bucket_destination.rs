//! Built-in buckets as on-failure destinations. Each invocation record is one object, with the key that AWS documents.

use levada_host::delivery::Record;
use levada_host::{Caller, Failure, Host, random};

use crate::error::invalid;
use crate::format::iso_time;

const KEY_PREFIX: &str = "aws/lambda/";

/// The name in a bucket's ARN.
pub(crate) fn bucket_name(arn: &str) -> Option<&str> {
    let (_, resource) = arn.strip_prefix("arn:")?.split_once(':')?;
    resource.strip_prefix("s3:::")
}

/// Checks that the bucket exists, and that the caller can write to it.
pub(crate) async fn check(host: &Host, caller: &Caller, bucket: &str) -> Result<(), Failure> {
    let partition = caller.region.partition();
    let rejected = |reason: &str| {
        invalid(format!(
            "The destination ARN arn:{partition}:s3:::{bucket} is invalid: {reason}."
        ))
    };
    let buckets = host.built_in_buckets().ok_or_else(|| {
        rejected("only built-in buckets are supported, but this node uses an external object store")
    })?;
    let key = &format!("{KEY_PREFIX}*");
    buckets
        .authorize(host, caller, "s3:PutObject", bucket, key)
        .await?;
    if !buckets.exists(host, bucket) {
        return Err(rejected(
            "the destination does not exist; create it or specify another one",
        ));
    }
    Ok(())
}

/// An object with the key `aws/lambda/SOURCE/YYYY/MM/DD/YYYY-MM-DDTHH.MM.SS-UUID`.
pub(crate) fn object(source: &str, body: String, now_ms: u64) -> Record {
    let now = iso_time(now_ms);
    let (date, time) = now.split_once('T').unwrap_or_default();
    let time = time.split('.').next().unwrap_or_default().replace(':', ".");
    let key = format!(
        "{KEY_PREFIX}{source}/{}/{date}T{time}-{}",
        date.replace('-', "/"),
        random::uuid().text().as_str()
    );
    Record {
        key: Some(key),
        content_type: Some("application/json"),
        ..Record::new(body)
    }
}
