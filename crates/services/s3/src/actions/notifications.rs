//! Reads and replaces a bucket's notification configuration.

use std::collections::BTreeSet;

use http::StatusCode;
use levada_host::clock::iso_ms;
use levada_host::web::response::HttpResponse;
use serde_json::json;

use super::call::Call;
use crate::destination::Destination;
use crate::error::{Code, Error, Result, describe};
use crate::limits::CONFIGURATION_BYTES_MAX;
use crate::model::notification::{Notifications, ROOT};
use crate::model::to_json;
use crate::protocol::payload::Payload;
use crate::protocol::xml;
use crate::storage::bucket::{Bucket, attribute};

pub(super) async fn get(call: &Call<'_>) -> Result<HttpResponse> {
    let notifications = call.bucket().await?.notifications()?;
    Ok(xml::document(ROOT, |out| notifications.write(out)))
}

pub(super) async fn put(call: &Call<'_>, payload: Payload<'_>) -> Result<HttpResponse> {
    let bucket = call.bucket().await?;
    let _slot = call.reserve_body(payload.declared_bytes).await?;
    let notifications = Notifications::parse(
        &payload.text(CONFIGURATION_BYTES_MAX).await?,
        &bucket.region(),
    )?;
    let skip = call.request.header("x-amz-skip-destination-validation");
    if !skip.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        let arns = notifications
            .rules()
            .map(|rule| rule.arn.as_str())
            .collect();
        validate(call, &bucket, arns).await?;
    }
    bucket
        .update(attribute::NOTIFICATIONS, &|_| {
            Ok(Some(to_json(&notifications)))
        })
        .await?;
    Ok(xml::empty(StatusCode::OK))
}

/// Checks all destinations, and then sends a test event to the queues and topics.
async fn validate(call: &Call<'_>, bucket: &Bucket, arns: BTreeSet<&str>) -> Result<()> {
    let (mut destinations, mut details) = (Vec::new(), Vec::new());
    for arn in arns {
        match Destination::open(call.cx.host, bucket, arn)
            .await
            .map_err(describe)
        {
            Ok(destination) => destinations.push(destination),
            Err(error) if error.status >= 500 => return Err(error.into()),
            Err(error) => {
                let number = details.len() / 2 + 1;
                details.push((format!("ArgumentName{number}"), arn.to_owned()));
                details.push((format!("ArgumentValue{number}"), error.message.into_owned()));
            }
        }
    }
    if !details.is_empty() {
        return Err(Error {
            details: details.into(),
            ..Code::InvalidArgument
                .error("Unable to validate the following destination configurations")
        });
    }
    let event = json!({
        "Service": "Amazon S3",
        "Event": "s3:TestEvent",
        "Time": iso_ms(call.cx.host.now_ms()),
        "Bucket": bucket.name(),
        "RequestId": call.cx.request_id,
        "HostId": call.cx.request_id,
    });
    destinations.retain(|destination| destination.arn.service != "lambda");
    for destination in destinations {
        destination.send(event.to_string(), "").await?;
    }
    Ok(())
}
