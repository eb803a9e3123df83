//! S3 calls. Any path can be an object, and bodies are streamed, so they are recognized and authenticated by their head alone.

use http::request::Parts;
use http::{HeaderValue, Method, header};
use hyper::body::{Body as _, Incoming};
use levada_host::web::body;
use levada_host::web::hostnames::host_of;
use levada_host::web::response::{self, HttpResponse};
use levada_host::web::transfer::{Transfer, TransferError};
use levada_host::{Caller, Host};
use levada_identity::AuthMode;
use levada_types::Timestamp;
use levada_types::calendar::BasicTime;
use levada_wire::s3::{self, HostedBucket, PresignedV2};
use levada_wire::sigv4::{self, ChunkVerifier};
use levada_wire::{ApiRoute, AwsError};

use super::{Call, Client};
use crate::authentication::find_principal;
use crate::front::Gateway;

/// Objects share their origin with the console and the APIs, so an uploaded page must not run scripts or send requests.
const CONTENT_SECURITY_POLICY: &str = "sandbox; default-src 'none'; style-src 'unsafe-inline'";

/// Whether an unsigned request that no other service recognizes addresses an existing bucket.
pub(crate) fn is_unsigned_request(gateway: &Gateway, head: &Parts) -> bool {
    let headers = &head.headers;
    if headers.contains_key(header::AUTHORIZATION) || headers.contains_key("x-amz-target") {
        return false;
    }
    let query = s3::query(head);
    let content_type = headers.get(header::CONTENT_TYPE).map(HeaderValue::as_bytes);
    let is_form = head.method == Method::POST
        && !["delete", "uploadId", "uploads"]
            .into_iter()
            .any(|name| query.contains_key(name))
        && !content_type.is_some_and(|value| value.starts_with(b"multipart/"));
    if is_form
        || query.contains_key("Action")
        || !ApiRoute::from_head(&gateway.apis, head).protocol.is_query()
    {
        return false;
    }
    let hosted = hosted_bucket(gateway, head).map(|bucket| bucket.0);
    let bucket = hosted
        .as_deref()
        .or(head.uri.path().split('/').nth(1))
        .unwrap_or_default();
    gateway.host().is_ok_and(|host| {
        host.ports
            .buckets()
            .is_ok_and(|port| port.exists(host, bucket))
    })
}

fn hosted_bucket(gateway: &Gateway, head: &Parts) -> Option<HostedBucket> {
    let host = head
        .headers
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    HostedBucket::from_host(
        &host_of(host.or(head.uri.host())?),
        gateway.public_host.as_deref(),
    )
}

/// Handles a client's call.
pub(crate) async fn handle(
    gateway: &Gateway,
    client: Client<'_>,
    mut head: Parts,
    mut body: Incoming,
) -> HttpResponse {
    gateway.started().await;
    head.headers
        .insert(&s3::SERVICE_HEADER, HeaderValue::from_static("s3"));
    if let Some(bucket) = hosted_bucket(gateway, &head) {
        head.extensions.insert(bucket);
    }
    // hyper sends no `100 Continue` for an empty body, after which botocore misreads the connection's next response.
    let mut must_close = body.is_end_stream() && head.headers.contains_key(header::EXPECT);
    let mut call = Call::new(gateway, &head, client.response_budget);
    let mut response = match execute(&mut call, client, &head, &mut body).await {
        Ok(response) => {
            call.record(None).await;
            call.metered(response)
        }
        Err(TransferError { failure, details }) => {
            let error = failure.into_aws(call.route.action_name(), &call.id);
            call.record(Some(&error)).await;
            if !body.is_end_stream() {
                must_close = true;
                tokio::spawn(body::linger(body));
            }
            call.respond(s3::encode_error(&error, &details, call.id.as_str()), None)
        }
    };
    let headers = response.headers_mut();
    headers.insert(
        header::CONTENT_SECURITY_POLICY,
        HeaderValue::from_static(CONTENT_SECURITY_POLICY),
    );
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    if let Ok(id) = HeaderValue::from_bytes(call.id.as_str().as_bytes()) {
        headers.insert("x-amz-request-id", id);
    }
    if must_close || client.connection.is_over_quota() {
        response::closing(response)
    } else {
        response
    }
}

async fn execute(
    call: &mut Call<'_>,
    client: Client<'_>,
    head: &Parts,
    body: &mut Incoming,
) -> Result<HttpResponse, TransferError> {
    let gateway = call.gateway;
    let host = gateway.host()?;
    let is_enforced = host.is_auth_enforced().await?;
    let signature = sigv4::parse(&head.uri, &head.headers)?;
    let mut caller = client.caller(gateway, head, signature.as_ref());
    let presigned = PresignedV2::parse(head);
    if let Some(account) = presigned
        .as_ref()
        .and_then(|url| url.access_key.parse().ok())
    {
        caller.account = account;
    }
    call.audit = gateway.audit.as_ref().map(|audit| {
        Box::new(audit.start_record(
            &call.route,
            (head, &[]),
            Some(&caller),
            signature.as_ref(),
            &call.id,
            false,
        ))
    });
    // URLs expire even without authentication, so that applications can test their handling of that.
    if presigned.is_some_and(|url| url.is_expired(host.now_ms()))
        || has_expired_v4(head, host.now_ms()) == Some(true)
    {
        return Err(AwsError::access_denied("Request has expired").into());
    }
    let mut verifier = None;
    if is_enforced || host.identity().mode() != AuthMode::Open {
        match authenticate(gateway, host, head, caller.clone(), !is_enforced).await {
            Ok(authenticated) => (caller, verifier) = authenticated,
            Err(error) if is_enforced => {
                gateway.metrics().count_authentication_failure();
                return Err(error.into());
            }
            Err(error) => {
                host.access
                    .reports
                    .record(&caller.arn(), call.route.action_name(), &error)
            }
        }
    }
    let caller = Ok(caller);
    call.check_quotas(client, &caller, 0)?;
    let caller = call.admit(caller).await?;
    let action = call
        .route
        .read(&gateway.apis, head, &bytes::Bytes::new())?
        .action;
    let (service, cx) = call.service(&caller)?;
    let condition_keys = condition_keys(client, head, signature.is_some(), host.now_ms());
    let transfer = Transfer {
        action,
        head,
        body,
        verifier,
        condition_keys,
    };
    let response = service.transfer(cx, transfer).await?;
    call.check_authorized(&caller)?;
    Ok(response)
}

/// The condition keys of the signature and the connection.
fn condition_keys(
    client: Client<'_>,
    head: &Parts,
    is_v4: bool,
    now_ms: u64,
) -> Vec<(&'static str, String)> {
    // Version 4 signs the whole query, so the holder of a URL can neither change nor remove its date.
    let signed = s3::query(head)
        .get("X-Amz-Date")
        .and_then(|date| BasicTime::parse(date));
    let (version, signed_secs) = match PresignedV2::parse(head) {
        _ if is_v4 => (
            "AWS4-HMAC-SHA256",
            signed.map(|time| u64::try_from(time.0).unwrap_or(0)),
        ),
        // Version 2 has no signing time, so its URLs exceed every age limit.
        Some(_) => ("AWS", Some(0)),
        None => ("", None),
    };
    let mut keys = Vec::new();
    if !version.is_empty() {
        let auth_type = signed_secs.map_or("REST-HEADER", |_| "REST-QUERY-STRING");
        keys.push(("s3:signatureversion", version.to_owned()));
        keys.push(("s3:authType", auth_type.to_owned()));
    }
    keys.extend(signed_secs.map(|secs| {
        (
            "s3:signatureAge",
            now_ms.saturating_sub(secs * 1_000).to_string(),
        )
    }));
    keys.extend(
        client
            .connection
            .tls_version
            .get()
            .map(|version| ("s3:TlsVersion", (*version).to_owned())),
    );
    keys
}

/// None unless the URL is presigned with Signature Version 4.
fn has_expired_v4(head: &Parts, now_ms: u64) -> Option<bool> {
    let query = s3::query(head);
    let signed = BasicTime::parse(query.get("X-Amz-Date")?)?;
    let end = signed
        .0
        .saturating_add(query.get("X-Amz-Expires")?.parse().ok()?);
    Some(end < BasicTime::from_timestamp(Timestamp::from_millis(now_ms)).0)
}

async fn authenticate(
    gateway: &Gateway,
    host: &Host,
    head: &Parts,
    caller: Caller,
    is_reported: bool,
) -> Result<(Caller, Option<ChunkVerifier>), AwsError> {
    let (identity, now_ms) = (host.identity(), host.now_ms());
    let Some(signature) = sigv4::parse(&head.uri, &head.headers)? else {
        let url = PresignedV2::parse(head).ok_or_else(|| {
            AwsError::access_denied(
                "Anonymous access is not supported. Sign the request or use a presigned URL.",
            )
        })?;
        let principal =
            find_principal(identity, &url.access_key, url.token.as_deref(), now_ms).await?;
        url.verify(head, &principal.signing_key_v2())?;
        return Ok((caller.authenticated_as(principal, is_reported), None));
    };
    signature.check_service("s3")?;
    let terms = signature.check_params(
        &head.uri,
        &head.headers,
        BasicTime::from_timestamp(Timestamp::from_millis(now_ms)),
    )?;
    let principal = find_principal(
        identity,
        &signature.access_key,
        terms.token.as_deref(),
        now_ms,
    )
    .await?;
    let mut hosts: Vec<_> = gateway.names(head).collect();
    // A host name that selects the bucket must be signed itself; the public name cannot replace it.
    if head.extensions.get::<HostedBucket>().is_some() {
        hosts.truncate(1);
    }
    let verifier = signature.verify_s3(head, &terms, principal.signing_key(&signature), &hosts)?;
    Ok((
        caller.authenticated_as(principal, is_reported),
        Some(verifier),
    ))
}
