//! The interface to the node's health checks, metrics, status and admin operations. The server implements it; the
//! gateway only handles HTTP.

use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;
use levada_host::admin::{AdminResult, ViewError};
use serde_json::{Value, json};

/// The future of an admin operation.
pub type Operation = Pin<Box<dyn Future<Output = AdminResponse> + Send>>;

/// The response to an admin operation.
#[derive(Debug)]
pub struct AdminResponse {
    /// The HTTP status.
    pub status: u16,
    /// The body's media type.
    pub content_type: &'static str,
    /// The body.
    pub body: Bytes,
}

impl AdminResponse {
    /// A JSON response.
    pub fn json(status: u16, document: &Value) -> Self {
        Self {
            status,
            content_type: "application/json",
            body: document.to_string().into(),
        }
    }

    /// An error response with a message.
    pub fn failed(status: u16, why: &str) -> Self {
        Self::json(status, &json!({ "error": why }))
    }

    /// The node does not belong to a cluster yet.
    pub fn no_cluster_yet() -> Self {
        Self::failed(
            503,
            "the node is waiting for the other nodes of its cluster",
        )
    }
}

impl From<ViewError> for AdminResponse {
    fn from(error: ViewError) -> Self {
        Self::failed(error.status(), &error.to_string())
    }
}

impl From<AdminResult> for AdminResponse {
    fn from(result: AdminResult) -> Self {
        match result {
            Ok(document) => Self::json(200, &document),
            Err(error) => error.into(),
        }
    }
}

/// The node's admin interface. The server implements it, and the gateway calls it for `GET /health/*`, `/metrics` and
/// `/_levada/status`, and for `POST /_levada/...`.
pub trait Admin: Send + Sync + 'static {
    /// Whether the node is ready to serve clients. The error gives the reason.
    fn ready(&self) -> Result<(), String>;

    /// Whether a load balancer should send requests to the node, or else why not.
    fn serving(&self) -> Result<(), String> {
        self.ready()
    }

    /// Like [`Self::ready`] until that has succeeded once, and then like [`Self::serving`]. Kubernetes uses one probe
    /// both to gate rollouts and to select a Service's endpoints.
    fn ready_then_serving(&self) -> Result<(), String> {
        self.ready()
    }
    /// The page of `/metrics`, in Prometheus's text format.
    fn metrics(&self) -> String;
    /// The document of `/_levada/status`, in JSON.
    fn status(&self) -> String;
    /// Executes the operation of `POST /_levada/<name>`; `body` is JSON. The operation is declared in
    /// `node_operations.rs`, and the caller has already been authorized.
    fn operate(&self, name: &str, body: Bytes) -> Operation;
}
