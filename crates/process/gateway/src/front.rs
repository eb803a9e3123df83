//! The state that all requests share.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use levada_broker::RouteError;
use levada_capacity::MemoryPool;
use levada_host::web::hostnames::url_host;
use levada_host::{Host, Process};
use levada_identity::Identity;
use levada_wire::Api;
use tokio::sync::{SetOnce, mpsc};

use crate::admin::Admin;
use crate::audit::Audit;
use crate::browsers::Browsers;
use crate::console::Console;
use crate::fairness::Fairness;
use crate::metrics::RequestMetrics;
use crate::options::GatewayOptions;

/// Handles HTTP requests.
pub struct Gateway {
    pub(crate) options: GatewayOptions,
    /// Known before the services start, so that even early errors are in the caller's protocol.
    pub(crate) apis: Vec<&'static Api>,
    /// Set when the node has joined its cluster.
    host: SetOnce<Arc<Host>>,
    /// The memory pool and the shutdown signal, to be shared with the [`Host`].
    pub process: Process,
    pub(crate) fairness: Fairness,
    /// Notified when a client requests the reset of a development node.
    pub reset_requested: tokio::sync::Notify,
    pub(crate) audit: Option<Arc<Audit>>,
    /// Proves that a caller can read the node's data directory.
    operator_token: OnceLock<String>,
    pub(crate) admin: Arc<dyn Admin>,
    pub(crate) browsers: Browsers,
    /// The host in `public_url`.
    pub(crate) public_host: Option<String>,
    metrics: Arc<RequestMetrics>,
    console: OnceLock<Arc<dyn Console>>,
}

impl std::fmt::Debug for Gateway {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Gateway")
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}

impl Gateway {
    /// Creates a gateway that serves only `admin` until it is [opened](Self::open). Also returns the records for the audit
    /// stream, if one is configured.
    pub fn new(
        options: GatewayOptions,
        apis: Vec<&'static Api>,
        admin: Arc<dyn Admin>,
        metrics: Arc<RequestMetrics>,
        memory: MemoryPool,
    ) -> (Self, Option<mpsc::Receiver<Bytes>>) {
        let (audit, records) = Audit::new(&options);
        let gateway = Self {
            browsers: Browsers::new(&options.cors_origins, options.shared.public_url.as_deref()),
            public_host: options.shared.public_url.as_deref().and_then(url_host),
            audit: audit.map(Arc::new),
            options,
            apis,
            host: SetOnce::new(),
            process: Process::new(memory),
            fairness: Fairness::new(std::thread::available_parallelism().map_or(1, usize::from)),
            reset_requested: tokio::sync::Notify::new(),
            operator_token: OnceLock::new(),
            admin,
            metrics,
            console: OnceLock::new(),
        };
        (gateway, records)
    }

    /// Starts dispatching to the host's services. Only the first call has an effect.
    pub fn open(&self, host: Arc<Host>) {
        if let Some(audit) = &self.audit {
            audit.attach(host.broker().clone());
            let _ = host.auditor.set(audit.clone());
        }
        self.fairness.sharing.attach(host.broker());
        let _ = self.host.set(host);
    }

    /// Permits admin operations for callers that send this token. Only the first call has an effect.
    pub fn set_operator_token(&self, token: String) {
        let _ = self.operator_token.set(token);
    }

    pub(crate) fn operator_token(&self) -> Option<&str> {
        self.operator_token.get().map(String::as_str)
    }

    /// Enables the console. Only the first call has an effect.
    pub fn enable_console(&self, console: Arc<dyn Console>) {
        let _ = self.console.set(console);
    }

    pub(crate) fn console(&self) -> Option<&Arc<dyn Console>> {
        self.console.get()
    }

    pub(crate) fn host(&self) -> Result<&Host, RouteError> {
        self.host
            .get()
            .map(Arc::as_ref)
            .ok_or(RouteError::Unavailable)
    }

    pub(crate) fn identity(&self) -> Result<&Identity, RouteError> {
        self.host().map(Host::identity)
    }

    /// Cluster time, or the wall clock until the node has joined its cluster.
    pub(crate) fn now_ms(&self) -> u64 {
        self.host()
            .map_or_else(|_| levada_types::clock::wall().as_millis(), Host::now_ms)
    }

    /// Waits while the node starts: a load balancer takes a moment to notice a restart, and an SDK's retries are over in a tenth
    /// of a second.
    pub(crate) async fn started(&self) {
        if !self.identity().is_ok_and(Identity::is_settled) {
            // Boxed, to keep the timers out of every request's future.
            Box::pin(async {
                tokio::select! {
                    () = async { self.host.wait().await.started().await } => {}
                    () = self.process.drained() => {}
                    () = tokio::time::sleep(self.options.shared.start_wait_max) => {}
                }
            })
            .await;
        }
    }

    pub(crate) fn metrics(&self) -> &RequestMetrics {
        &self.metrics
    }
}
