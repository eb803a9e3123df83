//! A bucket's Block Public Access settings. Those for ACLs always hold, because ACLs are disabled.

use serde::Deserialize;

use crate::error::Result;
use crate::protocol::xml;

/// The settings of a new bucket.
pub(crate) const BLOCK_ALL: &str = "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls>\
    <IgnorePublicAcls>true</IgnorePublicAcls><BlockPublicPolicy>true</BlockPublicPolicy>\
    <RestrictPublicBuckets>true</RestrictPublicBuckets></PublicAccessBlockConfiguration>";

#[derive(Debug, Default)]
pub(crate) struct PublicAccessBlock {
    /// `PutBucketPolicy` rejects a public policy.
    pub(crate) blocks_public_policy: bool,
    /// A public policy grants nothing to other accounts.
    pub(crate) restricts_public_buckets: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Document {
    block_public_policy: String,
    restrict_public_buckets: String,
}

impl PublicAccessBlock {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let document: Document = xml::parse(text, "PublicAccessBlockConfiguration")?;
        // AWS's own examples write `TRUE`.
        let flag = |text: &str| match text.trim().to_ascii_lowercase().as_str() {
            "true" | "1" => Ok(true),
            "false" | "0" | "" => Ok(false),
            other => Err(xml::malformed(format!(
                "expected true or false, but found {other:?}"
            ))),
        };
        Ok(Self {
            blocks_public_policy: flag(&document.block_public_policy)?,
            restricts_public_buckets: flag(&document.restrict_public_buckets)?,
        })
    }

    /// An older version may have stored an invalid document, which blocks everything.
    pub(crate) fn from_stored(text: &str) -> Self {
        Self::parse(text).unwrap_or(Self {
            blocks_public_policy: true,
            restricts_public_buckets: true,
        })
    }
}
