//! Decides what handles a request: the gateway itself, the console, an admin operation, a service's endpoint or its API.

use std::net::SocketAddr;
use std::sync::Arc;

use http::request::Parts;
use http::{Method, Request, StatusCode};
use hyper::body::Incoming as IncomingBody;
use levada_host::web::memory::RequestBudget;
use levada_host::web::response::{self, HttpResponse};
use levada_host::web::{body, is_read_only};
use levada_wire::{BODY_BYTES_MAX, s3};

use crate::api_call::{self, Client};
use crate::connection::Connection;
use crate::front::Gateway;
use crate::limits::HEAD_BYTES_MAX;
use crate::{admin_access, affinity, browsers, console, endpoints, login, reset, streams};

/// Handles one request.
pub(crate) async fn handle(
    gateway: &Gateway,
    connection: &Arc<Connection>,
    peer: SocketAddr,
    request: Request<IncomingBody>,
) -> HttpResponse {
    let is_h2 = request.version() == http::Version::HTTP_2;
    let in_flight = connection.start_request(is_h2);
    let (head, body) = request.into_parts();
    if head_bytes(&head) > HEAD_BYTES_MAX {
        let status = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
        let response = response::closing(response::page(status, "text/plain", ""));
        return response::with_request_guard(response, in_flight);
    }
    let is_head = head.method == Method::HEAD;
    let info = connection.info();
    let is_s3 = s3::is_request(&head);
    let is_public = !info.is_for_health
        && !is_s3
        && endpoints::find(gateway, &head).is_some_and(|found| found.endpoint.allows_any_origin);
    // A public endpoint sets its own CORS headers, and the console has none.
    let has_cors = is_s3 || !(is_public || console::is_for(head.uri.path()));
    let origin = has_cors
        .then(|| gateway.browsers.configured_origin(&head.headers))
        .flatten();
    let mut response = match (!is_public)
        .then(|| gateway.handle_by_head(&head, info, is_s3))
        .flatten()
    {
        Some(response) => response,
        None => dispatch(gateway, connection, peer, head, body, is_h2, is_s3).await,
    };
    if let Some(origin) = origin {
        browsers::add_cors_headers(&mut response, origin);
    }
    if is_head {
        response = response::without_body(response);
    }
    if is_h2 {
        response = response::chunked_for_h2(response, streams::record_progress);
    }
    response::with_request_guard(response, in_flight)
}

/// The size of the request target and the headers. hyper limits only its read buffer, which can grow to twice the limit.
fn head_bytes(head: &Parts) -> usize {
    let target = head
        .uri
        .path_and_query()
        .map_or(0, |target| target.as_str().len());
    let headers = head
        .headers
        .iter()
        .map(|(name, value)| name.as_str().len() + value.len());
    target + headers.sum::<usize>()
}

/// Rare handlers are boxed: otherwise every request's future would be as large as the largest.
async fn dispatch(
    gateway: &Gateway,
    connection: &Connection,
    peer: SocketAddr,
    head: Parts,
    body: IncomingBody,
    is_h2: bool,
    is_s3: bool,
) -> HttpResponse {
    if !is_s3 && console::is_for(head.uri.path()) {
        let connection = (connection, is_h2);
        return Box::pin(console::handle(gateway, connection, peer, &head, body)).await;
    }
    let client = Client {
        connection,
        address: peer.ip(),
        info: connection.info(),
        body_budget: connection.body_budget(&gateway.process.memory, is_h2),
        response_budget: connection.response_budget(&gateway.process.memory, is_h2),
    };
    if is_s3 {
        return Box::pin(api_call::s3::handle(gateway, client, head, body)).await;
    }
    let source = (peer, client.info.is_tls);
    if reset::is_for(gateway, &head) {
        return Box::pin(reset::handle(
            gateway,
            source,
            &head,
            body,
            client.body_budget,
        ))
        .await;
    }
    if is_read_only(&head.method)
        && let Some(view) = Box::pin(admin_access::view(gateway, source, &head)).await
    {
        return view;
    }
    if head.method == Method::POST
        && let Some(name) = admin_access::operation_name(head.uri.path())
    {
        if login::is_operation(name) {
            return Box::pin(login::handle(gateway, client, name, &head, body)).await;
        }
        let callers = admin_access::allowed_callers(&gateway.options, name, &head.headers);
        return match admin_access::check_access(callers, peer, &head.headers) {
            Some(rejection) => response::closing(rejection),
            None => {
                Box::pin(operate(
                    gateway,
                    source,
                    &head,
                    name,
                    body,
                    client.body_budget,
                ))
                .await
            }
        };
    }
    // A starting node does not know its services' endpoints yet. Those that it knows do their own waiting.
    let mut endpoint = endpoints::find(gateway, &head);
    if endpoint.is_none() {
        gateway.started().await;
        endpoint = endpoints::find(gateway, &head);
    }
    match endpoint {
        Some(endpoint) => Box::pin(endpoint.serve(gateway, client, &head, body)).await,
        None if api_call::s3::is_unsigned_request(gateway, &head) => {
            Box::pin(api_call::s3::handle(gateway, client, head, body)).await
        }
        None => api_call::handle(gateway, client, head, body).await,
    }
}

/// Executes an admin operation.
async fn operate(
    gateway: &Gateway,
    source: admin_access::Source,
    head: &Parts,
    name: &str,
    body: IncomingBody,
    budget: RequestBudget<'_>,
) -> HttpResponse {
    let Ok(body) = body::collect(body, budget, BODY_BYTES_MAX).await else {
        let rejection =
            response::json_error(StatusCode::BAD_REQUEST, "failed to read the request body");
        return response::closing(rejection);
    };
    if let Some(response) = affinity::reject_misdirected(gateway, &head.headers) {
        return response;
    }
    let response = admin_access::operate(gateway, source, (head, &body.bytes), (name, &body.bytes));
    affinity::with_node_id(gateway, response.await)
}
