//! `AWS::DynamoDB::Table`.

use levada_host::Failure;
use levada_host::stacks::{
    JsonText, Optional as _, Physical, ResourceType, Schema, StackContext, TagList, invalid,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::feeds::{self, KinesisSpecification, StreamSpecification};
use crate::service::API;

const NAME_LEN_MAX: usize = 255;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Table {
    pub(super) table_name: Option<String>,
    pub(super) attribute_definitions: Vec<Attribute>,
    pub(super) key_schema: Vec<KeyElement>,
    #[serde(default)]
    pub(super) global_secondary_indexes: Vec<Index>,
    pub(super) billing_mode: Option<String>,
    pub(super) provisioned_throughput: Option<Throughput>,
    pub(super) table_class: Option<String>,
    #[serde(default)]
    pub(super) deletion_protection_enabled: bool,
    #[serde(rename = "SSESpecification")]
    pub(super) encryption: Option<Encryption>,
    pub(super) resource_policy: Option<ResourcePolicy>,
    pub(super) stream_specification: Option<StreamSpecification>,
    pub(super) kinesis_stream_specification: Option<KinesisSpecification>,
    pub(super) time_to_live_specification: Option<TimeToLive>,
    #[serde(default)]
    pub(super) tags: TagList,
}

#[derive(Clone, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Attribute {
    attribute_name: String,
    attribute_type: String,
}

#[derive(Clone, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct KeyElement {
    attribute_name: String,
    key_type: String,
}

#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Index {
    index_name: String,
    key_schema: Vec<KeyElement>,
    projection: Projection,
    provisioned_throughput: Option<Throughput>,
}

#[derive(Clone, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Projection {
    projection_type: Option<String>,
    non_key_attributes: Option<Vec<String>>,
}

#[derive(Clone, Copy, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Throughput {
    read_capacity_units: i64,
    write_capacity_units: i64,
}

#[derive(Clone, Default, PartialEq, Deserialize, Serialize)]
pub(super) struct Encryption {
    #[serde(rename(deserialize = "SSEEnabled", serialize = "Enabled"))]
    enabled: bool,
    #[serde(rename = "SSEType")]
    kind: Option<String>,
    #[serde(rename = "KMSMasterKeyId")]
    key: Option<String>,
}

#[derive(Clone, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct ResourcePolicy {
    policy_document: JsonText,
}

#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct TimeToLive {
    attribute_name: Option<String>,
    enabled: bool,
}

/// The response of `DescribeTable`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DescribeTableOutput {
    table: Description,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Description {
    attribute_definitions: Vec<Attribute>,
    #[serde(default)]
    global_secondary_indexes: Vec<Index>,
}

async fn call(cx: &StackContext<'_>, action: &str, input: Value) -> Result<(), Failure> {
    cx.call(&API, action, input).await.map(drop)
}

impl Table {
    fn physical(&self, cx: &StackContext<'_>) -> Physical {
        let name = cx.name(self.table_name.as_deref(), NAME_LEN_MAX);
        Physical::new(&name).with("Arn", cx.arn("dynamodb", &format!("table/{name}")))
    }

    /// Templates for on-demand tables may specify zero capacity, which the API rejects.
    fn throughput(&self) -> Option<Throughput> {
        self.provisioned_throughput
            .filter(|throughput| *throughput != Throughput::default())
    }

    fn index(&self, name: &str) -> Option<&Index> {
        self.global_secondary_indexes
            .iter()
            .find(|index| index.index_name == name)
    }

    /// The `GlobalSecondaryIndexUpdates` that remain to be made. An index with a new key or projection is rebuilt.
    fn index_updates(&self, old: &Self, existing: &[Index]) -> Vec<Value> {
        let (mut updates, mut retained) = (Vec::new(), Vec::new());
        for index in existing {
            let name = &index.index_name;
            match self.index(name) {
                Some(new)
                    if new.key_schema == index.key_schema && new.projection == index.projection =>
                {
                    retained.push(name);
                    if let Some(throughput) = new.provisioned_throughput
                        && Some(throughput) != index.provisioned_throughput
                    {
                        updates.push(json!({"Update": {"IndexName": name, "ProvisionedThroughput": throughput}}));
                    }
                }
                // The index was never in the template, so leave it: an application such as KCL added it.
                None if old.index(name).is_none() => {}
                _ => updates.push(json!({"Delete": {"IndexName": name}})),
            }
        }
        let missing = self
            .global_secondary_indexes
            .iter()
            .filter(|index| !retained.contains(&&index.index_name));
        updates.extend(missing.map(|index| json!({"Create": index})));
        updates
    }

    /// Compares with the table's actual setting, because `UpdateTimeToLive` is not idempotent.
    async fn configure_ttl(&self, cx: &StackContext<'_>, name: &str) -> Result<(), Failure> {
        let enabled = self.time_to_live_specification.as_ref();
        let enabled = enabled.filter(|ttl| ttl.enabled);
        let desired = enabled.map(|ttl| ttl.attribute_name.clone().unwrap_or_default());
        let current = cx
            .call(&API, "DescribeTimeToLive", json!({"TableName": name}))
            .await?
            .text("/TimeToLiveDescription/AttributeName")
            .ok();
        if current == desired {
            return Ok(());
        }
        for (attribute, is_enabled) in [(current, false), (desired, true)] {
            if let Some(attribute) = attribute {
                let ttl = json!({"AttributeName": attribute, "Enabled": is_enabled});
                let input = json!({"TableName": name, "TimeToLiveSpecification": ttl});
                call(cx, "UpdateTimeToLive", input).await?;
            }
        }
        Ok(())
    }

    async fn update(&self, cx: &StackContext<'_>, name: &str, old: &Self) -> Result<(), Failure> {
        let DescribeTableOutput { table } = cx
            .call(&API, "DescribeTable", json!({"TableName": name}))
            .await?
            .parse()?;
        for new in &self.attribute_definitions {
            let name = &new.attribute_name;
            if table
                .attribute_definitions
                .iter()
                .any(|current| current.attribute_name == *name && current != new)
            {
                return Err(invalid(format!(
                    "The type of the key attribute {name} cannot be changed. Rename the attribute, or change TableName to replace the table."
                )));
            }
        }
        let encryption = (self.encryption != old.encryption)
            .then(|| self.encryption.clone().unwrap_or_default());
        let input = json!({
            "TableName": name,
            "BillingMode": self.billing_mode.as_deref().unwrap_or("PROVISIONED"),
            "ProvisionedThroughput": self.throughput(),
            "TableClass": self.table_class.as_deref().unwrap_or("STANDARD"),
            "DeletionProtectionEnabled": self.deletion_protection_enabled,
            "SSESpecification": encryption,
        });
        call(cx, "UpdateTable", input).await?;
        for update in self.index_updates(old, &table.global_secondary_indexes) {
            let input = json!({
                "TableName": name,
                "AttributeDefinitions": self.attribute_definitions,
                "GlobalSecondaryIndexUpdates": [update],
            });
            call(cx, "UpdateTable", input).await?;
        }
        Ok(())
    }
}

/// A table with a generated name is replaced if an attribute of its primary key changes its type.
fn changed_key_type(old: &Value, new: &Value) -> Option<&'static str> {
    const ATTRIBUTES: &str = "AttributeDefinitions";
    let keys = |table: &Value| {
        let attributes = Vec::<Attribute>::deserialize(table.get(ATTRIBUTES)?).ok()?;
        let keys = Vec::<KeyElement>::deserialize(table.get("KeySchema")?).ok()?;
        let type_of = |key: &KeyElement| {
            Some(
                attributes
                    .iter()
                    .find(|attribute| attribute.attribute_name == key.attribute_name)?
                    .attribute_type
                    .clone(),
            )
        };
        keys.iter().map(type_of).collect::<Option<Vec<_>>>()
    };
    (new.get("TableName").is_none() && keys(old)? != keys(new)?).then_some(ATTRIBUTES)
}

impl ResourceType for Table {
    const SCHEMA: Schema = Schema {
        name_property: Some("TableName"),
        tags_property: Some("Tags"),
        replacing: &["KeySchema"],
        replacing_change: changed_key_type,
        ignored: &[
            "ContributorInsightsSpecification",
            "OnDemandThroughput",
            "PointInTimeRecoverySpecification",
            "WarmThroughput",
            "GlobalSecondaryIndexes.ContributorInsightsSpecification",
            "GlobalSecondaryIndexes.OnDemandThroughput",
            "GlobalSecondaryIndexes.WarmThroughput",
        ],
        attributes: &["Arn", "StreamArn"],
        ..Schema::new("AWS::DynamoDB::Table")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let physical = self.physical(cx);
        call(cx, "DescribeTable", json!({"TableName": physical.id})).await?;
        Ok(Some(physical))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let (physical, indexes) = (self.physical(cx), &self.global_secondary_indexes);
        let input = json!({
            "TableName": physical.id,
            "AttributeDefinitions": self.attribute_definitions,
            "KeySchema": self.key_schema,
            "GlobalSecondaryIndexes": (!indexes.is_empty()).then_some(indexes),
            "BillingMode": self.billing_mode,
            "ProvisionedThroughput": self.throughput(),
            "TableClass": self.table_class,
            "DeletionProtectionEnabled": self.deletion_protection_enabled,
            "SSESpecification": self.encryption,
            "ResourcePolicy": self.resource_policy.as_ref().map(|policy| &policy.policy_document),
            "StreamSpecification": self.stream_specification.as_ref().map(StreamSpecification::input),
            "Tags": self.tags.pairs(),
        });
        call(cx, "CreateTable", input).await.map(|()| physical)
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        // A stream, destination or TTL that neither the old nor the new template mentions was added outside the stack,
        // and is left unchanged.
        let versions = || old.into_iter().chain([self]);
        if versions().any(|table| table.stream_specification.is_some()) {
            feeds::configure_stream(cx, physical, self.stream_specification.as_ref()).await?;
        }
        if versions().any(|table| table.kinesis_stream_specification.is_some()) {
            feeds::configure_destination(
                cx,
                &physical.id,
                self.kinesis_stream_specification.as_ref(),
            )
            .await?;
        }
        if versions().any(|table| table.time_to_live_specification.is_some()) {
            self.configure_ttl(cx, &physical.id).await?;
        }
        let Some(old) = old else { return Ok(()) };
        self.update(cx, &physical.id, old).await?;
        let arn = physical.attribute("Arn");
        match &self.resource_policy {
            policy if *policy == old.resource_policy => {}
            Some(policy) => {
                call(
                    cx,
                    "PutResourcePolicy",
                    json!({"ResourceArn": arn, "Policy": policy.policy_document}),
                )
                .await?
            }
            None => {
                call(cx, "DeleteResourcePolicy", json!({"ResourceArn": arn}))
                    .await
                    .optional()?;
            }
        }
        cx.update_tags(arn, &old.tags, &self.tags).await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        call(cx, "DeleteTable", json!({"TableName": physical.id})).await
    }
}
