//! The supervisor's requests to the nodes.
//!
//! A [`NodeClient`] belongs to one slot. It retries a failed request at the next endpoint, so every request here must be idempotent.

pub(crate) mod channel;
pub(crate) mod exchange;
pub(crate) mod requests;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use levada_client::{Client, Error, Request, Response};
use levada_types::Backoff;
use tokio::time::sleep;

use crate::limits::{REQUEST_TIMEOUT, RETRY_DELAY_MAX, RETRY_DELAY_MIN};
use crate::output::Output;

/// Whether every other request would fail too: the function is gone, or the caller lacks permission.
pub(crate) const fn is_fatal(error: &Error) -> bool {
    matches!(error.status(), Some(401 | 403 | 404)) || matches!(error, Error::Unexpected { .. })
}

/// The clients of all endpoints.
pub(crate) struct Nodes {
    clients: Vec<Client>,
    output: Output,
    has_failed: AtomicBool,
}

impl Nodes {
    pub(crate) fn new(clients: &[Client], output: Output) -> Self {
        // A proxy may buffer the exchange's endless request body.
        let configure = |client: &Client| {
            client
                .clone()
                .without_proxy()
                .with_read_timeout(REQUEST_TIMEOUT)
        };
        Self {
            clients: clients.iter().map(configure).collect(),
            output,
            has_failed: AtomicBool::new(false),
        }
    }

    /// The index wraps around.
    pub(crate) fn client(&self, index: usize) -> &Client {
        &self.clients[index % self.clients.len()]
    }
}

/// Sends one request at a time, and stays with the endpoint that last responded.
pub(crate) struct NodeClient {
    nodes: Arc<Nodes>,
    index: usize,
}

impl NodeClient {
    pub(crate) const fn new(nodes: Arc<Nodes>, index: usize) -> Self {
        Self { nodes, index }
    }

    /// Retries a request until it succeeds or fails permanently, and logs an outage.
    pub(crate) async fn send_with_retries(&mut self, request: &Request) -> Result<Response, Error> {
        let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        loop {
            let client = self.nodes.client(self.index);
            match client.send(request).await {
                Ok(response) => {
                    if self.nodes.has_failed.swap(false, Ordering::Relaxed) {
                        self.nodes
                            .output
                            .print(&format!("reconnected to {}", client.endpoint()));
                    }
                    return Ok(response);
                }
                Err(error) if error.is_retryable() => {
                    // A single failure, as when a node restarts, is not worth a line.
                    if backoff.has_failed() {
                        self.nodes.has_failed.store(true, Ordering::Relaxed);
                        self.nodes.output.print_failure(&error.with_node_hint());
                    }
                    self.index += 1;
                    sleep(backoff.next_jittered(rand::random())).await;
                }
                Err(error) => return Err(error),
            }
        }
    }
}
