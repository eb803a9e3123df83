//! Synchronous and asynchronous invocations. The function receives the id of the API request as its own.

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD};
use bytes::Bytes;
use levada_host::Failure;
use levada_host::trace::StepKind;
use levada_wire::AwsError;
use serde::de::IgnoredAny;

use crate::actions::call::Call;
use crate::dispatch::dispatcher::InvokeError;
use crate::error::function_not_found;
use crate::limits::{ASYNC_PAYLOAD_BYTES_MAX, PAYLOAD_BYTES_MAX};
use crate::model::name::FunctionRef;
use crate::model::version::{Resolved, Routing};
use crate::shapes::{
    ErrorKind, InvocationRequest, InvocationResponse, InvocationType, InvokeAsyncRequest,
    InvokeAsyncResponse, LogType,
};
use crate::trace::InvocationTrace;
use crate::workers::event_queue::StoredEvent;

pub(super) async fn invoke(
    call: &Call<'_>,
    input: InvocationRequest,
) -> Result<InvocationResponse, Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    let resolved = Resolved::load(call.broker, &target, Routing::Weighted).await?;
    let resolved = resolved.ok_or_else(|| function_not_found(&target.explicit_arn()))?;
    let kind = input
        .invocation_type
        .unwrap_or(InvocationType::RequestResponse);
    let payload = validate_payload(input.payload.unwrap_or_default(), kind)?;
    let context = input.client_context.filter(|context| !context.is_empty());
    let context = context.as_deref().map(normalize_context).transpose()?;
    let status = |code| InvocationResponse {
        status_code: Some(code),
        ..InvocationResponse::default()
    };
    let result = match kind {
        InvocationType::DryRun => return Ok(status(204)),
        InvocationType::Event => {
            enqueue(call, &target, payload, context).await?;
            return Ok(status(202));
        }
        InvocationType::RequestResponse => {
            let (host, key) = (call.host, &target.key);
            let span = host.tracer.sample(call.caller, key.account, &|| key.arn());
            let accepted = span.map(|span| {
                host.tracer
                    .finish(span, StepKind::Accepted, &key.arn())
                    .id(call.request_id)
                    .record()
            });
            let trace = InvocationTrace::start(
                host,
                key,
                resolved.snapshot(),
                call.request_id,
                &[accepted],
            );
            let header = String::from_utf8_lossy(call.caller.trace());
            let result = call
                .dispatcher
                .invoke(
                    &resolved,
                    call.request_id,
                    payload,
                    context,
                    (&header, &trace),
                )
                .await;
            match &result {
                Ok(outcome) => trace.finish_with(host, outcome),
                Err(error) => trace.fail(host, &format!("The function did not run: {error}.")),
            }
            result
        }
    };
    let outcome = result.map_err(|error| match error {
        InvokeError::Route(error) => Failure::from(error),
        // Clients retry this error, so a script need not wait for the worker that it has just started.
        InvokeError::NoHost(_) => ErrorKind::TooManyRequests
            .error(format!("The function cannot run: {error}."))
            .into(),
        InvokeError::Loop => ErrorKind::RecursiveInvocation
            .error(format!("{error}."))
            .into(),
        throttled => ErrorKind::TooManyRequests
            .error(format!("Rate Exceeded: {throttled}."))
            .into(),
    })?;
    Ok(InvocationResponse {
        status_code: Some(200),
        executed_version: Some(resolved.version_name()),
        function_error: outcome.is_error.then(|| "Unhandled".to_owned()),
        log_result: (input.log_type == Some(LogType::Tail)).then_some(outcome.log),
        payload: Some(outcome.payload),
    })
}

pub(super) async fn invoke_async(
    call: &Call<'_>,
    input: InvokeAsyncRequest,
) -> Result<InvokeAsyncResponse, Failure> {
    let target = call.authorize(&input.function_name, None)?;
    call.resolve(&target).await?;
    let payload = validate_payload(input.invoke_args, InvocationType::Event)?;
    enqueue(call, &target, payload, None).await?;
    Ok(InvokeAsyncResponse { status: Some(202) })
}

async fn enqueue(
    call: &Call<'_>,
    target: &FunctionRef,
    payload: Bytes,
    client_context: Option<String>,
) -> Result<(), Failure> {
    call.host
        .quotas
        .admit_write("lambda", call.caller, target.key.account, payload.len())
        .await?;
    let event = StoredEvent {
        id: call.request_id.to_owned(),
        client_context,
        ..StoredEvent::new(payload, target, call.caller, call.host.now_ms())
    };
    Ok(event.enqueue(call.host, call.caller, &target.key).await?)
}

fn as_json(bytes: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(bytes).ok()?;
    serde_json::from_str::<IgnoredAny>(text)
        .is_ok()
        .then_some(text)
}

/// Rejects a payload that is too large for the invocation type, or is not JSON. An empty one becomes `{}`.
fn validate_payload(payload: Bytes, kind: InvocationType) -> Result<Bytes, AwsError> {
    let limit = match kind {
        InvocationType::Event => ASYNC_PAYLOAD_BYTES_MAX,
        _ => PAYLOAD_BYTES_MAX,
    };
    match payload.len() {
        0 => Ok("{}".into()),
        bytes if bytes > limit => Err(ErrorKind::RequestTooLarge.error(format!(
            "{bytes} byte payload is too large for the {kind} invocation type (limit {limit} bytes)"
        ))),
        _ if as_json(&payload).is_some() => Ok(payload),
        _ => Err(ErrorKind::InvalidRequestContent
            .error("Could not parse request body into json: Could not parse payload into json")),
    }
}

/// Rewrites a `ClientContext` as equivalent JSON that fits in the Runtime API's HTTP header.
fn normalize_context(encoded: &str) -> Result<String, AwsError> {
    let decoded = BASE64_STANDARD_NO_PAD
        .decode(encoded.trim_end_matches('='))
        .unwrap_or_default();
    let json = as_json(&decoded).ok_or_else(|| {
        ErrorKind::InvalidRequestContent
            .error("Client context must be a valid Base64-encoded JSON object.")
    })?;
    // In valid JSON, line breaks occur only between tokens, and DEL only within strings.
    Ok(BASE64_STANDARD.encode(json.replace(['\r', '\n'], "").replace('\x7f', "\\u007f")))
}
