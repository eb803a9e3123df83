//! Finds the stream through which Flink's Kinesis connector reads a Firehose delivery stream.

use levada_client::{Client, Error, JsonService};
use serde_json::json;

use crate::print_status::print_status;

/// The prefix under which Levada's Kinesis API serves the records of delivery streams.
const STREAM_PREFIX: &str = "levada.firehose.";

/// Returns None if the delivery stream does not exist, or the caller cannot see it.
pub(crate) async fn readable_stream(broker: &Client, name: &str) -> Result<Option<String>, Error> {
    let request = json!({"DeliveryStreamName": name});
    let response = match broker
        .json(JsonService::Firehose, "DescribeDeliveryStream", &request)
        .await
    {
        Ok(response) => response,
        Err(error) if error.is_retryable() && !error.is_unsupported() => return Err(error),
        Err(_) => return Ok(None),
    };
    let source = &response["DeliveryStreamDescription"]["Source"]["KinesisStreamSourceDescription"];
    let Some(arn) = source["KinesisStreamARN"].as_str() else {
        return Ok(Some(format!("{STREAM_PREFIX}{name}")));
    };
    if arn.split(':').nth(3) != Some(broker.region()) {
        return Err(Error::Invalid(format!(
            "delivery stream {name} reads {arn} in another region; query that stream with --region"
        )));
    }
    let stream = arn.rsplit('/').next().unwrap_or_default();
    print_status(&format!("{name}: reading its source stream {stream}"));
    Ok(Some(stream.to_owned()))
}
