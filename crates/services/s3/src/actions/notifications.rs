//! Reads and replaces a bucket's notification configuration.

use std::collections::BTreeSet;

use http::StatusCode;
use levada_host::Failure;
use levada_host::clock::iso_ms;
use levada_host::delivery::Route;
use levada_host::web::response::HttpResponse;
use serde_json::json;

use super::call::Call;
use crate::destination::{record, route};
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
    let arns = notifications
        .rules()
        .map(|rule| rule.arn.as_str())
        .collect();
    validate(
        call,
        &bucket,
        arns,
        !skip.is_some_and(|value| value.eq_ignore_ascii_case("true")),
    )
    .await?;
    bucket
        .update(attribute::NOTIFICATIONS, &|_| {
            Ok(Some(to_json(&notifications)))
        })
        .await?;
    Ok(xml::empty(StatusCode::OK))
}

/// Checks that the caller may add a destination. With `is_tested`, it must also accept notifications now.
async fn check(call: &Call<'_>, route: &Route<'_>, is_tested: bool) -> Result<()> {
    let (host, noun) = (call.cx.host, noun(route));
    let denied = || {
        Code::InvalidArgument.error(format!("Permissions on the destination {noun} do not allow S3 to publish notifications from this bucket"))
    };
    if is_tested {
        host.broker().catch_up_catalog().await?;
        let target = host
            .resolve_target(route)
            .ok_or_else(|| Code::InvalidArgument.error("The ARN could not be parsed"))?;
        // Another account's missing resource is reported as a denial.
        if !target.exists && target.owner == route.account {
            return Err(
                Code::InvalidArgument.error(format!("The destination {noun} does not exist"))
            );
        }
        host.check_access(route, &target).map_err(|_| denied())?;
    }
    // Without a test event, the caller needs no access to a queue or function, because each delivery to it needs a
    // grant to S3. A topic always requires access, because its default policy would allow the deliveries.
    match host.authorize_route(call.cx.caller, route).await {
        Err(Failure::Aws(_)) if noun != "topic" && !is_tested => Ok(()),
        Err(Failure::Aws(_)) => Err(denied()),
        result => Ok(result?),
    }
}

fn noun(route: &Route<'_>) -> &'static str {
    match route.target.split(':').nth(2) {
        Some("sqs") => "queue",
        Some("sns") => "topic",
        _ => "function",
    }
}

/// Checks all destinations. With `is_tested`, it then sends a test event to the queues and topics.
async fn validate(
    call: &Call<'_>,
    bucket: &Bucket,
    arns: BTreeSet<&str>,
    is_tested: bool,
) -> Result<()> {
    let (host, source) = (call.cx.host, bucket.arn());
    let (mut routes, mut details) = (Vec::new(), Vec::new());
    for arn in arns {
        let route = route(host, bucket.owner(), &source, arn);
        match check(call, &route, is_tested).await.map_err(describe) {
            Ok(()) => routes.push(route),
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
    routes.retain(|route| is_tested && noun(route) != "function");
    for route in routes {
        host.deliver(&route, record(event.to_string()))
            .await
            .map_err(|error| *error.cause)?;
    }
    Ok(())
}
