//! `AWS::S3::Bucket`.

use bytes::Bytes;
use levada_host::Failure;
use levada_host::stacks::{Physical, ResourceType, Schema, StackContext, TagList};
use serde::Deserialize;
use serde_json::{Value, json};

use super::configuration::{
    Cors, Encryption, Lifecycle, Notifications, OwnershipControls, PublicAccessBlock,
};
use super::request::{send, xml};
use crate::model::public_access::BLOCK_ALL;

/// S3's length limit for a bucket name.
const NAME_LEN_MAX: usize = 63;

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Bucket {
    bucket_encryption: Option<Encryption>,
    bucket_name: Option<String>,
    cors_configuration: Option<Cors>,
    lifecycle_configuration: Option<Lifecycle>,
    #[serde(default)]
    notification_configuration: Notifications,
    ownership_controls: Option<OwnershipControls>,
    public_access_block_configuration: Option<PublicAccessBlock>,
    #[serde(default)]
    tags: TagList,
}

impl Bucket {
    fn physical(&self, cx: &StackContext<'_>) -> Physical {
        let specified = self.bucket_name.clone().filter(|name| !name.is_empty());
        let name = specified.unwrap_or_else(|| cx.name(None, NAME_LEN_MAX).to_lowercase());
        let region = cx.region;
        Physical::new(&name)
            .with("Arn", format!("arn:{}:s3:::{name}", region.partition()))
            .with("DomainName", format!("{name}.s3.amazonaws.com"))
            .with(
                "DualStackDomainName",
                format!("{name}.s3.dualstack.{region}.amazonaws.com"),
            )
            .with(
                "RegionalDomainName",
                format!("{name}.s3.{region}.amazonaws.com"),
            )
            .with(
                "WebsiteURL",
                format!("http://{name}.s3-website.{region}.amazonaws.com"),
            )
    }

    /// The subresource, root element and document of each configuration.
    fn configurations(&self) -> [(&'static str, &'static str, Option<Value>); 7] {
        let public_access = self.public_access_block_configuration.as_ref();
        [
            (
                "?publicAccessBlock",
                "PublicAccessBlockConfiguration",
                public_access.map(|block| json!(block)),
            ),
            (
                "?ownershipControls",
                "OwnershipControls",
                self.ownership_controls
                    .as_ref()
                    .map(|controls| json!(controls)),
            ),
            (
                "?encryption",
                "ServerSideEncryptionConfiguration",
                self.bucket_encryption.as_ref().map(|rules| json!(rules)),
            ),
            (
                "?tagging",
                "Tagging",
                self.tags
                    .pairs()
                    .map(|tags| json!({"TagSet": {"Tag": tags}})),
            ),
            (
                "?cors",
                "CORSConfiguration",
                self.cors_configuration.as_ref().map(|cors| json!(cors)),
            ),
            (
                "?notification",
                "NotificationConfiguration",
                Some(self.notification_configuration.document()),
            ),
            // Lifecycle rules are applied last, because a rollback cannot restore expired objects.
            (
                "?lifecycle",
                "LifecycleConfiguration",
                self.lifecycle_configuration
                    .as_ref()
                    .and_then(Lifecycle::document),
            ),
        ]
    }
}

impl ResourceType for Bucket {
    const SCHEMA: Schema = Schema {
        name_property: Some("BucketName"),
        tags_property: Some("Tags"),
        ignored: &[
            "AccelerateConfiguration",
            "AccessControl",
            "AnalyticsConfigurations",
            "BucketEncryption.ServerSideEncryptionConfiguration.BlockedEncryptionTypes",
            "DefaultStorageClass",
            "IntelligentTieringConfigurations",
            "InventoryConfigurations",
            "LifecycleConfiguration.Rules.ExpiredObjectDeleteMarker",
            "LifecycleConfiguration.Rules.NoncurrentVersionExpiration",
            "LifecycleConfiguration.Rules.NoncurrentVersionExpirationInDays",
            "LifecycleConfiguration.Rules.NoncurrentVersionTransition",
            "LifecycleConfiguration.Rules.NoncurrentVersionTransitions",
            "LifecycleConfiguration.Rules.Transition",
            "LifecycleConfiguration.Rules.Transitions",
            "LifecycleConfiguration.TransitionDefaultMinimumObjectSize",
            "LoggingConfiguration",
            "MetricsConfigurations",
            "VersioningConfiguration",
        ],
        attributes: &[
            "Arn",
            "DomainName",
            "DualStackDomainName",
            "RegionalDomainName",
            "WebsiteURL",
        ],
        ..Schema::new("AWS::S3::Bucket")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let physical = self.physical(cx);
        match send(cx, "HEAD", &physical.id, "", Bytes::new()).await {
            // Another account owns the bucket, which `create` reports.
            Err(Failure::Aws(error)) if error.status == 403 => Ok(None),
            result => result.map(|()| Some(physical)),
        }
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let physical = self.physical(cx);
        send(cx, "PUT", &physical.id, "", Bytes::new()).await?;
        Ok(physical)
    }

    /// Writes only the configurations that changed, because CDK sets notifications through a custom resource.
    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let before = old.unwrap_or(&Self::default()).configurations();
        for ((subresource, root, document), (.., before)) in
            self.configurations().into_iter().zip(before)
        {
            let (method, body) = match &document {
                _ if document == before => continue,
                Some(document) => ("PUT", xml(root, document)),
                None if subresource == "?publicAccessBlock" => ("PUT", BLOCK_ALL.into()),
                None => ("DELETE", Bytes::new()),
            };
            send(cx, method, &physical.id, subresource, body).await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        send(cx, "DELETE", &physical.id, "", Bytes::new()).await
    }
}
