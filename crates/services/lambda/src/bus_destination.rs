//! Event buses as destinations of asynchronous invocations. The invocation record is the event's `detail`.

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use levada_host::auth::resource::Arn;
use levada_host::{Caller, Failure, Host};
use levada_wire::{AwsError, Protocol};
use serde::Deserialize;
use serde_json::json;

use crate::error::invalid;
use crate::model::name::ResourceKey;

/// The limit of `PutEvents`, less an allowance for the entry's other members.
pub(crate) const RECORD_BYTES_MAX: usize = 1_023 * 1_024;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PutEventsResponse {
    entries: [EntryResult; 1],
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct EntryResult {
    error_message: Option<String>,
}

/// Parses the ARN of an event bus.
pub(crate) fn parse(arn: &str) -> Option<Arn<'_>> {
    let parsed = Arn::parse(arn)?;
    // Policies match the ARN as text, so only the canonical form is accepted.
    let (region, account) = (&parsed.region, parsed.account);
    let prefix = format!(
        "arn:{}:events:{region}:{account}:event-bus/",
        region.partition()
    );
    arn.starts_with(&prefix).then_some(parsed)
}

/// Puts a record on a bus, as the function's account.
pub(crate) async fn put(
    host: &Host,
    from: &ResourceKey,
    qualifier: &str,
    bus: Arn<'_>,
    is_success: bool,
    record: String,
) -> Result<(), Failure> {
    let result = if is_success { "Success" } else { "Failure" };
    let input = json!({"Entries": [{
        "EventBusName": bus.text,
        "Source": "lambda",
        "DetailType": format!("Lambda Function Invocation Result - {result}"),
        "Resources": [bus.text, from.qualified_arn(Some(qualifier))],
        "Detail": record,
    }]});
    let request = http::Request::post("/")
        .header(CONTENT_TYPE, Protocol::Json11.content_type())
        .header("x-amz-target", "AWSEvents.PutEvents")
        .body(Bytes::from(input.to_string()))
        .map_err(|_| AwsError::internal_failure())?;
    let caller = Caller::internal(from.account, bus.region);
    let encoded = host.call(&caller, request).await?;
    let response: PutEventsResponse =
        serde_json::from_slice(&encoded.body).map_err(|_| AwsError::internal_failure())?;
    let [entry] = response.entries;
    match entry.error_message {
        Some(message) => Err(invalid(message)),
        None => Ok(()),
    }
}
