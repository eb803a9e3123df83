//! `AWS::Lambda::EventSourceMapping`.

use levada_host::Failure;
use levada_host::stacks::{
    JsonText, Physical, ResourceType, Schema, Shape, StackContext, TagList, encode,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::requests::{changes, function_path, with};
use crate::shapes::{DestinationConfig, ListEventSourceMappingsResponse, ScalingConfig};

const PATH: &str = "/2015-03-31/event-source-mappings";

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct EventSourceMapping {
    function_name: String,
    event_source_arn: String,
    enabled: Option<bool>,
    starting_position: Option<String>,
    starting_position_timestamp: Option<f64>,
    batch_size: Option<i64>,
    maximum_batching_window_in_seconds: Option<i64>,
    bisect_batch_on_function_error: Option<bool>,
    maximum_record_age_in_seconds: Option<i64>,
    maximum_retry_attempts: Option<i64>,
    parallelization_factor: Option<i64>,
    tumbling_window_in_seconds: Option<i64>,
    function_response_types: Option<Vec<String>>,
    filter_criteria: Option<FilterCriteria>,
    destination_config: Option<Shape<DestinationConfig>>,
    scaling_config: Option<Shape<ScalingConfig>>,
    #[serde(default, skip_serializing)]
    tags: TagList,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct FilterCriteria {
    #[serde(default)]
    filters: Vec<Filter>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Filter {
    pattern: JsonText,
}

fn physical(cx: &StackContext<'_>, id: &str) -> Physical {
    let arn = cx.arn("lambda", &format!("event-source-mapping:{id}"));
    Physical::new(id)
        .with("Id", id)
        .with("EventSourceMappingArn", arn)
}

fn without_latest(arn: &str) -> &str {
    arn.trim_end_matches(":$LATEST")
}

impl ResourceType for EventSourceMapping {
    const SCHEMA: Schema = Schema {
        tags_property: Some("Tags"),
        replacing: &[
            "EventSourceArn",
            "StartingPosition",
            "StartingPositionTimestamp",
        ],
        ignored: &[
            "KmsKeyArn",
            "LoggingConfig",
            "MetricsConfig",
            "ProvisionedPollerConfig",
        ],
        attributes: &["EventSourceMappingArn", "Id"],
        ..Schema::new("AWS::Lambda::EventSourceMapping")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let function = cx
            .rest(
                "GET",
                &function_path(&self.function_name, "/configuration"),
                Value::Null,
            )
            .await?;
        let arn = function.text("/FunctionArn")?;
        let path = format!(
            "{PATH}?FunctionName={}&EventSourceArn={}",
            encode(&arn),
            encode(&self.event_source_arn)
        );
        let listed: ListEventSourceMappingsResponse =
            cx.rest("GET", &path, Value::Null).await?.parse()?;
        // The list of an unqualified function also contains the mappings of its aliases.
        let mut mappings = listed.event_source_mappings.into_iter().flatten();
        let found = mappings.find(|mapping| {
            mapping.function_arn.as_deref().map(without_latest) == Some(without_latest(&arn))
        });
        Ok(found
            .and_then(|mapping| mapping.uuid)
            .map(|id| physical(cx, &id)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let output = cx
            .rest(
                "POST",
                PATH,
                with(json!(self), json!({"Tags": self.tags.map()})),
            )
            .await?;
        Ok(physical(cx, &output.text("/UUID")?))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let Some(old) = old else { return Ok(()) };
        let mut defaults = json!({
            "FunctionName": null,
            "Enabled": true,
            "BatchSize": 10,
            "MaximumBatchingWindowInSeconds": 0,
            "FunctionResponseTypes": [],
            "FilterCriteria": {},
            "DestinationConfig": {},
            "ScalingConfig": {},
            "BisectBatchOnFunctionError": false,
            "TumblingWindowInSeconds": 0,
            "MaximumRecordAgeInSeconds": null,
            "MaximumRetryAttempts": null,
            "ParallelizationFactor": null,
        });
        // Add the stream defaults only for a stream source. A queue's mapping rejects them, which would fail a
        // rollback.
        if self.starting_position.is_some() {
            let stream_defaults = json!({
                "BatchSize": 100,
                "MaximumRecordAgeInSeconds": -1,
                "MaximumRetryAttempts": -1,
                "ParallelizationFactor": 1,
            });
            defaults = with(defaults, stream_defaults);
        }
        cx.rest(
            "PUT",
            &format!("{PATH}/{}", physical.id),
            changes(&json!(old), &json!(self), defaults),
        )
        .await?;
        cx.update_tags(
            physical.attribute("EventSourceMappingArn"),
            &old.tags,
            &self.tags,
        )
        .await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        cx.rest("DELETE", &format!("{PATH}/{}", physical.id), Value::Null)
            .await
            .map(drop)
    }
}
