//! The events that a stream's mapping sends to its function, and the records that it sends to its failure destination.

use levada_host::table_streams::ChangeEvent;
use serde::Serialize;
use serde_json::Value;

use crate::workers::invocation_record::RecordHeader;

#[derive(Serialize)]
pub(crate) struct StreamEvent<'a> {
    #[serde(rename = "Records")]
    pub(crate) records: Vec<SourceRecord<'a>>,
    #[serde(flatten)]
    pub(crate) window: Option<WindowContext>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EventRecord<'a> {
    pub(crate) kinesis: KinesisData<'a>,
    pub(crate) event_source: &'a str,
    pub(crate) event_version: &'a str,
    #[serde(rename = "eventID")]
    pub(crate) event_id: String,
    pub(crate) event_name: &'a str,
    pub(crate) invoke_identity_arn: &'a str,
    pub(crate) aws_region: &'a str,
    #[serde(rename = "eventSourceARN")]
    pub(crate) event_source_arn: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct KinesisData<'a> {
    pub(crate) kinesis_schema_version: &'a str,
    pub(crate) partition_key: &'a str,
    pub(crate) sequence_number: &'a str,
    pub(crate) data: String,
    pub(crate) approximate_arrival_timestamp: f64,
}

#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum SourceRecord<'a> {
    Stream(EventRecord<'a>),
    Table(ChangeEvent<'a>),
}

#[derive(Serialize)]
pub(crate) enum SourceBatch<'a> {
    #[serde(rename = "KinesisBatchInfo")]
    Stream(BatchInfo<'a>),
    #[serde(rename = "DDBStreamBatchInfo")]
    Table(BatchInfo<'a>),
}

/// The members that a tumbling window adds to an event.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct WindowContext {
    pub(crate) window: WindowBounds,
    pub(crate) state: serde_json::Map<String, Value>,
    pub(crate) shard_id: String,
    #[serde(rename = "eventSourceARN")]
    pub(crate) event_source_arn: String,
    pub(crate) is_final_invoke_for_window: bool,
    pub(crate) is_window_terminated_early: bool,
}

#[derive(Clone, Serialize)]
pub(crate) struct WindowBounds {
    pub(crate) start: String,
    pub(crate) end: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FailureRecord<'a> {
    #[serde(flatten)]
    pub(crate) header: RecordHeader<'a>,
    #[serde(flatten)]
    pub(crate) batch_info: SourceBatch<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) time_window_info: Option<TimeWindowInfo>,
    /// The failed event. Only buckets receive it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) payload: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BatchInfo<'a> {
    pub(crate) shard_id: &'a str,
    pub(crate) start_sequence_number: Option<&'a str>,
    pub(crate) end_sequence_number: Option<&'a str>,
    pub(crate) approximate_arrival_of_first_record: Option<String>,
    pub(crate) approximate_arrival_of_last_record: Option<String>,
    pub(crate) batch_size: usize,
    pub(crate) stream_arn: &'a str,
}

#[derive(Serialize)]
pub(crate) struct TimeWindowInfo {
    pub(crate) window: WindowBounds,
}
