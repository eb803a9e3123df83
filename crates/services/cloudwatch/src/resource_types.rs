//! The CloudFormation resource types of CloudWatch. Each Put action replaces the whole resource, so it also serves updates.

use levada_host::Failure;
use levada_host::stacks::{
    JsonText, Physical, Provider, ResourceType, Schema, Shape, StackContext, TagList,
};
use levada_host::tags::TagActions;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::service::API;
use crate::shapes::{Dimension, MetricDataQuery};

/// The resource types of CloudWatch.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::new::<Alarm>(),
    Provider::new::<CompositeAlarm>(),
    Provider::new::<Dashboard>(),
];

const NAME_LEN_MAX: usize = 255;

const ALARM_SCHEMA: Schema = Schema {
    name_property: Some("AlarmName"),
    tags_property: Some("Tags"),
    attributes: &["Arn"],
    ..Schema::new("AWS::CloudWatch::Alarm")
};

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Alarm {
    alarm_name: Option<String>,
    alarm_description: Option<String>,
    actions_enabled: Option<bool>,
    alarm_actions: Option<Vec<String>>,
    #[serde(rename = "OKActions")]
    ok_actions: Option<Vec<String>>,
    insufficient_data_actions: Option<Vec<String>>,
    namespace: Option<String>,
    metric_name: Option<String>,
    dimensions: Option<Vec<Shape<Dimension>>>,
    metrics: Option<Vec<Shape<MetricDataQuery>>>,
    statistic: Option<String>,
    extended_statistic: Option<String>,
    unit: Option<String>,
    period: Option<i64>,
    evaluation_periods: i64,
    datapoints_to_alarm: Option<i64>,
    comparison_operator: String,
    threshold: f64,
    treat_missing_data: Option<String>,
    #[serde(default)]
    tags: TagList,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct CompositeAlarm {
    alarm_name: Option<String>,
    alarm_description: Option<String>,
    actions_enabled: Option<bool>,
    alarm_actions: Option<Vec<String>>,
    #[serde(rename = "OKActions")]
    ok_actions: Option<Vec<String>>,
    insufficient_data_actions: Option<Vec<String>>,
    alarm_rule: String,
    actions_suppressor: Option<String>,
    actions_suppressor_wait_period: Option<i64>,
    actions_suppressor_extension_period: Option<i64>,
    #[serde(default)]
    tags: TagList,
}

fn alarm_physical(cx: &StackContext<'_>, name: Option<&str>) -> Physical {
    let name = cx.name(name, NAME_LEN_MAX);
    Physical::new(&name).with("Arn", cx.arn("cloudwatch", &format!("alarm:{name}")))
}

async fn find_alarm(
    cx: &StackContext<'_>,
    name: Option<&str>,
) -> Result<Option<Physical>, Failure> {
    let physical = alarm_physical(cx, name);
    let input =
        json!({"AlarmNames": [physical.id], "AlarmTypes": ["MetricAlarm", "CompositeAlarm"]});
    let output = cx.call(&API, "DescribeAlarms", input).await?;
    let exists = ["/MetricAlarms/0", "/CompositeAlarms/0"]
        .iter()
        .any(|path| output.0.pointer(path).is_some());
    Ok(exists.then_some(physical))
}

async fn put_alarm(
    cx: &StackContext<'_>,
    action: &str,
    mut input: Value,
    name: Option<&str>,
    tags: &TagList,
) -> Result<Physical, Failure> {
    let physical = alarm_physical(cx, name);
    if let Some(members) = input.as_object_mut() {
        members.insert("AlarmName".to_owned(), json!(physical.id));
        members.insert("Tags".to_owned(), json!(tags.pairs()));
    }
    cx.call(&API, action, input).await.map(|_| physical)
}

/// Updates a resource's tags. [`StackContext::update_tags`] cannot be used, because CloudWatch's signing name differs
/// from its service name in ARNs.
async fn update_tags(
    cx: &StackContext<'_>,
    physical: &Physical,
    old: &TagList,
    new: &TagList,
) -> Result<(), Failure> {
    for change in new.changes(old) {
        if let Some(request) = TagActions::DEFAULT.request(&API, physical.attribute("Arn"), &change)
        {
            cx.session.send(request).await?;
        }
    }
    Ok(())
}

impl ResourceType for Alarm {
    const SCHEMA: Schema = Schema {
        ignored: &["EvaluateLowSampleCountPercentile"],
        ..ALARM_SCHEMA
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        find_alarm(cx, self.alarm_name.as_deref()).await
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let name = self.alarm_name.as_deref();
        put_alarm(cx, "PutMetricAlarm", json!(self), name, &self.tags).await
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let Some(old) = old else { return Ok(()) };
        self.create(cx).await?;
        update_tags(cx, physical, &old.tags, &self.tags).await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        let input = json!({"AlarmNames": [physical.id]});
        cx.call(&API, "DeleteAlarms", input).await.map(drop)
    }
}

impl ResourceType for CompositeAlarm {
    const SCHEMA: Schema = Schema {
        name: "AWS::CloudWatch::CompositeAlarm",
        ..ALARM_SCHEMA
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        find_alarm(cx, self.alarm_name.as_deref()).await
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let name = self.alarm_name.as_deref();
        put_alarm(cx, "PutCompositeAlarm", json!(self), name, &self.tags).await
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let Some(old) = old else { return Ok(()) };
        self.create(cx).await?;
        update_tags(cx, physical, &old.tags, &self.tags).await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        let input = json!({"AlarmNames": [physical.id]});
        cx.call(&API, "DeleteAlarms", input).await.map(drop)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Dashboard {
    dashboard_name: Option<String>,
    dashboard_body: JsonText,
}

impl ResourceType for Dashboard {
    const SCHEMA: Schema = Schema {
        name_property: Some("DashboardName"),
        ignored: &["Tags"],
        ..Schema::new("AWS::CloudWatch::Dashboard")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = cx.name(self.dashboard_name.as_deref(), NAME_LEN_MAX);
        cx.call(&API, "GetDashboard", json!({"DashboardName": name}))
            .await?;
        Ok(Some(Physical::new(name)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let name = cx.name(self.dashboard_name.as_deref(), NAME_LEN_MAX);
        let input = json!({"DashboardName": name, "DashboardBody": self.dashboard_body});
        cx.call(&API, "PutDashboard", input).await?;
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
        let input = json!({"DashboardNames": [physical.id]});
        cx.call(&API, "DeleteDashboards", input).await.map(drop)
    }
}
