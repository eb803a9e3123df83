//! `AWS::Logs::MetricFilter`.

use levada_host::Failure;
use levada_host::stacks::{Physical, ResourceType, Schema, StackContext, TagList};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{NAME_LEN_MAX, call, find_group};

#[derive(Deserialize, Serialize)]
#[serde(rename_all(deserialize = "PascalCase", serialize = "camelCase"))]
struct Transformation {
    metric_namespace: String,
    metric_name: String,
    metric_value: String,
    default_value: Option<f64>,
    dimensions: Option<TagList>,
    unit: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct MetricFilter {
    log_group_name: String,
    filter_name: Option<String>,
    filter_pattern: String,
    metric_transformations: Vec<Transformation>,
}

impl MetricFilter {
    async fn put(&self, cx: &StackContext<'_>, name: &str) -> Result<(), Failure> {
        let input = json!({
            "logGroupName": self.log_group_name,
            "filterName": name,
            "filterPattern": self.filter_pattern,
            "metricTransformations": self.metric_transformations,
        });
        call(cx, "PutMetricFilter", input).await
    }
}

impl ResourceType for MetricFilter {
    const SCHEMA: Schema = Schema {
        replacing: &["FilterName", "LogGroupName"],
        ignored: &["ApplyOnTransformedLogs"],
        ..Schema::new("AWS::Logs::MetricFilter")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = cx.name(self.filter_name.as_deref(), NAME_LEN_MAX);
        let group = find_group(cx, &self.log_group_name)?;
        Ok(group
            .filter(|group| group.settings.metric_filters.contains_key(&name))
            .map(|_| Physical::new(name)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let name = cx.name(self.filter_name.as_deref(), NAME_LEN_MAX);
        self.put(cx, &name).await?;
        Ok(Physical::new(name))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        match old {
            Some(_) => self.put(cx, &physical.id).await,
            None => Ok(()),
        }
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        let input = json!({"logGroupName": self.log_group_name, "filterName": physical.id});
        call(cx, "DeleteMetricFilter", input).await
    }
}
