//! `AWS::DynamoDB::GlobalTable` with one replica, which CDK's `TableV2` generates for an ordinary table.

use levada_host::Failure;
use levada_host::stacks::{
    Findings, Physical, ResourceType, Schema, StackContext, TagList, invalid,
};
use serde::Deserialize;

use super::feeds::{KinesisSpecification, StreamSpecification};
use super::table::{Attribute, Encryption, Index, KeyElement, ResourcePolicy, Table, TimeToLive};

const ONE_REPLICA_ERROR: &str =
    "property Replicas must contain exactly one replica, in the stack's region";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct GlobalTable {
    table_name: Option<String>,
    attribute_definitions: Vec<Attribute>,
    key_schema: Vec<KeyElement>,
    #[serde(default)]
    global_secondary_indexes: Vec<Index>,
    #[serde(rename = "SSESpecification")]
    encryption: Option<Encryption>,
    stream_specification: Option<StreamSpecification>,
    time_to_live_specification: Option<TimeToLive>,
    replicas: Vec<Replica>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Replica {
    region: String,
    table_class: Option<String>,
    deletion_protection_enabled: bool,
    resource_policy: Option<ResourcePolicy>,
    kinesis_stream_specification: Option<KinesisSpecification>,
    tags: TagList,
}

impl GlobalTable {
    fn table(&self) -> Table {
        let replica = self.replicas.first().cloned().unwrap_or_default();
        Table {
            table_name: self.table_name.clone(),
            attribute_definitions: self.attribute_definitions.clone(),
            key_schema: self.key_schema.clone(),
            global_secondary_indexes: self.global_secondary_indexes.clone(),
            billing_mode: Some("PAY_PER_REQUEST".to_owned()),
            provisioned_throughput: None,
            encryption: self.encryption.clone(),
            table_class: replica.table_class,
            deletion_protection_enabled: replica.deletion_protection_enabled,
            resource_policy: replica.resource_policy,
            stream_specification: self.stream_specification.clone(),
            kinesis_stream_specification: replica.kinesis_stream_specification,
            time_to_live_specification: self.time_to_live_specification.clone(),
            tags: replica.tags,
        }
    }

    fn check_region(&self, cx: &StackContext<'_>) -> Result<(), Failure> {
        match &self.replicas[..] {
            [replica] if replica.region == cx.region.as_str() => Ok(()),
            _ => Err(invalid(ONE_REPLICA_ERROR)),
        }
    }
}

impl ResourceType for GlobalTable {
    const SCHEMA: Schema = Schema {
        name: "AWS::DynamoDB::GlobalTable",
        tags_property: None,
        ignored: &[
            "BillingMode",
            "WarmThroughput",
            "WriteOnDemandThroughputSettings",
            "WriteProvisionedThroughputSettings",
            "GlobalSecondaryIndexes.WarmThroughput",
            "GlobalSecondaryIndexes.WriteOnDemandThroughputSettings",
            "GlobalSecondaryIndexes.WriteProvisionedThroughputSettings",
            "Replicas.ContributorInsightsSpecification",
            "Replicas.GlobalSecondaryIndexes",
            "Replicas.PointInTimeRecoverySpecification",
            "Replicas.ReadOnDemandThroughputSettings",
            "Replicas.ReadProvisionedThroughputSettings",
            "Replicas.SSESpecification",
        ],
        ..Table::SCHEMA
    };

    fn check(&self, findings: &mut Findings) {
        if self.replicas.len() != 1 {
            findings.errors.push(ONE_REPLICA_ERROR.to_owned());
        }
    }

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        self.table().find(cx).await
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        self.check_region(cx)?;
        self.table().create(cx).await
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        self.check_region(cx)?;
        let old = old.map(Self::table);
        self.table().configure(cx, physical, old.as_ref()).await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        self.table().delete(cx, physical).await
    }
}
