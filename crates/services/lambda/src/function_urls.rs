//! Serves function URLs: `/_function-urls/ACCOUNT/REGION/NAME[:ALIAS]/PATH`.
//!
//! While authentication is enforced, the URL's `AuthType` and the function's policy decide who may call it.

mod event;
mod response;

use http::request::Parts;
use http::{HeaderValue, StatusCode};
use levada_host::auth::access::AccessRequest;
use levada_host::web::body::{self, BodyError};
use levada_host::web::endpoint::{Authenticator, Denial, EndpointRequest, Verifier};
use levada_host::web::response::{HttpResponse, closing, meter};
use levada_host::{Caller, Host};
use levada_wire::{AwsError, Fault};
use percent_encoding::percent_decode_str;

use crate::dispatch::dispatcher::{Dispatcher, InvokeError};
use crate::format::new_id;
use crate::limits::PAYLOAD_BYTES_MAX;
use crate::model::lookup;
use crate::model::name::{FunctionRef, ResourceKey};
use crate::model::policy::{INVOKE_URL_ACTION, URL_AUTH_TYPE_KEY};
use crate::model::version::{Resolved, Routing};
use crate::shapes::FunctionUrlAuthType;
use crate::trace::InvocationTrace;

pub(crate) const URL_PREFIX: &str = "/_function-urls/";

type Rejection = (StatusCode, &'static str);

const FORBIDDEN: Rejection = (StatusCode::FORBIDDEN, "Forbidden");
const NOT_PUBLIC: Rejection = (
    StatusCode::FORBIDDEN,
    "Forbidden: with the AuthType NONE the function's policy must allow lambda:InvokeFunctionUrl to the principal *",
);
const NOT_FOUND: Rejection = (StatusCode::NOT_FOUND, "The function URL does not exist.");
const THROTTLED: Rejection = (
    StatusCode::TOO_MANY_REQUESTS,
    "The function has no available worker. Check that `levada functions host` or `levada functions run` is running.",
);
const OVER_QUOTA: Rejection = (
    StatusCode::TOO_MANY_REQUESTS,
    "Rate exceeded: the account has reached a quota. Retry later.",
);
const UNAVAILABLE: Rejection = (StatusCode::SERVICE_UNAVAILABLE, "Service Unavailable");

/// Splits a URL's path into the function and the path that the function receives.
fn parse_path(path: &str) -> Option<(FunctionRef, String)> {
    let mut segments = path.strip_prefix(URL_PREFIX)?.splitn(4, '/');
    let (account, region) = (
        segments.next()?.parse().ok()?,
        segments.next()?.parse().ok()?,
    );
    let name = percent_decode_str(segments.next()?).decode_utf8_lossy();
    let mut parts = name.splitn(2, ':');
    let key = ResourceKey::new(account, &region, parts.next()?);
    let rest = percent_decode_str(segments.next().unwrap_or_default()).decode_utf8_lossy();
    Some((FunctionRef::new(&key, parts.next()), format!("/{rest}")))
}

pub(crate) async fn serve(
    host: &Host,
    dispatcher: &Dispatcher,
    request: EndpointRequest<'_>,
) -> HttpResponse {
    let (head, authenticator): (&Parts, _) = (request.head, request.authenticator);
    let Some((target, path)) = parse_path(head.uri.path()) else {
        return closing(response::error(NOT_FOUND));
    };
    let (resolved, verifier) = match admit(host, &target, authenticator).await {
        Ok(admitted) => admitted,
        Err(rejection @ (status, reason)) => {
            if status == StatusCode::FORBIDDEN {
                audit_denial(authenticator, &target, None, reason).await;
            }
            return closing(response::error(rejection));
        }
    };
    let body = match body::collect(request.body, request.body_budget, PAYLOAD_BYTES_MAX).await {
        Ok(body) => body,
        Err(error) => {
            let status = match error {
                BodyError::TooLong => StatusCode::PAYLOAD_TOO_LARGE,
                BodyError::MemoryExhausted => StatusCode::TOO_MANY_REQUESTS,
                BodyError::TooSlow | BodyError::Incomplete => StatusCode::BAD_REQUEST,
            };
            return closing(response::error((
                status,
                "Failed to read the request body.",
            )));
        }
    };
    let mut signer = None;
    if let Some(verify) = verifier
        && let Err(error) = verify(&body.bytes)
            .and_then(|verified| authorize(host, &signer.insert(verified).0, &resolved))
    {
        let caller = signer.as_ref().map(|(caller, _)| caller);
        audit_denial(authenticator, &target, caller, &error.message).await;
        return response::error(FORBIDDEN);
    }
    let account = signer
        .as_ref()
        .map_or(target.key.account, |(caller, _)| caller.account);
    if host
        .quotas
        .admit_endpoint_request(account, body.bytes.len())
        .is_err()
    {
        return response::error(OVER_QUOTA);
    }
    // An event takes several times the memory of its body, so it is built only after authorization.
    let id = new_id();
    let event = event::UrlRequest {
        id: &id,
        function: &target.key.name,
        head,
        path: &path,
        body: &body.bytes,
        address: request.address,
        signer,
        now_ms: host.now_ms(),
    }
    .into_event();
    drop(body);
    let mut response = match dispatcher
        .invoke(
            &resolved,
            &id,
            event,
            None,
            ("", &InvocationTrace::default()),
        )
        .await
    {
        Ok(outcome) if !outcome.is_error => response::from_payload(&outcome.payload),
        Ok(_) => response::error((StatusCode::BAD_GATEWAY, "Internal Server Error")),
        Err(InvokeError::Route(_)) => response::error(UNAVAILABLE),
        Err(_) => response::error(THROTTLED),
    };
    meter(&mut response, &host.quotas, account);
    if let Ok(id) = HeaderValue::try_from(id) {
        response.headers_mut().insert("x-amzn-requestid", id);
    }
    response
}

/// Records a denial in the audit log, with the detailed reason that the response omits.
async fn audit_denial(
    authenticator: &dyn Authenticator,
    target: &FunctionRef,
    caller: Option<&Caller>,
    reason: &str,
) {
    let denial = Denial {
        action: "InvokeFunctionUrl",
        caller,
        region: &target.key.region,
        parameters: vec![("functionName", target.arn())],
        reason,
    };
    authenticator.audit_denial(denial).await;
}

/// Makes the checks that precede reading the body. Returns a verifier if the request must be signed.
async fn admit<'a>(
    host: &Host,
    target: &FunctionRef,
    authenticator: &'a dyn Authenticator,
) -> Result<(Resolved, Option<Verifier<'a>>), Rejection> {
    let is_enforced = host.is_auth_enforced().await.map_err(|_| UNAVAILABLE)?;
    let alias = target.qualifier.as_deref();
    let found = lookup(host.broker(), || {
        let resolved = Resolved::find(host.broker(), target, Routing::Weighted)?;
        Some((resolved.function.url(alias)?.auth_type, resolved))
    });
    let (auth_type, resolved) = found.await.map_err(|_| UNAVAILABLE)?.ok_or(NOT_FOUND)?;
    let verifier = match auth_type {
        _ if !is_enforced => None,
        FunctionUrlAuthType::None if resolved.function.policy(alias).allows_public_url() => None,
        FunctionUrlAuthType::None => return Err(NOT_PUBLIC),
        FunctionUrlAuthType::AwsIam => match authenticator.identify().await {
            Ok(verifier) => Some(verifier),
            Err(error) if error.fault == Fault::Receiver => return Err(UNAVAILABLE),
            Err(_) => return Err(FORBIDDEN),
        },
    };
    Ok((resolved, verifier))
}

/// The caller's policies or the function's must allow the call; across accounts, both.
fn authorize(host: &Host, caller: &Caller, resolved: &Resolved) -> Result<(), AwsError> {
    let (target, function) = (&resolved.target, &resolved.function);
    let policy = function.policy(target.scope()).document();
    let request = AccessRequest {
        action: INVOKE_URL_ACTION,
        resource: &target.arn(),
        owner: target.key.account,
        keys: &[(URL_AUTH_TYPE_KEY, "AWS_IAM")],
        tags: Some(&function.tags),
    };
    host.access
        .permit_with_policy(caller, policy.as_deref(), request)
}
