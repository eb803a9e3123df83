//! The reset endpoint of `levada serve --dev`.
//!
//! A reset replaces the process, so the response redirects to a resource that the new process serves once it is ready.

use std::time::Duration;

use http::request::Parts;
use http::{HeaderValue, Method, StatusCode, header};
use hyper::body::Incoming;
use levada_host::web::body;
use levada_host::web::memory::RequestBudget;
use levada_host::web::response::{self, HttpResponse, TEXT};
use tokio::time::{sleep, timeout};

use crate::admin_access::{self, Source};
use crate::front::Gateway;

const PATH: &str = "/_levada/reset";
const LOCALSTACK_PATH: &str = "/_localstack/state/reset";
const BODY_BYTES_MAX: usize = 1_024;
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Idle connections close well within this time. The others accept no further requests.
const CLOSE_WAIT_MAX: Duration = Duration::from_millis(200);
const READY_WAIT_MAX: Duration = Duration::from_secs(600);

pub(crate) fn is_for(gateway: &Gateway, head: &Parts) -> bool {
    gateway.options.shared.is_dev && matches!(head.uri.path(), PATH | LOCALSTACK_PATH)
}

/// Unlike other admin operations, a reset is accepted from any address, because tests call from outside the node's container.
pub(crate) async fn handle(
    gateway: &Gateway,
    source: Source,
    head: &Parts,
    body: Incoming,
    budget: RequestBudget<'_>,
) -> HttpResponse {
    if let Err(error) = gateway.reject_web_pages(head, "Reset", "deletes all data") {
        return response::closing(response::json_error(StatusCode::FORBIDDEN, &error.message));
    }
    if head.method != Method::POST {
        return if wait_until(READY_WAIT_MAX, || gateway.admin.ready().is_ok()).await {
            response::page(StatusCode::OK, TEXT, "ready\n")
        } else {
            response::json_error(
                StatusCode::SERVICE_UNAVAILABLE,
                "the node is not ready; see its log",
            )
        };
    }
    let (Ok(body), (_, false)) = (body::collect(body, budget, BODY_BYTES_MAX).await, source) else {
        return response::closing(response::json_error(
            StatusCode::BAD_REQUEST,
            "send the reset to the plain HTTP port, without a body",
        ));
    };
    gateway.started().await;
    if let Err(denial) = admin_access::operator(gateway, source, head, &body.bytes, "reset").await {
        return denial;
    }
    gateway.reset_requested.notify_one();
    // After the response, no pooled connection of the client may reach the old state.
    gateway.process.drained().await;
    wait_until(CLOSE_WAIT_MAX, || gateway.metrics().connections() <= 1).await;
    let mut response = response::page(StatusCode::SEE_OTHER, TEXT, "reset\n");
    response
        .headers_mut()
        .insert(header::LOCATION, HeaderValue::from_static(PATH));
    response::closing(response)
}

async fn wait_until(time_max: Duration, condition: impl Fn() -> bool) -> bool {
    let polling = async {
        while !condition() {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(time_max, polling).await.is_ok()
}
