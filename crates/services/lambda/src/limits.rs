//! Lambda's limits and timeouts.

use std::time::Duration;

/// Maximum size of a synchronous request or response.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 6 * 1024 * 1024;
/// Maximum size of an asynchronous event.
pub(crate) const ASYNC_PAYLOAD_BYTES_MAX: usize = 1024 * 1024;
/// Maximum size of the event for a batch from a queue or a stream: 6 MB, as on AWS.
pub(crate) const BATCH_EVENT_BYTES_MAX: usize = 6_000_000;
/// Maximum size of an invocation record that is sent to a function. It fits a request, a response and their context.
pub(crate) const FUNCTION_RECORD_BYTES_MAX: usize = 2 * ASYNC_PAYLOAD_BYTES_MAX + 4_096;
/// Maximum size of a tumbling window's state. A larger state ends the window early, because it must fit in a
/// checkpoint.
pub(crate) const WINDOW_STATE_BYTES_MAX: usize = 300 * 1024;
/// Maximum number of filters per event source mapping. AWS allows five, and ten on request.
pub(crate) const FILTERS_MAX: usize = 10;
/// How long a worker's poll waits for a job.
pub(crate) const POLL_TIMEOUT: Duration = Duration::from_secs(20);
/// How much longer a poll waits if its worker is reserved.
pub(crate) const RESERVED_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long a synchronous invocation waits for a worker.
pub(crate) const WORKER_WAIT_MAX: Duration = Duration::from_secs(10);
/// How long a synchronous invocation waits if no worker is expected, in case a host or supervisor has just been
/// started.
pub(crate) const FIRST_WORKER_WAIT_MAX: Duration = Duration::from_secs(1);
/// How long jobs wait for a supervisor to return before a function host runs them.
pub(crate) const HOST_TAKEOVER_DELAY: Duration = Duration::from_secs(3);
/// How long a disconnected worker has to reconnect before its job fails.
pub(crate) const RECONNECT_GRACE: Duration = Duration::from_millis(500);
/// How long jobs wait for their version's dedicated workers to return before they use the shared group.
pub(crate) const EMPTY_GROUP_TTL: Duration = Duration::from_secs(60);
/// Added to a function's timeout, so that the supervisor can report the timeout itself.
pub(crate) const TIMEOUT_GRACE: Duration = Duration::from_secs(5);
/// The interval of the heartbeats that the node with a busy worker's connection sends to the function's owner.
pub(crate) const WORKER_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// After this many missed heartbeats, a worker's job counts as lost.
pub(crate) const MISSED_HEARTBEATS_MAX: u32 = 5;
/// Maximum workers of one function.
pub(crate) const WORKERS_MAX: usize = 10_000;

/// Maximum size of the recent logs that are retained per function.
pub(crate) const LOG_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of functions per account and region.
pub(crate) const FUNCTIONS_MAX: usize = 10_000;
/// Maximum number of layer versions per account and region.
pub(crate) const LAYER_VERSIONS_MAX: usize = 1_000;
/// Maximum number of concurrent invocations of one function at the external endpoint.
pub(crate) const EXTERNAL_CONCURRENCY_MAX: usize = 64;
pub(crate) const TIMEOUT_SECS_DEFAULT: u32 = 3;
pub(crate) const MEMORY_MB_DEFAULT: u32 = 128;
