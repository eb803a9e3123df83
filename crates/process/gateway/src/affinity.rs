//! Keeps the requests of one admin session, such as a backup, on one node behind a load balancer.
//!
//! A response names its node, and the client repeats the name in its next requests. Any other node responds with status 421 and
//! closes the connection, so that the retry is balanced again.

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use levada_host::web::response::{self, HttpResponse};

use crate::front::Gateway;

const MISDIRECTED: &str = "the node that started this operation is not reachable through the endpoint; run the command again, or specify one node with --endpoint";

const NODE: HeaderName = HeaderName::from_static("x-levada-node");

fn node_id(gateway: &Gateway) -> Option<HeaderValue> {
    Some(gateway.host().ok()?.broker().node().0.into())
}

/// The response to a request for another node.
pub(crate) fn reject_misdirected(gateway: &Gateway, headers: &HeaderMap) -> Option<HttpResponse> {
    (Some(headers.get(NODE)?) != node_id(gateway).as_ref()).then(|| {
        response::closing(response::json_error(
            StatusCode::MISDIRECTED_REQUEST,
            MISDIRECTED,
        ))
    })
}

pub(crate) fn with_node_id(gateway: &Gateway, mut response: HttpResponse) -> HttpResponse {
    response
        .headers_mut()
        .extend(node_id(gateway).map(|id| (NODE, id)));
    response
}
