//! The CloudFormation resource types of EventBridge.

use levada_host::Failure;
use levada_host::expressions::Schedule;
use levada_host::stacks::{
    Findings, JsonText, Physical, Provider, ResourceType, Schema, Shape, StackContext, TagList,
    UNRESOLVED,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::api_destinations::resource_types::{ApiDestination, Connection};
use crate::limits::TARGETS_MAX;
use crate::model::{BusKey, DEFAULT_BUS, RuleKey};
use crate::service::API;
use crate::shapes::{DeadLetterConfig, Target};

/// The resource types that stacks can deploy.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::new::<ApiDestination>(),
    Provider::new::<Connection>(),
    Provider::new::<EventBus>(),
    Provider::new::<EventBusPolicy>(),
    Provider::new::<Rule>(),
];

const RULE_NAME_LEN_MAX: usize = 64;

fn bus_key(cx: &StackContext<'_>, name_or_arn: Option<&str>) -> BusKey {
    let name = name_or_arn.unwrap_or(DEFAULT_BUS);
    BusKey::from_arn(name).unwrap_or_else(|| BusKey::new(cx.account, cx.region, name))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct EventBus {
    name: String,
    description: Option<String>,
    dead_letter_config: Option<Shape<DeadLetterConfig>>,
    policy: Option<JsonText>,
    #[serde(default)]
    tags: TagList,
}

impl EventBus {
    fn physical(&self, cx: &StackContext<'_>) -> Physical {
        Physical::new(&self.name)
            .with("Arn", bus_key(cx, Some(&self.name)).arn())
            .with("Name", self.name.as_str())
    }
}

impl ResourceType for EventBus {
    const SCHEMA: Schema = Schema {
        name_property: Some("Name"),
        tags_property: Some("Tags"),
        ignored: &["LogConfig"],
        attributes: &["Arn", "Name", "Policy"],
        ..Schema::new("AWS::Events::EventBus")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        cx.call(&API, "DescribeEventBus", json!({"Name": self.name}))
            .await?;
        Ok(Some(self.physical(cx)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let input = json!({
            "Name": self.name,
            "Description": self.description,
            "DeadLetterConfig": self.dead_letter_config,
            "Tags": self.tags.pairs(),
        });
        cx.call(&API, "CreateEventBus", input).await?;
        Ok(self.physical(cx))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        physical.set("Policy", self.policy.clone().unwrap_or_default().0);
        if self.policy.as_ref() != old.and_then(|old| old.policy.as_ref()) {
            let (action, input) = match &self.policy {
                Some(policy) => (
                    "PutPermission",
                    json!({"EventBusName": self.name, "Policy": policy}),
                ),
                None => (
                    "RemovePermission",
                    json!({"EventBusName": self.name, "RemoveAllPermissions": true}),
                ),
            };
            cx.call(&API, action, input).await?;
        }
        let Some(old) = old else { return Ok(()) };
        // An update retains what it omits, so absent properties are sent as empty values.
        let input = json!({
            "Name": self.name,
            "Description": self.description.as_deref().unwrap_or_default(),
            "DeadLetterConfig": self.dead_letter_config.clone().unwrap_or_default(),
        });
        cx.call(&API, "UpdateEventBus", input).await?;
        cx.update_tags(physical.attribute("Arn"), &old.tags, &self.tags)
            .await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        cx.call(&API, "DeleteEventBus", json!({"Name": physical.id}))
            .await
            .map(drop)
    }
}

/// Without `Statement`, serializes to the input of `PutPermission`.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct EventBusPolicy {
    event_bus_name: Option<String>,
    statement_id: String,
    statement: Option<JsonText>,
    action: Option<String>,
    principal: Option<String>,
    condition: Option<Value>,
}

impl ResourceType for EventBusPolicy {
    const SCHEMA: Schema = Schema {
        replacing: &["EventBusName", "StatementId"],
        defaults: &[("EventBusName", "default")],
        ..Schema::new("AWS::Events::EventBusPolicy")
    };

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        _: &mut Physical,
        _: Option<&Self>,
    ) -> Result<(), Failure> {
        let input = match &self.statement {
            Some(JsonText(statement)) => {
                let policy = format!(r#"{{"Statement":{statement}}}"#);
                json!({"EventBusName": self.event_bus_name, "StatementId": self.statement_id, "Policy": policy})
            }
            None => json!(self),
        };
        cx.call(&API, "PutPermission", input).await.map(drop)
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        let input = json!({"EventBusName": self.event_bus_name, "StatementId": self.statement_id});
        cx.call(&API, "RemovePermission", input).await.map(drop)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Rule {
    name: Option<String>,
    event_bus_name: Option<String>,
    description: Option<String>,
    event_pattern: Option<JsonText>,
    schedule_expression: Option<String>,
    role_arn: Option<String>,
    state: Option<String>,
    #[serde(default)]
    targets: Vec<Shape<Target>>,
    #[serde(default)]
    tags: TagList,
}

impl Rule {
    fn key(&self, cx: &StackContext<'_>) -> RuleKey {
        bus_key(cx, self.event_bus_name.as_deref())
            .rule(&cx.name(self.name.as_deref(), RULE_NAME_LEN_MAX))
    }

    fn physical(&self, cx: &StackContext<'_>) -> Physical {
        let key = self.key(cx);
        let id = if key.bus.is_default() {
            key.name.clone()
        } else {
            format!("{}|{}", key.bus.name, key.name)
        };
        Physical::new(id)
            .with("Arn", key.arn())
            .with("RuleName", key.name)
    }

    fn identifier(&self, cx: &StackContext<'_>) -> Value {
        json!({"Name": self.key(cx).name, "EventBusName": self.event_bus_name})
    }

    async fn put(&self, cx: &StackContext<'_>) -> Result<(), Failure> {
        let input = json!({
            "Name": self.key(cx).name,
            "EventBusName": self.event_bus_name,
            "Description": self.description,
            "EventPattern": self.event_pattern,
            "ScheduleExpression": self.schedule_expression,
            "RoleArn": self.role_arn,
            "State": self.state,
            "Tags": self.tags.pairs(),
        });
        cx.call(&API, "PutRule", input).await.map(drop)
    }

    fn target_ids(&self) -> Vec<&str> {
        self.targets
            .iter()
            .map(|target| target.0.id.as_str())
            .collect()
    }

    async fn put_targets(&self, cx: &StackContext<'_>) -> Result<(), Failure> {
        if self.targets.is_empty() {
            return Ok(());
        }
        let input = json!({"Rule": self.key(cx).name, "EventBusName": self.event_bus_name, "Targets": self.targets});
        cx.call(&API, "PutTargets", input).await.map(drop)
    }

    /// Removes the targets in `ids` that the rule has. Other IDs are skipped, because they may be invalid.
    async fn remove_targets(
        &self,
        cx: &StackContext<'_>,
        mut ids: Vec<&str>,
    ) -> Result<(), Failure> {
        cx.host.broker().catch_up_catalog().await?;
        let stored = self.key(cx).find(cx.host.broker()).unwrap_or_default();
        ids.retain(|id| stored.targets.contains_key(*id));
        if ids.is_empty() {
            return Ok(());
        }
        let input =
            json!({"Rule": self.key(cx).name, "EventBusName": self.event_bus_name, "Ids": ids});
        cx.call(&API, "RemoveTargets", input).await.map(drop)
    }
}

/// The services that emit events.
const AWS_SOURCES: [&str; 3] = ["aws.cloudwatch", "aws.events", "aws.s3"];

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct SourcePattern {
    source: Vec<String>,
    detail_type: Vec<String>,
}

impl ResourceType for Rule {
    const SCHEMA: Schema = Schema {
        // `Name` is not declared as the schema's name property, because a replacement on another bus can have the same
        // name.
        replacing: &["Name", "EventBusName"],
        defaults: &[("EventBusName", "default")],
        tags_property: Some("Tags"),
        attributes: &["Arn", "RuleName"],
        ..Schema::new("AWS::Events::Rule")
    };

    fn check(&self, findings: &mut Findings) {
        if let Some(text) = &self.schedule_expression
            && !text.is_empty()
            && text != UNRESOLVED
            && !Schedule::is_valid(text)
        {
            findings
                .errors
                .push(format!("ScheduleExpression {text:?} is not valid"));
        }
        let pattern = self
            .event_pattern
            .as_ref()
            .and_then(|pattern| serde_json::from_str::<SourcePattern>(&pattern.0).ok());
        let SourcePattern {
            source,
            detail_type,
        } = pattern.unwrap_or_default();
        let absent = source
            .iter()
            .filter(|source| source.starts_with("aws.") && !AWS_SOURCES.contains(&source.as_str()));
        if let Some(name) = absent
            .chain(
                detail_type
                    .iter()
                    .filter(|name| name.ends_with("via CloudTrail")),
            )
            .next()
        {
            findings
                .ignored
                .push(format!("EventPattern (Levada emits no {name:.100} events)"));
        }
    }

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        cx.call(&API, "DescribeRule", self.identifier(cx)).await?;
        Ok(Some(self.physical(cx)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        self.put(cx).await?;
        Ok(self.physical(cx))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let Some(old) = old else {
            return self.put_targets(cx).await;
        };
        self.put(cx).await?;
        let (ids, mut removed) = (self.target_ids(), old.target_ids());
        removed.retain(|id| !ids.contains(id));
        // Adds targets first if the limit allows it, so that no event arrives at a rule without targets.
        if ids.len() + removed.len() > TARGETS_MAX {
            self.remove_targets(cx, removed.clone()).await?;
        }
        self.put_targets(cx).await?;
        self.remove_targets(cx, removed).await?;
        cx.update_tags(physical.attribute("Arn"), &old.tags, &self.tags)
            .await
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        self.remove_targets(cx, self.target_ids()).await?;
        cx.call(&API, "DeleteRule", self.identifier(cx))
            .await
            .map(drop)
    }
}
