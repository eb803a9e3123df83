//! The `StreamSpecification` and `KinesisStreamSpecification` of a table in a stack.

use levada_host::Failure;
use levada_host::stacks::{Physical, StackContext};
use levada_host::table_streams::TableStream;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::service::API;

#[derive(Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct StreamSpecification {
    stream_view_type: String,
}

#[derive(Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct KinesisSpecification {
    stream_arn: String,
    approximate_creation_date_time_precision: Option<String>,
}

impl StreamSpecification {
    pub(super) fn input(&self) -> Value {
        json!({"StreamEnabled": true, "StreamViewType": self.stream_view_type})
    }
}

/// Returns the table's enabled stream if `is_public` is set, and its active Kinesis destination otherwise.
async fn find_open_feed(
    cx: &StackContext<'_>,
    table: &str,
    is_public: bool,
) -> Result<Option<TableStream>, Failure> {
    cx.host.broker().catch_up_catalog().await?;
    let mut streams =
        TableStream::list(cx.host.broker(), cx.account, cx.region, Some(table)).into_iter();
    Ok(streams
        .find(|stream| stream.is_public() == is_public && !stream.stream.row.is_closed_feed()))
}

/// Applies the stream specification. Changing the view type disables the stream and enables a new one.
pub(super) async fn configure_stream(
    cx: &StackContext<'_>,
    table: &mut Physical,
    desired: Option<&StreamSpecification>,
) -> Result<(), Failure> {
    let view_type = find_open_feed(cx, &table.id, true)
        .await?
        .map(|stream| stream.view_type());
    if view_type != desired.map(|desired| desired.stream_view_type.as_str()) {
        for step in [json!({"StreamEnabled": false})]
            .into_iter()
            .chain(desired.map(StreamSpecification::input))
        {
            cx.call(
                &API,
                "UpdateTable",
                json!({"TableName": table.id, "StreamSpecification": step}),
            )
            .await?;
        }
    }
    table.attributes.remove("StreamArn");
    if let Some(stream) = find_open_feed(cx, &table.id, true).await? {
        table.set("StreamArn", stream.arn());
    }
    Ok(())
}

pub(super) async fn configure_destination(
    cx: &StackContext<'_>,
    table: &str,
    desired: Option<&KinesisSpecification>,
) -> Result<(), Failure> {
    let mut active = find_open_feed(cx, table, false)
        .await?
        .map(|stream| stream.feed.destination);
    if let Some(arn) =
        active.take_if(|arn| desired.is_none_or(|desired| desired.stream_arn != *arn))
    {
        cx.call(
            &API,
            "DisableKinesisStreamingDestination",
            json!({"TableName": table, "StreamArn": arn}),
        )
        .await?;
    }
    let Some(desired) = desired else {
        return Ok(());
    };
    let verb = active.map_or("Enable", |_| "Update");
    let input = json!({
        "TableName": table,
        "StreamArn": desired.stream_arn,
        format!("{verb}KinesisStreamingConfiguration"): {"ApproximateCreationDateTimePrecision": desired.approximate_creation_date_time_precision},
    });
    cx.call(&API, &format!("{verb}KinesisStreamingDestination"), input)
        .await
        .map(drop)
}
