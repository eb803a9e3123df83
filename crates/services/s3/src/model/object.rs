//! The metadata of objects, parts and multipart uploads.

use std::collections::{BTreeMap, BTreeSet};

use levada_engine::proto::Blob;
use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::protocol::checksum::{Algorithm, Checksum};

/// An object or a part.
#[derive(Debug)]
pub(crate) struct Object {
    pub(crate) blob: Blob,
    pub(crate) metadata: Metadata,
}

impl Object {
    pub(crate) fn decode(blob: Blob) -> Result<Self> {
        Ok(Self {
            metadata: super::from_json(&blob.value)?,
            blob,
        })
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Metadata {
    /// The ETag, without quotes.
    pub(crate) etag: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) checksum: Option<Checksum>,
    /// Content headers and user metadata.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) headers: BTreeMap<String, String>,
    /// The content headers that were not UTF-8. Each character of their values stands for one byte.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) latin1_headers: BTreeSet<String>,
    /// Set by releases up to 0.4.0, which did not record the key. Copying such an object without a key counts as changing
    /// its encryption.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) uses_kms: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kms_key: Option<KmsKey>,
    /// The multipart upload that created the object, so that its completion can be retried.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) upload_id: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) part_sizes: Vec<u64>,
}

impl Metadata {
    pub(crate) fn quoted_etag(&self) -> String {
        format!("\"{}\"", self.etag)
    }

    /// Whether the value of `If-Match` or `If-None-Match` includes the ETag.
    pub(crate) fn matches(&self, etags: &str) -> bool {
        etags
            .split(',')
            .map(str::trim)
            .any(|etag| etag == "*" || etag.trim_matches('"') == self.etag)
    }
}

/// The KMS key that controls access to an object.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct KmsKey {
    /// Its ARN, or the name in the request if keys were not enforced at the time.
    pub(crate) id: String,
    /// Whether the encryption context is the ARN of the bucket instead of the object.
    pub(crate) has_bucket_key: bool,
}

/// A multipart upload in progress.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Upload {
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) latin1_headers: BTreeSet<String>,
    pub(crate) kms_key: Option<KmsKey>,
    pub(crate) algorithm: Option<Algorithm>,
    /// Whether the checksum type is `FULL_OBJECT` instead of `COMPOSITE`.
    pub(crate) is_full_object: bool,
}
