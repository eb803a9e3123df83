//! The shared runtime of all services' background workers. It does not depend on any service or target.
//!
//! [`reconcile`] starts a [`Worker`] for each route that the node owns, and [`run`] drives it. The worker reads a
//! [`QueueSource`] or a [`ShardSource`], follows a [`RetryPolicy`], and needs a [`Settled`] to delete a message or advance a checkpoint.
//!
//! [`drain_queue`], [`drain_stream`] and [`run_timers`] are complete workers that need only a handler.
//!
//! ADR 87 gives the reasons.

mod commit;
mod limits;
mod ordering;
mod reconciler;
mod retry;
mod route_watch;
mod source;
mod supervisor;
mod worker;

use std::sync::atomic::{AtomicBool, Ordering};

pub use commit::{Settled, delete};
pub use levada_broker::Shutdown;
pub use limits::BatchLimit;
pub use ordering::send_in_order;
pub use reconciler::{Routes, reconcile};
pub use retry::{Disposition, Failures, RetryPolicy};
pub use route_watch::{RouteWatch, RowReader};
pub use source::internal_queue::InternalQueue;
pub use source::queue::{
    LEASE, LEASE_RENEWAL, Message, QueueHandler, QueueSettings, QueueSource, RemoteQueue,
    drain_queue, receive_partition,
};
pub use source::stream::checkpoint::{Checkpoint, Progress, Start};
pub use source::stream::cursor::{ClosedShards, STALE_READ_CANARY, ShardSource, memory_needed};
pub use source::stream::drain_stream;
pub use source::stream::handler::{ShardBatch, ShardHandler, Stop, StreamReader, pause_holding};
pub use source::stream::lag::{Dependency, LagMeter};
pub use source::stream::records::{Pending, Position};
pub use source::timers::{NextTimer, Timer, TimerHandler, Timers, run_timers};
pub use supervisor::{Supervisor, publish};
pub use worker::{ConfigSource, Worker, run};

/// Makes [`compute`] run jobs on the calling thread. Only the simulator, which has one thread, sets it.
pub static COMPUTE_INLINE: AtomicBool = AtomicBool::new(false);

/// Runs a CPU-bound job on a blocking thread.
///
/// # Errors
/// The job panicked, or the runtime is shutting down.
pub async fn compute<T: Send + 'static>(
    job: impl FnOnce() -> T + Send + 'static,
) -> Result<T, tokio::task::JoinError> {
    if COMPUTE_INLINE.load(Ordering::Relaxed) {
        return Ok(job());
    }
    tokio::task::spawn_blocking(job).await
}
