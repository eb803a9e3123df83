//! The CloudFormation resource types of EventBridge Scheduler.

use levada_host::Failure;
use levada_host::stacks::{
    Physical, Provider, ResourceType, Schema, Shape, StackContext, TagList, encode, invalid,
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::model::{DEFAULT_GROUP, SERVICE};
use crate::shapes::{FlexibleTimeWindow, Target};

/// The resource types that stacks can deploy.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::new::<Schedule>(),
    Provider::new::<ScheduleGroup>(),
];

const NAME_LEN_MAX: usize = 64;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Schedule {
    name: Option<String>,
    group_name: Option<String>,
    description: Option<String>,
    schedule_expression: String,
    schedule_expression_timezone: Option<String>,
    start_date: Option<String>,
    end_date: Option<String>,
    state: Option<String>,
    flexible_time_window: Shape<FlexibleTimeWindow>,
    target: Shape<Target>,
}

impl Schedule {
    fn input(&self) -> Result<Value, Failure> {
        let seconds = |text: &String| {
            levada_types::calendar::rfc3339_ms(text)
                .map(|ms| ms.div_euclid(1_000))
                .ok_or_else(|| {
                    invalid(format!(
                        "{text} is not a time such as 2027-01-31T09:00:00Z."
                    ))
                })
        };
        Ok(json!({
            "GroupName": self.group_name,
            "Description": self.description,
            "ScheduleExpression": self.schedule_expression,
            "ScheduleExpressionTimezone": self.schedule_expression_timezone,
            "StartDate": self.start_date.as_ref().map(seconds).transpose()?,
            "EndDate": self.end_date.as_ref().map(seconds).transpose()?,
            "State": self.state,
            "FlexibleTimeWindow": self.flexible_time_window,
            "Target": self.target,
        }))
    }

    async fn call(
        &self,
        cx: &StackContext<'_>,
        method: &str,
        input: Value,
    ) -> Result<Physical, Failure> {
        let (name, group) = (
            cx.name(self.name.as_deref(), NAME_LEN_MAX),
            self.group_name.as_deref().unwrap_or(DEFAULT_GROUP),
        );
        cx.rest(
            method,
            &format!("/schedules/{}?groupName={}", encode(&name), encode(group)),
            input,
        )
        .await?;
        Ok(Physical::new(&name).with("Arn", cx.arn(SERVICE, &format!("schedule/{group}/{name}"))))
    }
}

impl ResourceType for Schedule {
    const SCHEMA: Schema = Schema {
        // `Name` is not declared as the schema's name property, because a replacement in another group can have the
        // same name.
        replacing: &["Name", "GroupName"],
        defaults: &[("GroupName", DEFAULT_GROUP)],
        attributes: &["Arn"],
        ..Schema::new("AWS::Scheduler::Schedule")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        self.call(cx, "GET", Value::Null).await.map(Some)
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        self.call(cx, "POST", self.input()?).await
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        _: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        if old.is_some() {
            self.call(cx, "PUT", self.input()?).await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        self.call(cx, "DELETE", Value::Null).await.map(drop)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ScheduleGroup {
    name: Option<String>,
    #[serde(default)]
    tags: TagList,
}

impl ScheduleGroup {
    async fn call(
        &self,
        cx: &StackContext<'_>,
        method: &str,
        input: Value,
    ) -> Result<Physical, Failure> {
        let name = cx.name(self.name.as_deref(), NAME_LEN_MAX);
        cx.rest(
            method,
            &format!("/schedule-groups/{}", encode(&name)),
            input,
        )
        .await?;
        Ok(Physical::new(&name)
            .with("Arn", cx.arn(SERVICE, &format!("schedule-group/{name}")))
            .with("State", "ACTIVE"))
    }
}

impl ResourceType for ScheduleGroup {
    const SCHEMA: Schema = Schema {
        name_property: Some("Name"),
        tags_property: Some("Tags"),
        attributes: &["Arn", "State"],
        ..Schema::new("AWS::Scheduler::ScheduleGroup")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        self.call(cx, "GET", Value::Null).await.map(Some)
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        self.call(cx, "POST", json!({"Tags": self.tags.pairs()}))
            .await
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        cx.update_tags(
            physical.attribute("Arn"),
            &old.unwrap_or(self).tags,
            &self.tags,
        )
        .await
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        self.call(cx, "DELETE", Value::Null).await.map(drop)
    }
}
