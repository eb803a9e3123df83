//! Access control for admin operations (`POST /_levada/...`).
//!
//! If authentication is enforced, an operator is a user of the default account (`admin_dispatch.rs`) with a `levada:...`
//! permission, or a caller with the token from the node's data directory. A configured backup token permits only
//! backups. Otherwise, callers on the loopback are trusted. To stop cross-site requests from a local browser, the body
//! must be declared as JSON, which requires a CORS preflight. To stop a local proxy from lending its address to remote
//! clients, forwarded requests are rejected.

use std::net::SocketAddr;

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderName, StatusCode, Uri, header};
use serde_json::{Value, json};

use levada_identity::AuthMode;
use levada_wire::AwsError;

use crate::admin::AdminResponse;
use crate::admin_dispatch::OperationRequest;
use crate::front::Gateway;
use crate::options::{AdminCallers, GatewayOptions};
use levada_host::Caller;
use levada_host::auth::secrets::constant_time_eq;
use levada_host::web::hostnames::{host_of, is_loopback};
use levada_host::web::response::{self, HttpResponse};

const PREFIX: &str = "/_levada/";
const JSON: &str = "application/json";
const OUTBOX: &str = "/_levada/outbox";
/// Headers that show that a request came through a proxy or from a web page.
const PROXY_OR_BROWSER_HEADERS: [HeaderName; 4] = [
    HeaderName::from_static("x-real-ip"),
    header::FORWARDED,
    HeaderName::from_static("x-forwarded-for"),
    header::ORIGIN,
];

/// The header with the token that permits backups, and nothing else, from other machines.
pub const BACKUP_TOKEN: HeaderName = HeaderName::from_static("x-levada-backup-token");
/// The name prefix of backup operations.
const BACKUP_PREFIX: &str = "backup/";

/// The header with the token from the node's data directory.
pub const OPERATOR_TOKEN: HeaderName = HeaderName::from_static("x-levada-operator-token");

/// The client's address, and whether its connection uses TLS.
pub(crate) type Source = (SocketAddr, bool);

/// Authenticates and authorizes the caller of an operation that the gateway serves itself.
///
/// # Errors
/// Returns the error response if authentication is enforced and the caller is not permitted.
#[expect(clippy::result_large_err, reason = "the error is the response")]
pub(crate) async fn operator(
    gateway: &Gateway,
    source: Source,
    head: &Parts,
    body: &Bytes,
    name: &str,
) -> Result<(), HttpResponse> {
    match authenticate(gateway, source, head, body, name).await? {
        Some(caller) => gateway
            .authorize_operation(name, &caller)
            .await
            .map_err(to_http_response),
        None => Ok(()),
    }
}

/// Authenticates the caller of the operation `name`, and executes it with `input`. `body` is the signed request body.
pub(crate) async fn operate(
    gateway: &Gateway,
    source: Source,
    (head, body): (&Parts, &Bytes),
    (name, input): (&str, &Bytes),
) -> HttpResponse {
    let request = OperationRequest {
        name,
        caller: None,
        head,
        body: input,
        peer: source.0.ip(),
    };
    match authenticate(gateway, source, head, body, name).await {
        Ok(caller) => {
            let caller = caller.as_ref();
            to_http_response(
                gateway
                    .operate(OperationRequest { caller, ..request })
                    .await,
            )
        }
        Err(rejection) => {
            gateway.audit_operation(request, Err(None)).await;
            rejection
        }
    }
}

/// Returns None for a token, and where callers are not authenticated.
#[expect(clippy::result_large_err, reason = "the error is the response")]
async fn authenticate(
    gateway: &Gateway,
    (peer, is_tls): Source,
    head: &Parts,
    body: &Bytes,
    name: &str,
) -> Result<Option<Caller>, HttpResponse> {
    let is_sent = |token: &str| has_token(token, &OPERATOR_TOKEN, &head.headers);
    let backups = gateway.options.backup_token.as_ref();
    let is_backup = name.starts_with(BACKUP_PREFIX)
        && backups.is_some_and(|token| has_token(&token.0, &BACKUP_TOKEN, &head.headers));
    if is_backup || gateway.operator_token().is_some_and(is_sent) {
        return Ok(None);
    }
    // The node can finish starting between this check and the operation, which would then run without authorization.
    if gateway.identity().is_err() && !WITHOUT_MAJORITY.contains(&name) {
        return Err(to_http_response(AdminResponse::no_cluster_yet()));
    }
    if must_wait_for_mode(gateway, name) {
        gateway.started().await;
        if must_wait_for_mode(gateway, name) {
            return Err(response::json_error(
                StatusCode::SERVICE_UNAVAILABLE,
                MODE_UNCONFIRMED,
            ));
        }
    }
    match gateway.identity() {
        Ok(identity) if identity.mode() == AuthMode::Enforce => {}
        _ => return Ok(None),
    }
    let claim = gateway.claim(head).await;
    let proved = claim.and_then(|claim| claim.prove(gateway, head, Some(body), SIGNING_NAME));
    let proved = proved.map_err(|error| authentication_error(&error))?;
    let principal =
        proved.ok_or_else(|| authentication_error(&AwsError::missing_authentication_token()))?;
    let caller = Caller::from_request(
        &head.uri,
        &head.headers,
        None,
        &gateway.options.shared,
        is_tls,
        peer.ip(),
    );
    Ok(Some(caller.authenticated_as(principal, false)))
}

/// Operations that a node which starts without a majority must still serve.
const WITHOUT_MAJORITY: &[&str] = &[
    "/metrics",
    "cluster/step-down",
    "doctor",
    "report",
    "status",
];
/// The error for an operation that [must wait](must_wait_for_mode).
pub(crate) const MODE_UNCONFIRMED: &str = "this node has not reached a majority of the members since it started; retry, or see `levada cluster status`";

/// Whether the node would admit any caller to `name` under an unconfirmed auth mode: the cluster may have switched to
/// `enforce`.
pub(crate) fn must_wait_for_mode(gateway: &Gateway, name: &str) -> bool {
    let identity = gateway.identity();
    !WITHOUT_MAJORITY.contains(&name)
        && identity
            .is_ok_and(|identity| !identity.is_settled() && identity.mode() != AuthMode::Enforce)
}

/// The service name in the signatures of admin operations.
const SIGNING_NAME: &str = "levada";

fn authentication_error(error: &AwsError) -> HttpResponse {
    let why = error.message.lines().next().unwrap_or_default();
    response::json_error(
        StatusCode::FORBIDDEN,
        &format!(
            "{why} Admin operations require the access key of an authorized user (set AWS_PROFILE, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY), or the operator-token file in the node's data directory (set LEVADA_DATA_DIR)"
        ),
    )
}

/// Whether `header` contains `token`. The comparison takes constant time.
fn has_token(token: &str, header: &HeaderName, headers: &HeaderMap) -> bool {
    let sent = headers.get(header);
    constant_time_eq(token, sent.map_or(&[][..], |value| value.as_bytes()))
}

/// The addresses from which this operation is allowed. A valid backup token allows backups from any address.
pub(crate) fn allowed_callers(
    options: &GatewayOptions,
    name: &str,
    headers: &HeaderMap,
) -> AdminCallers {
    let token = options.backup_token.as_ref();
    if name.starts_with(BACKUP_PREFIX)
        && token.is_some_and(|token| has_token(&token.0, &BACKUP_TOKEN, headers))
    {
        AdminCallers::All
    } else {
        options.admin_callers
    }
}

/// The operation that a path names.
pub(crate) fn operation_name(path: &str) -> Option<&str> {
    path.strip_prefix(PREFIX)
}

/// Serves a GET of metrics, status, the outbox or an outbox entry, after checking access. People and tests read emails
/// from the outbox. Returns `None` for other paths.
pub(crate) async fn view(gateway: &Gateway, source: Source, head: &Parts) -> Option<HttpResponse> {
    if let Some(page) = gateway.page(head.uri.path()) {
        return Some(match check_read_access(gateway, source, head).await {
            Some(rejection) => rejection,
            None => page,
        });
    }
    let (name, query) = view_operation(&head.uri)?;
    Some(
        match check_source(gateway.options.admin_callers, source.0, &head.headers) {
            Some(rejection) => response::closing(rejection),
            None => operate(gateway, source, (head, &Bytes::new()), (name, &query)).await,
        },
    )
}

/// Returns an error response if the caller may not read metrics and status while authentication is enforced. Local
/// callers always may; remote ones need the metrics token or a user's access key.
async fn check_read_access(
    gateway: &Gateway,
    source: Source,
    head: &Parts,
) -> Option<HttpResponse> {
    let is_here = check_source(AdminCallers::Loopback, source.0, &head.headers).is_none()
        && !names_public_host(gateway, head);
    let token = gateway.options.metrics_token.as_ref();
    let is_token = token.is_some_and(|token| {
        has_token(
            &format!("Bearer {}", token.0),
            &header::AUTHORIZATION,
            &head.headers,
        )
    });
    if is_here || is_token {
        return None;
    }
    let name = head.uri.path().trim_start_matches(PREFIX);
    operator(gateway, source, head, &Bytes::new(), name)
        .await
        .err()
}

/// Whether the request is addressed to the host in `public_url`. A proxy on this machine must pass that host on for signatures
/// to match, even if it adds no header of its own.
fn names_public_host(gateway: &Gateway, head: &Parts) -> bool {
    let Some(public) = &gateway.public_host else {
        return false;
    };
    let header = head
        .headers
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    let named = head
        .uri
        .authority()
        .map(|authority| authority.as_str())
        .or(header);
    !is_loopback(public) && named.is_some_and(|named| host_of(named) == *public)
}

/// Converts an operation's response to HTTP.
pub(crate) fn to_http_response(response: AdminResponse) -> HttpResponse {
    let status = StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response::page(status, response.content_type, response.body)
}

/// The operation that a GET stands for, and its body.
fn view_operation(uri: &Uri) -> Option<(&'static str, Bytes)> {
    let behind = uri.path().strip_prefix(OUTBOX)?;
    let (name, query) = match behind.strip_prefix('/') {
        Some(id) if !id.is_empty() => ("outbox/show", json!({ "id": id })),
        None if !behind.is_empty() => return None,
        _ => {
            let pairs = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
            let pairs = pairs.map(|(name, value)| (name.into_owned(), Value::from(value)));
            ("outbox/list", Value::Object(pairs.collect()))
        }
    };
    Some((name, query.to_string().into()))
}

/// Returns an error response if the request's source or content type does not permit admin operations.
pub(crate) fn check_access(
    callers: AdminCallers,
    peer: SocketAddr,
    headers: &HeaderMap,
) -> Option<HttpResponse> {
    let is_json = headers
        .get(header::CONTENT_TYPE)
        .is_some_and(|value| value.as_bytes().starts_with(JSON.as_bytes()));
    check_source(callers, peer, headers).or_else(|| {
        (!is_json).then(|| {
            response::json_error(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "the request body must be JSON, with Content-Type application/json",
            )
        })
    })
}

/// The same check without the content type, for requests that have no body.
fn check_source(
    callers: AdminCallers,
    peer: SocketAddr,
    headers: &HeaderMap,
) -> Option<HttpResponse> {
    let forbidden = |why: &str| Some(response::json_error(StatusCode::FORBIDDEN, why));
    let is_here = peer.ip().to_canonical().is_loopback();
    if callers == AdminCallers::Loopback {
        if !is_here {
            return forbidden(
                "admin operations are accepted only from localhost; run the command on the node, or set admin.callers to \"all\" if only operators can reach this port",
            );
        }
        if PROXY_OR_BROWSER_HEADERS
            .iter()
            .any(|name| headers.contains_key(name))
        {
            return forbidden(
                "admin requests from a proxy or a browser are not accepted; connect to the node directly",
            );
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;
    use levada_host::Token;

    fn status(callers: AdminCallers, peer: &str, headers: &[(HeaderName, &'static str)]) -> u16 {
        let headers = headers
            .iter()
            .map(|(name, value)| (name.clone(), HeaderValue::from_static(value)))
            .collect();
        check_access(callers, peer.parse().unwrap(), &headers).map_or(200, |a| a.status().as_u16())
    }

    #[test]
    fn operations_require_a_local_caller_and_a_json_body() {
        let json = (header::CONTENT_TYPE, "application/json; charset=utf-8");
        let passed_on = (header::FORWARDED, "for=10.0.0.9");
        let (here, there) = ("127.0.0.1:5", "10.0.0.1:5");
        use AdminCallers::{All, Loopback};
        let only_json = std::slice::from_ref(&json);
        for peer in [here, "[::1]:5", "[::ffff:127.0.0.1]:5"] {
            assert_eq!(status(Loopback, peer, only_json), 200, "{peer}");
        }
        assert_eq!(status(Loopback, here, &[]), 415);
        assert_eq!(status(Loopback, there, only_json), 403);
        assert_eq!(
            status(Loopback, here, &[json.clone(), passed_on.clone()]),
            403
        );
        assert_eq!(
            status(
                Loopback,
                here,
                &[json.clone(), (header::ORIGIN, "http://evil")]
            ),
            403
        );
        assert_eq!(status(All, there, &[json, passed_on]), 200);
        assert_eq!(operation_name("/_levada/cluster/add"), Some("cluster/add"));
        assert_eq!(operation_name("/"), None);
    }

    #[test]
    fn backup_token_permits_only_backup_operations() {
        let options = |token: Option<&str>| GatewayOptions {
            backup_token: token.map(|token| Token(token.to_owned())),
            ..GatewayOptions::default()
        };
        let sent = |token: &'static str| {
            HeaderMap::from_iter([(BACKUP_TOKEN, HeaderValue::from_static(token))])
        };
        use AdminCallers::{All, Loopback};
        for (requested, name, token, callers) in [
            (Some("right"), "backup/start", "right", All),
            (Some("right"), "backup/start", "wrong", Loopback),
            (Some("right"), "backup/start", "", Loopback),
            (Some("right"), "backup/start", "right and more", Loopback),
            (Some("right"), "cluster/remove", "right", Loopback),
            (None, "backup/start", "", Loopback),
        ] {
            assert_eq!(
                allowed_callers(&options(requested), name, &sent(token)),
                callers,
                "{name} {token}"
            );
        }
        assert!(!format!("{:?}", options(Some("right"))).contains("right"));
    }

    #[test]
    fn outbox_urls_map_to_view_operations() {
        let view = |uri: &'static str| {
            let (name, body) = view_operation(&Uri::from_static(uri))?;
            Some((name, String::from_utf8(body.to_vec()).unwrap()))
        };
        let list = |query: &str| Some(("outbox/list", query.to_owned()));
        assert_eq!(view("/_levada/outbox"), list("{}"));
        assert_eq!(view("/_levada/outbox/"), list("{}"));
        let after = list(r#"{"after":"1/a"}"#);
        assert_eq!(view("/_levada/outbox?after=1%2Fa"), after);
        let one = Some(("outbox/show", r#"{"id":"1f"}"#.to_owned()));
        assert_eq!(view("/_levada/outbox/1f"), one);
        for other in ["/", "/_levada/queues/list", "/_levada/outboxes"] {
            assert_eq!(view(other), None, "{other}");
        }
    }
}
