//! The health endpoints of LocalStack and ElasticMQ, which existing Compose files and test fixtures poll.

use std::collections::BTreeMap;

use http::StatusCode;
use levada_host::web::response::{self, HttpResponse};
use serde_json::json;

use crate::front::Gateway;

pub(crate) fn health(gateway: &Gateway, path: &str, query: Option<&str>) -> Option<HttpResponse> {
    let is_ready = || gateway.admin.ready().is_ok();
    let (is_ok, document) = match (path, query) {
        // With a query, the request may be for a bucket named `health`.
        ("/_localstack/health", _) | ("/health", None) => (
            is_ready(),
            json!({"services": services(gateway), "edition": "levada"}),
        ),
        ("/_localstack/init/ready", _) => (true, json!({"completed": is_ready(), "scripts": []})),
        ("/_localstack/init", _) => (
            true,
            json!({"completed": {"BOOT": true, "START": true, "READY": is_ready(), "SHUTDOWN": false}, "scripts": []}),
        ),
        _ => return None,
    };
    let status = if is_ok {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    // Health checks search for text such as `"sqs": "running"`, including the space.
    let text = document.to_string().replace(':', ": ").replace(',', ", ");
    Some(response::page(status, "application/json", text))
}

/// Services are running before the init scripts have finished, because scripts wait for that state.
fn services(gateway: &Gateway) -> BTreeMap<&'static str, &'static str> {
    let state = if gateway.host().is_ok() {
        "running"
    } else {
        "starting"
    };
    let names = gateway.apis.iter().map(|api| match api.signing_name {
        "monitoring" => "cloudwatch",
        "dynamodb" if api.action("ListStreams").is_some() => "dynamodbstreams",
        name => name,
    });
    names.map(|name| (name, state)).collect()
}
