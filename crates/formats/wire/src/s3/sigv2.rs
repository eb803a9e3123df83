//! URLs that are presigned with Signature Version 2, which boto3 and version 1 of the AWS CLI create by default.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http::request::Parts;
use ring::hmac;

use super::{HostedBucket, headers, query};
use crate::error::AwsError;

/// The query parameters that are signed, besides `response-*`. They include all that select an action.
const SUBRESOURCES: &[&str] = &[
    "accelerate",
    "acl",
    "cors",
    "delete",
    "encryption",
    "lifecycle",
    "location",
    "logging",
    "notification",
    "object-lock",
    "ownershipControls",
    "partNumber",
    "policy",
    "publicAccessBlock",
    "replication",
    "requestPayment",
    "tagging",
    "uploadId",
    "uploads",
    "versionId",
    "versioning",
    "versions",
    "website",
];

/// The authentication parameters of a presigned URL.
#[derive(Debug)]
pub struct PresignedV2 {
    /// The access key id.
    pub access_key: String,
    /// The token of temporary credentials.
    pub token: Option<String>,
    expires_secs: u64,
    signature: String,
}

impl PresignedV2 {
    /// None for any other request, such as one in the Query protocol with the same parameters.
    pub fn parse(head: &Parts) -> Option<Self> {
        head.uri
            .query()
            .filter(|query| query.contains("AWSAccessKeyId="))?;
        let mut query = Some(query(head)).filter(|query| !query.contains_key("Action"))?;
        Some(Self {
            access_key: query.remove("AWSAccessKeyId")?,
            token: query.remove("x-amz-security-token"),
            expires_secs: query.remove("Expires")?.parse().ok()?,
            signature: query.remove("Signature")?,
        })
    }

    /// Whether the URL has expired.
    pub const fn is_expired(&self, now_ms: u64) -> bool {
        self.expires_secs < now_ms / 1_000
    }

    /// Verifies the signature.
    ///
    /// # Errors
    /// The request was not signed with `key`.
    pub fn verify(&self, head: &Parts, key: &hmac::Key) -> Result<(), AwsError> {
        let signature = BASE64_STANDARD.decode(&self.signature).unwrap_or_default();
        hmac::verify(key, self.string_to_sign(head).as_bytes(), &signature)
            .map_err(|_| AwsError::signature_does_not_match())
    }

    fn string_to_sign(&self, head: &Parts) -> String {
        let headers = headers(head);
        let header = |name: &str| headers.get(name).cloned().unwrap_or_default();
        let mut lines = vec![
            head.method.to_string(),
            header("content-md5"),
            header("content-type"),
            self.expires_secs.to_string(),
        ];
        let extensions = headers
            .iter()
            .filter(|(name, _)| name.starts_with("x-amz-"));
        lines.extend(extensions.map(|(name, value)| format!("{name}:{}", value.trim())));

        let path = head.uri.path();
        let mut resource = match head.extensions.get() {
            Some(HostedBucket(bucket)) => format!("/{bucket}{path}"),
            None if path.len() > 1 && path.matches('/').count() == 1 => format!("{path}/"),
            None => path.to_owned(),
        };
        let mut signed = query(head);
        signed.retain(|name, _| {
            SUBRESOURCES.contains(&name.as_str()) || name.starts_with("response-")
        });
        for (index, (name, value)) in signed.iter().enumerate() {
            let separator = if index == 0 { "?" } else { "&" };
            resource.extend([
                separator,
                name.as_str(),
                if value.is_empty() { "" } else { "=" },
                value.as_str(),
            ]);
        }
        lines.push(resource);
        lines.join("\n")
    }
}
