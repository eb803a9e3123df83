//! The CloudFormation resource types of CloudWatch Logs.

mod metric_filter;

use levada_host::Failure;
use levada_host::stacks::{
    JsonText, Physical, Provider, ResourceType, Retention, Schema, StackContext, TagList, invalid,
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::model::{Group, Policy};
use crate::service::API;
use crate::store::streams;

/// The resource types of CloudWatch Logs.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::new::<LogGroup>(),
    Provider::new::<LogStream>(),
    Provider::new::<SubscriptionFilter>(),
    Provider::new::<metric_filter::MetricFilter>(),
    Provider::new::<ResourcePolicy>(),
];

const NAME_LEN_MAX: usize = 512;

async fn call(cx: &StackContext<'_>, action: &str, input: Value) -> Result<(), Failure> {
    cx.call(&API, action, input).await.map(drop)
}

fn find_group(cx: &StackContext<'_>, name: &str) -> Result<Option<Group>, Failure> {
    Ok(Group::find(cx.host.broker(), cx.account, cx.region, name)?)
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct LogGroup {
    log_group_name: Option<String>,
    log_group_class: Option<String>,
    kms_key_id: Option<String>,
    retention_in_days: Option<i64>,
    #[serde(default)]
    deletion_protection_enabled: bool,
    #[serde(default)]
    tags: TagList,
}

impl LogGroup {
    fn physical(&self, cx: &StackContext<'_>) -> Physical {
        let name = cx.name(self.log_group_name.as_deref(), NAME_LEN_MAX);
        Physical::new(&name).with("Arn", cx.arn("logs", &format!("log-group:{name}:*")))
    }
}

impl ResourceType for LogGroup {
    const SCHEMA: Schema = Schema {
        name_property: Some("LogGroupName"),
        tags_property: Some("Tags"),
        ignored: &["FieldIndexPolicies"],
        attributes: &["Arn"],
        ..Schema::new("AWS::Logs::LogGroup")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let physical = self.physical(cx);
        Ok(find_group(cx, &physical.id)?.map(|_| physical))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let physical = self.physical(cx);
        let input = json!({
            "logGroupName": physical.id,
            "logGroupClass": self.log_group_class,
            "kmsKeyId": self.kms_key_id,
            "tags": self.tags.map(),
        });
        call(cx, "CreateLogGroup", input).await.map(|()| physical)
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let name = &physical.id;
        if let Some(old) = old {
            if let (Some(class), Some(group)) = (&self.log_group_class, find_group(cx, name)?)
                && class != group.settings.class.name()
            {
                return Err(invalid(
                    "The LogGroupClass of a log group cannot be changed.",
                ));
            }
            if self.kms_key_id != old.kms_key_id {
                let action = if self.kms_key_id.is_some() {
                    "AssociateKmsKey"
                } else {
                    "DisassociateKmsKey"
                };
                call(
                    cx,
                    action,
                    json!({"logGroupName": name, "kmsKeyId": self.kms_key_id}),
                )
                .await?;
            }
            cx.update_tags(
                physical.attribute("Arn").trim_end_matches(":*"),
                &old.tags,
                &self.tags,
            )
            .await?;
        }
        let days = self.retention_in_days;
        if days != old.and_then(|old| old.retention_in_days) {
            let action = if days.is_some() {
                "PutRetentionPolicy"
            } else {
                "DeleteRetentionPolicy"
            };
            call(
                cx,
                action,
                json!({"logGroupName": name, "retentionInDays": days}),
            )
            .await?;
        }
        let is_protected = self.deletion_protection_enabled;
        if is_protected != old.is_some_and(|old| old.deletion_protection_enabled) {
            let input =
                json!({"logGroupIdentifier": name, "deletionProtectionEnabled": is_protected});
            call(cx, "PutLogGroupDeletionProtection", input).await?;
        }
        Ok(())
    }

    async fn retention(
        &self,
        cx: &StackContext<'_>,
        physical: &Physical,
    ) -> Result<Option<Retention>, Failure> {
        Ok(find_group(cx, &physical.id)?.map(|group| {
            (
                "RetentionInDays".into(),
                group.settings.retention_days.into(),
            )
        }))
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        call(cx, "DeleteLogGroup", json!({"logGroupName": physical.id})).await
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct LogStream {
    log_group_name: String,
    log_stream_name: Option<String>,
}

impl ResourceType for LogStream {
    const SCHEMA: Schema = Schema {
        replacing: &["*"],
        ..Schema::new("AWS::Logs::LogStream")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = cx.name(self.log_stream_name.as_deref(), NAME_LEN_MAX);
        let Some(group) = find_group(cx, &self.log_group_name)? else {
            return Ok(None);
        };
        let exists = streams::has_row(cx.host.broker(), &group, &name).await?;
        Ok(exists.then(|| Physical::new(name)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let name = cx.name(self.log_stream_name.as_deref(), NAME_LEN_MAX);
        call(
            cx,
            "CreateLogStream",
            json!({"logGroupName": self.log_group_name, "logStreamName": name}),
        )
        .await?;
        Ok(Physical::new(name))
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        call(
            cx,
            "DeleteLogStream",
            json!({"logGroupName": self.log_group_name, "logStreamName": physical.id}),
        )
        .await
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SubscriptionFilter {
    log_group_name: String,
    filter_name: Option<String>,
    filter_pattern: String,
    destination_arn: String,
    role_arn: Option<String>,
    distribution: Option<String>,
}

impl ResourceType for SubscriptionFilter {
    const SCHEMA: Schema = Schema {
        replacing: &["FilterName", "LogGroupName"],
        ignored: &["ApplyOnTransformedLogs"],
        ..Schema::new("AWS::Logs::SubscriptionFilter")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = cx.name(self.filter_name.as_deref(), NAME_LEN_MAX);
        let group = find_group(cx, &self.log_group_name)?;
        let exists = group.is_some_and(|group| {
            group
                .settings
                .filters
                .iter()
                .any(|filter| filter.name == name)
        });
        Ok(exists.then(|| Physical::new(name)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let name = cx.name(self.filter_name.as_deref(), NAME_LEN_MAX);
        let input = json!({
            "logGroupName": self.log_group_name,
            "filterName": name,
            "filterPattern": self.filter_pattern,
            "destinationArn": self.destination_arn,
            "roleArn": self.role_arn,
            "distribution": self.distribution,
        });
        call(cx, "PutSubscriptionFilter", input).await?;
        Ok(Physical::new(name))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        _: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        if old.is_some() {
            self.create(cx).await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        call(
            cx,
            "DeleteSubscriptionFilter",
            json!({"logGroupName": self.log_group_name, "filterName": physical.id}),
        )
        .await
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ResourcePolicy {
    policy_name: String,
    policy_document: JsonText,
}

impl ResourceType for ResourcePolicy {
    const SCHEMA: Schema = Schema {
        name_property: Some("PolicyName"),
        ..Schema::new("AWS::Logs::ResourcePolicy")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let key = Policy::key(cx.account, cx.region, &self.policy_name);
        Ok(cx
            .host
            .broker()
            .catalog()
            .document(&key)
            .map(|policy: Policy| Physical::new(policy.name)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        call(
            cx,
            "PutResourcePolicy",
            json!({"policyName": self.policy_name, "policyDocument": self.policy_document}),
        )
        .await?;
        Ok(Physical::new(&self.policy_name))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        _: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        if old.is_some() {
            self.create(cx).await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        call(
            cx,
            "DeleteResourcePolicy",
            json!({"policyName": physical.id}),
        )
        .await
    }
}
