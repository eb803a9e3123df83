//! `AWS::Pipes::Pipe`.

use levada_host::Failure;
use levada_host::stacks::{
    Physical, Provider, ResourceType, Schema, Shape, StackContext, TagList, encode,
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::model::SERVICE;
use crate::shapes::{PipeEnrichmentParameters, PipeSourceParameters, PipeTargetParameters};

/// The resource types that stacks can deploy.
pub static RESOURCE_TYPES: &[Provider] = &[Provider::new::<Pipe>()];

const NAME_LEN_MAX: usize = 64;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Pipe {
    name: Option<String>,
    description: Option<String>,
    desired_state: Option<String>,
    role_arn: String,
    source: String,
    source_parameters: Option<Shape<PipeSourceParameters>>,
    enrichment: Option<String>,
    enrichment_parameters: Option<Shape<PipeEnrichmentParameters>>,
    target: String,
    target_parameters: Option<Shape<PipeTargetParameters>>,
    #[serde(default)]
    tags: TagList,
}

impl Pipe {
    /// Builds the `UpdatePipe` input. Absent properties are sent as empty values, because omitted ones are retained.
    fn update_input(&self) -> Value {
        let mut source = self.source_parameters.clone().unwrap_or_default().0;
        source.filter_criteria.get_or_insert_default();
        if self.source.contains(":sqs:") {
            source.sqs_queue_parameters.get_or_insert_default();
        }
        let mut enrichment = self.enrichment_parameters.clone().unwrap_or_default().0;
        enrichment.input_template.get_or_insert_default();
        enrichment.http_parameters.get_or_insert_default();
        let mut target = self.target_parameters.clone().unwrap_or_default().0;
        target.input_template.get_or_insert_default();
        target.lambda_function_parameters.get_or_insert_default();
        target.kinesis_stream_parameters.get_or_insert_default();
        target.sqs_queue_parameters.get_or_insert_default();
        target.http_parameters.get_or_insert_default();
        target
            .event_bridge_event_bus_parameters
            .get_or_insert_default();
        target.cloud_watch_logs_parameters.get_or_insert_default();
        json!({
            "Description": self.description.as_deref().unwrap_or_default(),
            "DesiredState": self.desired_state.as_deref().unwrap_or("RUNNING"),
            "RoleArn": self.role_arn,
            "SourceParameters": source,
            "Enrichment": self.enrichment.as_deref().unwrap_or_default(),
            "EnrichmentParameters": enrichment,
            "Target": self.target,
            "TargetParameters": target,
        })
    }

    fn create_input(&self) -> Value {
        json!({
            "Description": self.description,
            "DesiredState": self.desired_state,
            "RoleArn": self.role_arn,
            "Source": self.source,
            "SourceParameters": self.source_parameters,
            "Enrichment": self.enrichment,
            "EnrichmentParameters": self.enrichment_parameters,
            "Target": self.target,
            "TargetParameters": self.target_parameters,
            "Tags": self.tags.map(),
        })
    }

    async fn call(
        &self,
        cx: &StackContext<'_>,
        method: &str,
        input: Value,
    ) -> Result<Physical, Failure> {
        let name = cx.name(self.name.as_deref(), NAME_LEN_MAX);
        let state = cx
            .rest(method, &format!("/v1/pipes/{}", encode(&name)), input)
            .await?
            .text("/DesiredState")?;
        Ok(Physical::new(&name)
            .with("Arn", cx.arn(SERVICE, &format!("pipe/{name}")))
            .with("CurrentState", state))
    }
}

impl ResourceType for Pipe {
    const SCHEMA: Schema = Schema {
        name_property: Some("Name"),
        tags_property: Some("Tags"),
        replacing: &[
            "Source",
            "SourceParameters.DynamoDBStreamParameters.StartingPosition",
            "SourceParameters.KinesisStreamParameters.StartingPosition",
            "SourceParameters.KinesisStreamParameters.StartingPositionTimestamp",
        ],
        ignored: &["LogConfiguration"],
        attributes: &["Arn", "CurrentState"],
        ..Schema::new("AWS::Pipes::Pipe")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        self.call(cx, "GET", Value::Null).await.map(Some)
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        self.call(cx, "POST", self.create_input()).await
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let Some(old) = old else { return Ok(()) };
        *physical = self.call(cx, "PUT", self.update_input()).await?;
        cx.update_tags(physical.attribute("Arn"), &old.tags, &self.tags)
            .await
    }

    async fn delete(&self, cx: &StackContext<'_>, _: &Physical) -> Result<(), Failure> {
        self.call(cx, "DELETE", Value::Null).await.map(drop)
    }
}
