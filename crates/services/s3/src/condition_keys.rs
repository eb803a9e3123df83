//! The condition keys of S3, and their values for a request.

use levada_host::ConditionKey;

use crate::protocol::request::Request;
use crate::protocol::routes::Action;

pub(crate) const CONDITION_KEYS: &[ConditionKey] = &[
    ConditionKey::Supported("s3:authType"),
    ConditionKey::Supported("s3:delimiter"),
    ConditionKey::Supported("s3:if-match"),
    ConditionKey::Supported("s3:if-none-match"),
    ConditionKey::Supported("s3:LocationConstraint"),
    ConditionKey::Supported("s3:max-keys"),
    ConditionKey::Supported("s3:ObjectCreationOperation"),
    ConditionKey::Supported("s3:prefix"),
    ConditionKey::Supported("s3:ResourceAccount"),
    ConditionKey::Supported("s3:signatureAge"),
    ConditionKey::Supported("s3:signatureversion"),
    ConditionKey::Supported("s3:TlsVersion"),
    ConditionKey::Supported("s3:versionid"),
    ConditionKey::Supported("s3:x-amz-acl"),
    ConditionKey::Supported("s3:x-amz-content-sha256"),
    ConditionKey::Supported("s3:x-amz-copy-source"),
    ConditionKey::Supported("s3:x-amz-metadata-directive"),
    ConditionKey::Supported("s3:x-amz-object-ownership"),
    ConditionKey::Supported("s3:x-amz-server-side-encryption"),
    ConditionKey::Supported("s3:x-amz-server-side-encryption-aws-kms-key-id"),
    ConditionKey::Supported("s3:x-amz-storage-class"),
    ConditionKey::ResourceTags("s3:BucketTag/"),
    // These belong to features that are rejected, so no request has them.
    ConditionKey::Supported("s3:AccessPointNetworkOrigin"),
    ConditionKey::Supported("s3:DataAccessPointAccount"),
    ConditionKey::Supported("s3:DataAccessPointArn"),
    ConditionKey::Supported("s3:ExistingObjectTag/"),
    ConditionKey::Supported("s3:object-lock-"),
    ConditionKey::Supported("s3:RequestObjectTag/"),
    ConditionKey::Supported("s3:RequestObjectTagKeys"),
    ConditionKey::Supported("s3:x-amz-grant-"),
    ConditionKey::Supported("s3:x-amz-server-side-encryption-customer-algorithm"),
    ConditionKey::Supported("s3:x-amz-website-redirect-location"),
];

/// Keys with the value of the query parameter of the same name.
const PARAMETER_KEYS: [&str; 3] = ["s3:delimiter", "s3:max-keys", "s3:prefix"];
/// Limits the work of matching wildcards.
const VALUE_BYTES_MAX: usize = 4_096;

/// The keys with which a request is authorized for `action` on a resource of `owner`.
pub(crate) fn values<'a>(
    request: &'a Request,
    action: &str,
    owner: &'a str,
) -> Vec<(&'static str, &'a str)> {
    let mut keys = vec![("s3:ResourceAccount", owner)];
    keys.extend(
        request
            .transport_keys
            .iter()
            .map(|(key, value)| (*key, value.as_str())),
    );
    // On an object, these parameters have no effect, so they must not satisfy a condition.
    let is_listing = request.key.is_empty() && action.starts_with("s3:ListBucket");
    for key in CONDITION_KEYS.iter().map(|key| key.name()) {
        let value = match key.trim_start_matches("s3:") {
            name if name.starts_with("x-amz-") || name.starts_with("if-") => request.header(name),
            name if is_listing && PARAMETER_KEYS.contains(&key) => request.parameters(name).pop(),
            "versionid" => request.parameter("versionId"),
            "ObjectCreationOperation" if action == "s3:PutObject" => Some(match request.action {
                Action::CompleteMultipartUpload | Action::CopyObject | Action::PutObject => "true",
                _ => "false",
            }),
            _ => None,
        };
        keys.extend(value.map(|value| (key, &value[..value.floor_char_boundary(VALUE_BYTES_MAX)])));
    }
    keys
}
