//! The in-memory state that requests and workers share on one node.

use std::sync::atomic::AtomicU64;

use levada_host::fair::JobSlots;
use tokio::sync::Notify;

use crate::registry::Registry;

pub(crate) struct State {
    pub(crate) registry: Registry,
    /// Wakes the supervisor when a request has started an operation.
    pub(crate) operation_started: Notify,
    /// Limits the requests that hold a parsed template.
    pub(crate) template_permits: JobSlots,
    pub(crate) metrics: Metrics,
}

/// Counters of stack operations, for the metrics page.
#[derive(Default)]
pub(crate) struct Metrics {
    pub(crate) running: AtomicU64,
    pub(crate) succeeded: AtomicU64,
    pub(crate) failed: AtomicU64,
}
