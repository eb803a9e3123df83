//! `POST /_s3/ARN`: a webhook that forwards an object store's notifications to a queue or topic as S3 events.
//!
//! The store acts as the principal `s3.amazonaws.com`, so the destination's policy decides which buckets may notify it.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;
use http::request::Parts;
use http::{Method, StatusCode, header};
use hyper::body::Incoming;
use levada_host::auth::resource::Arn;
use levada_host::auth::secrets::constant_time_eq;
use levada_host::delivery::{Grant, Route};
use levada_host::quotas::QuotaExceeded;
use levada_host::web::body;
use levada_host::web::memory::RequestBudget;
use levada_host::web::response::{self, HttpResponse};
use levada_host::{Failure, Host, random};
use levada_types::limits::MESSAGE_BYTES_MAX;

use crate::destination::{SENDER, record};
use crate::normalize::{StoreEvents, normalize};

pub(crate) const PREFIX: &str = "/_s3/";

const BEARER: &str = "Bearer ";

type Rejection = (StatusCode, String);

pub(crate) async fn serve(
    host: &Host,
    head: &Parts,
    body: Incoming,
    budget: RequestBudget<'_>,
) -> HttpResponse {
    // Stores probe the URL before they use it.
    if head.method != Method::POST {
        return response::page(
            StatusCode::OK,
            "text/plain; charset=utf-8",
            "POST object store notifications to this URL\n",
        );
    }
    let is_enforced = match authenticate(host, head).await {
        Ok(is_enforced) => is_enforced,
        Err((status, message)) => return response::closing(response::json_error(status, &message)),
    };
    let body = match body::collect(body, budget, MESSAGE_BYTES_MAX).await {
        Ok(body) => body,
        Err(_) => {
            let message =
                format!("the request body is incomplete or exceeds {MESSAGE_BYTES_MAX} bytes");
            return response::closing(response::json_error(StatusCode::BAD_REQUEST, &message));
        }
    };
    match forward(host, head, &body.bytes, is_enforced).await {
        Ok(id) => response::page(
            StatusCode::OK,
            "application/json",
            serde_json::to_string(&BTreeMap::from([("MessageId", id)])).unwrap_or_default(),
        ),
        Err((status, message)) => response::json_error(status, &message),
    }
}

fn query_parameter<'a>(head: &'a Parts, name: &str) -> Option<Cow<'a, str>> {
    let query = head.uri.query().unwrap_or_default();
    let mut pairs = form_urlencoded::parse(query.as_bytes());
    pairs.find(|(key, _)| key == name).map(|(_, value)| value)
}

/// Checks the store's token, and returns whether authentication is enforced.
async fn authenticate(host: &Host, head: &Parts) -> Result<bool, Rejection> {
    let mode = host.is_auth_enforced().await;
    let is_enforced = mode.map_err(|error| rejection(error.into()))?;
    let token = query_parameter(head, "token").unwrap_or_default();
    check_token(host, head, &token, is_enforced)?;
    Ok(is_enforced)
}

async fn forward(
    host: &Host,
    head: &Parts,
    body: &Bytes,
    is_enforced: bool,
) -> Result<Option<String>, Rejection> {
    let are_keys_plain = match query_parameter(head, "keys").as_deref() {
        None | Some("encoded") => false,
        Some("plain") => true,
        Some(_) => {
            return Err(bad_request(
                "the query parameter `keys` must be `plain` or `encoded`",
            ));
        }
    };
    let arn = percent_encoding::percent_decode_str(
        head.uri.path().strip_prefix(PREFIX).unwrap_or_default(),
    )
    .decode_utf8_lossy();
    let target = parse_target_arn(arn.trim_end_matches('/'))?;
    let (account, region) = (target.account, &target.region);
    let now_ms = host.now_ms();
    let events = normalize(body, region.as_str(), are_keys_plain, now_ms).map_err(bad_request)?;
    let Some(events) = events else {
        return Ok(None);
    };
    let throttled =
        |exceeded: QuotaExceeded| (StatusCode::SERVICE_UNAVAILABLE, exceeded.to_string());
    host.quotas
        .admit_endpoint_request(account, body.len())
        .map_err(throttled)?;
    if !host.quotas.try_store(account, events.message.len()).await {
        return Err(throttled(host.quotas.reject_write(account)));
    }
    let is_test = events.is_test;
    match deliver(host, &target, events, is_enforced).await {
        // A test event may name a made-up bucket, and a denial would fail the store's setup.
        Err(Failure::Aws(error)) if is_test && error.status == 403 => Ok(None),
        sent => sent.map_err(rejection),
    }
}

fn check_token(
    host: &Host,
    head: &Parts,
    query_token: &str,
    is_enforced: bool,
) -> Result<(), Rejection> {
    let forbidden = |message: &str| Err((StatusCode::FORBIDDEN, message.to_owned()));
    let Some(expected) = &host.options.store_token else {
        if is_enforced {
            return forbidden(
                "authentication is enforced: set admin.store_token, and configure the object store to send that token",
            );
        }
        return Ok(());
    };
    let sent = head
        .headers
        .get(header::AUTHORIZATION)
        .map(|value| value.as_bytes());
    let sent = sent.map(|sent| sent.strip_prefix(BEARER.as_bytes()).unwrap_or(sent));
    if constant_time_eq(&expected.0, sent.unwrap_or(query_token.as_bytes())) {
        return Ok(());
    }
    forbidden(
        "missing or incorrect token: send admin.store_token as a bearer token, or as ?token= in the URL",
    )
}

fn bad_request(message: impl Into<String>) -> Rejection {
    (StatusCode::BAD_REQUEST, message.into())
}

fn rejection(failure: Failure) -> Rejection {
    let error = failure.into_aws("S3Notification", &random::uuid().text());
    let status = StatusCode::from_u16(error.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (status, error.message.into_owned())
}

fn parse_target_arn(arn: &str) -> Result<Arn<'_>, Rejection> {
    let target = Arn::parse(arn).filter(|arn| matches!(arn.service, "sqs" | "sns"));
    let target = target.ok_or_else(|| {
        bad_request("the URL must end in the ARN of a queue or a topic: /_s3/arn:aws:sqs:us-east-1:000000000000:uploads")
    })?;
    if arn.ends_with(".fifo") {
        return Err(bad_request(
            "S3 event notifications do not support FIFO queues or topics: specify a standard queue or topic",
        ));
    }
    Ok(target)
}

/// Checks every bucket against the destination's policy. Without a policy, events pass unless authentication is enforced.
async fn deliver(
    host: &Host,
    target: &Arn<'_>,
    events: StoreEvents,
    is_enforced: bool,
) -> Result<Option<String>, Failure> {
    let resource = host.resource(target).await?;
    let needs_grant = resource.is_some_and(|resource| is_enforced || resource.policy.is_some());
    let sources: Vec<_> = events
        .buckets
        .iter()
        .map(|bucket| format!("arn:aws:s3:::{bucket}"))
        .collect();
    // A bucket is treated as belonging to the destination's account.
    let mut route = Route {
        grant: if needs_grant {
            Grant::Explicit
        } else {
            Grant::Never
        },
        ..SENDER.route(target.account, "", target.text)
    };
    for source in &sources {
        route.source = source;
        host.check_delivery(&route, None)
            .map_err(|error| *error.cause)?;
    }
    host.deliver(&route, record(events.message))
        .await
        .map_err(|error| *error.cause)
}
