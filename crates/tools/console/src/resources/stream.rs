//! The settings of a Kinesis stream.

use serde::Deserialize;
use serde_json::json;

use super::values;
use crate::api::{Attributes, KINESIS};
use crate::documents::PageError;
use crate::form::Field;
use crate::view::View;

pub(crate) const MODE: Field = Field::select(
    "StreamMode",
    "Capacity mode",
    &[("PROVISIONED", "Provisioned"), ("ON_DEMAND", "On-demand")],
);
pub(crate) const SHARDS: Field = Field::number("ShardCount", "Open shards", 1, 10_000, "shards")
    .initial("1")
    .required()
    .keywords(&["shard"])
    .when(MODE.name, &["PROVISIONED"]);
pub(crate) const RETENTION: Field =
    Field::number("RetentionPeriod", "Retention period", 24, 8_760, "hours")
        .required()
        .hint("Reducing the period deletes older records.");

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Summary {
    pub(crate) stream_status: String,
    pub(crate) retention_period_hours: u64,
    open_shard_count: u64,
    stream_mode_details: ModeDetails,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ModeDetails {
    stream_mode: String,
}

pub(crate) async fn summary(view: &View<'_>, name: &str) -> Result<Summary, PageError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Response {
        stream_description_summary: Summary,
    }
    let response: Response = KINESIS
        .call(view, "DescribeStreamSummary", json!({ "StreamName": name }))
        .await?;
    Ok(response.stream_description_summary)
}

pub(crate) async fn attributes(view: &View<'_>, name: &str) -> Result<Attributes, PageError> {
    let summary = summary(view, name).await?;
    Ok(values([
        (MODE.name, summary.stream_mode_details.stream_mode),
        (SHARDS.name, summary.open_shard_count.to_string()),
        (RETENTION.name, summary.retention_period_hours.to_string()),
    ]))
}
