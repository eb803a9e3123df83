//! The actions, with their routes and IAM permissions.

use http::request::Parts;
use levada_host::web::is_read_only;
use levada_wire::AwsError;
use levada_wire::api::AuditParameters;
use levada_wire::s3::{self, HostedBucket};
use percent_encoding::percent_decode_str;

use crate::error::unsupported;

/// The path of S3 Control's tagging actions, which are also signed for `s3`.
pub(crate) const TAGS_PATH: &str = "/v20180820/tags/";
/// Identifies a request to S3 Control.
pub(crate) const ACCOUNT_HEADER: &str = "x-amz-account-id";

/// Query parameters that do not select an action.
const PARAMETERS: &[&str] = &[
    "AWSAccessKeyId",
    "Expires",
    "Signature",
    "bucket-region",
    "content-md5",
    "content-type",
    "continuation-token",
    "delimiter",
    "encoding-type",
    "fetch-owner",
    "key-marker",
    "marker",
    "max-keys",
    "part-number-marker",
    "partNumber",
    "prefix",
    "start-after",
    "tagKeys",
    "upload-id-marker",
    "version-id-marker",
    "versionId",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    Service,
    Control,
    Bucket,
    Object,
    /// An object with `x-amz-copy-source`.
    Copy,
}

macro_rules! actions {
    ($($name:ident: $method:literal $scope:ident $selector:literal $permission:literal,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Action { $($name,)* }

        impl Action {
            pub(crate) const ALL: &[Self] = &[$(Self::$name,)*];
            pub(crate) const NAMES: &[&str] = &[$(stringify!($name),)*];
            const ROUTES: &[(&str, Scope, &str)] = &[$(($method, Scope::$scope, $selector),)*];

            /// The IAM action.
            pub(crate) const fn permission(self) -> &'static str {
                match self { $(Self::$name => concat!("s3:", $permission),)* }
            }
        }
    };
}

actions! {
    AbortMultipartUpload: "DELETE" Object "uploadId" "AbortMultipartUpload",
    CompleteMultipartUpload: "POST" Object "uploadId" "PutObject",
    CopyObject: "PUT" Copy "" "PutObject",
    CreateBucket: "PUT" Bucket "" "CreateBucket",
    CreateMultipartUpload: "POST" Object "uploads" "PutObject",
    DeleteBucket: "DELETE" Bucket "" "DeleteBucket",
    DeleteBucketCors: "DELETE" Bucket "cors" "PutBucketCORS",
    DeleteBucketEncryption: "DELETE" Bucket "encryption" "PutEncryptionConfiguration",
    DeleteBucketLifecycle: "DELETE" Bucket "lifecycle" "PutLifecycleConfiguration",
    DeleteBucketOwnershipControls: "DELETE" Bucket "ownershipControls" "PutBucketOwnershipControls",
    DeleteBucketPolicy: "DELETE" Bucket "policy" "DeleteBucketPolicy",
    DeleteBucketTagging: "DELETE" Bucket "tagging" "PutBucketTagging",
    DeleteObject: "DELETE" Object "" "DeleteObject",
    DeleteObjects: "POST" Bucket "delete" "DeleteObject",
    DeletePublicAccessBlock: "DELETE" Bucket "publicAccessBlock" "PutBucketPublicAccessBlock",
    GetBucketAcl: "GET" Bucket "acl" "GetBucketAcl",
    GetBucketCors: "GET" Bucket "cors" "GetBucketCORS",
    GetBucketEncryption: "GET" Bucket "encryption" "GetEncryptionConfiguration",
    GetBucketLifecycleConfiguration: "GET" Bucket "lifecycle" "GetLifecycleConfiguration",
    GetBucketLocation: "GET" Bucket "location" "GetBucketLocation",
    GetBucketNotificationConfiguration: "GET" Bucket "notification" "GetBucketNotification",
    GetBucketOwnershipControls: "GET" Bucket "ownershipControls" "GetBucketOwnershipControls",
    GetBucketPolicy: "GET" Bucket "policy" "GetBucketPolicy",
    GetBucketTagging: "GET" Bucket "tagging" "GetBucketTagging",
    GetBucketVersioning: "GET" Bucket "versioning" "GetBucketVersioning",
    GetObject: "GET" Object "" "GetObject",
    GetObjectTagging: "GET" Object "tagging" "GetObjectTagging",
    GetPublicAccessBlock: "GET" Bucket "publicAccessBlock" "GetBucketPublicAccessBlock",
    HeadBucket: "HEAD" Bucket "" "ListBucket",
    HeadObject: "HEAD" Object "" "GetObject",
    ListBuckets: "GET" Service "" "ListAllMyBuckets",
    ListMultipartUploads: "GET" Bucket "uploads" "ListBucketMultipartUploads",
    ListObjectVersions: "GET" Bucket "versions" "ListBucketVersions",
    ListObjects: "GET" Bucket "" "ListBucket",
    ListObjectsV2: "GET" Bucket "list-type" "ListBucket",
    ListParts: "GET" Object "uploadId" "ListMultipartUploadParts",
    ListTagsForResource: "GET" Control "" "ListTagsForResource",
    PutBucketCors: "PUT" Bucket "cors" "PutBucketCORS",
    PutBucketEncryption: "PUT" Bucket "encryption" "PutEncryptionConfiguration",
    PutBucketLifecycleConfiguration: "PUT" Bucket "lifecycle" "PutLifecycleConfiguration",
    PutBucketNotificationConfiguration: "PUT" Bucket "notification" "PutBucketNotification",
    PutBucketOwnershipControls: "PUT" Bucket "ownershipControls" "PutBucketOwnershipControls",
    PutBucketPolicy: "PUT" Bucket "policy" "PutBucketPolicy",
    PutBucketTagging: "PUT" Bucket "tagging" "PutBucketTagging",
    PutBucketVersioning: "PUT" Bucket "versioning" "PutBucketVersioning",
    PutObject: "PUT" Object "" "PutObject",
    PutPublicAccessBlock: "PUT" Bucket "publicAccessBlock" "PutBucketPublicAccessBlock",
    TagResource: "POST" Control "" "TagResource",
    UntagResource: "DELETE" Control "" "UntagResource",
    UploadPart: "PUT" Object "uploadId" "PutObject",
    UploadPartCopy: "PUT" Copy "uploadId" "PutObject",
}

impl Action {
    /// The query parameter that selects the action; empty if it has none.
    pub(crate) const fn selector(self) -> &'static str {
        Self::ROUTES[self as usize].2
    }
}

fn control_arn(head: &Parts) -> Option<&str> {
    head.uri
        .path()
        .strip_prefix(TAGS_PATH)
        .filter(|_| head.headers.contains_key(ACCOUNT_HEADER))
}

/// The bucket and the key, both percent-encoded. Either can be empty.
pub(crate) fn address(head: &Parts) -> (&str, &str) {
    if let Some(arn) = control_arn(head) {
        let parts = arn
            .split_once(":s3:::")
            .or(arn.split_once("%3As3%3A%3A%3A"));
        return (parts.map_or(arn, |(_, bucket)| bucket), "");
    }
    let path = head.uri.path().strip_prefix('/').unwrap_or_default();
    match head.extensions.get() {
        Some(HostedBucket(bucket)) => (bucket, path),
        None => path.split_once('/').unwrap_or((path, "")),
    }
}

pub(crate) fn action(head: &Parts) -> Result<usize, AwsError> {
    let method = head.method.as_str();
    let scope = match address(head) {
        _ if control_arn(head).is_some() => Scope::Control,
        ("", "") => Scope::Service,
        (_, "") => Scope::Bucket,
        _ if method == "PUT" && s3::headers(head).contains_key("x-amz-copy-source") => Scope::Copy,
        _ => Scope::Object,
    };
    // An unknown subresource must never fall through to an action that overwrites or deletes.
    let mut selectors = s3::query(head);
    selectors.retain(|name, value| {
        let is_parameter = PARAMETERS.contains(&name.as_str())
            || ["x-", "X-", "response-"]
                .iter()
                .any(|prefix| name.starts_with(prefix));
        !is_parameter
            && (value.is_empty()
                || !is_read_only(&head.method)
                || name == "uploadId"
                || name == "list-type")
    });
    let selector = Vec::from_iter(selectors.into_keys()).join("&");
    let route = (method, scope, selector.as_str());
    Action::ROUTES
        .iter()
        .position(|known| *known == route)
        .ok_or_else(|| match route {
            ("POST", Scope::Bucket, "") => {
                unsupported("POST uploads from HTML forms; use a presigned PUT")
            }
            (_, _, "") => unsupported(&format!("{method} on this resource")),
            (_, Scope::Bucket, _) => {
                unsupported(&format!("{method} on the bucket subresource '{selector}'"))
            }
            _ => unsupported(&format!("{method} on the object subresource '{selector}'")),
        })
}

pub(crate) fn audit_parameters(head: &Parts) -> AuditParameters {
    let (bucket, key) = address(head);
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    vec![("bucketName", decode(bucket)), ("key", decode(key))]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_subresource_selects_no_action() {
        for (method, uri, expected) in [
            ("DELETE", "/b", Some(Action::DeleteBucket)),
            ("DELETE", "/b?website", None),
            ("PUT", "/b/k?future=1", None),
            ("PUT", "/b/k?x-id=PutObject", Some(Action::PutObject)),
            (
                "PUT",
                "/b/k?partNumber=1&uploadId=",
                Some(Action::UploadPart),
            ),
            (
                "GET",
                "/b/?list-type=2&prefix=",
                Some(Action::ListObjectsV2),
            ),
            ("GET", "/b//?cache=1", Some(Action::GetObject)),
        ] {
            let (head, ()) = http::Request::builder()
                .method(method)
                .uri(uri)
                .body(())
                .unwrap()
                .into_parts();
            assert_eq!(
                action(&head).ok().map(|index| Action::ALL[index]),
                expected,
                "{method} {uri}"
            );
        }
    }
}
