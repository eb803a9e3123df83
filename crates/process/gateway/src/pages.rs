//! Responses that depend only on the request head: health checks, metrics, status, and early rejections.

use http::StatusCode;
use http::request::Parts;
use levada_host::web::is_read_only;
use levada_identity::{AuthMode, Identity};
use levada_wire::ApiRoute;
use levada_wire::AwsError;

use crate::admin_access;
use crate::connection::ConnectionInfo;
use crate::console;
use crate::front::Gateway;
use crate::welcome;
use levada_host::random;
use levada_host::web::response::{self, HttpResponse, TEXT};

impl Gateway {
    /// Returns the response to a request whose body need not be read.
    pub(crate) fn handle_by_head(
        &self,
        head: &Parts,
        info: ConnectionInfo,
        is_s3: bool,
    ) -> Option<HttpResponse> {
        // A bucket can be named `health` or `metrics`.
        let is_reading = is_read_only(&head.method) && !is_s3;
        let path = head.uri.path();
        let health = is_reading
            .then(|| self.health(path, head.uri.query()))
            .flatten();
        if info.is_for_health {
            let too_many = || response::page(StatusCode::SERVICE_UNAVAILABLE, TEXT, TOO_MANY);
            return Some(response::closing(health.unwrap_or_else(too_many)));
        }
        if health.is_some() {
            return health;
        }
        if let Some(response) = self.browsers.preflight(head) {
            return Some(response);
        }
        if is_reading && welcome::is_requested(head) {
            let ready = self.admin.ready();
            let is_open = self.is_open_to_readers();
            return Some(welcome::page(
                head,
                &self.options,
                info.is_tls,
                ready,
                is_open,
            ));
        }
        if let Some(why) = self.browsers.rejection_reason(head, info.is_tls) {
            return Some(response::closing(rejection_response(self, head, why)));
        }
        // If authentication is enforced, these pages are served later, after an access check.
        let is_open = self.is_open_to_readers();
        (is_reading && is_open).then(|| self.page(path)).flatten()
    }

    fn health(&self, path: &str, query: Option<&str>) -> Option<HttpResponse> {
        let (state, text) = match (path, query) {
            ("/health/live", _) => (Ok(()), "live\n"),
            ("/health/serving", _) => (self.admin.serving(), "serving\n"),
            ("/health/ready", Some("then=serving")) => (self.admin.ready_then_serving(), "ready\n"),
            ("/health/ready", _) => (self.admin.ready(), "ready\n"),
            _ => return crate::emulators::health(self, path, query),
        };
        Some(match state {
            Ok(()) => response::page(StatusCode::OK, TEXT, text),
            Err(why) => response::page(StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{why}\n")),
        })
    }

    /// Whether any caller may read the metrics and status of queues and members.
    fn is_open_to_readers(&self) -> bool {
        let mode = self.identity().map(Identity::mode);
        mode.unwrap_or_else(|_| self.options.auth.assumed()) != AuthMode::Enforce
    }

    /// The metrics or status page at `path`, if there is one.
    pub(crate) fn page(&self, path: &str) -> Option<HttpResponse> {
        const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";
        match path {
            "/metrics" => Some(response::page(
                StatusCode::OK,
                PROMETHEUS,
                self.admin.metrics(),
            )),
            "/_levada/status" => Some(response::page(
                StatusCode::OK,
                "application/json",
                self.admin.status(),
            )),
            _ => None,
        }
    }
}

/// The error message for a client beyond the connection limits.
const TOO_MANY: &str =
    "too many connections, in total or from this address; only /health is available\n";

/// An error response in the caller's protocol.
fn rejection_response(gateway: &Gateway, head: &Parts, why: String) -> HttpResponse {
    if admin_access::operation_name(head.uri.path()).is_some() {
        return response::json_error(StatusCode::FORBIDDEN, &why);
    }
    if console::is_for(head.uri.path()) {
        return response::page(StatusCode::FORBIDDEN, TEXT, format!("{why}\n"));
    }
    let request_id = random::uuid().text();
    let error = AwsError::access_denied(why);
    let encoded =
        ApiRoute::from_head(&gateway.apis, head).encode_error(&error, request_id.as_str());
    response::encoded(encoded, &request_id)
}
