//! The delivery loop that service workers share. It knows no service and no destination.
//!
//! A service implements [`Worker`] and passes it to [`run`]. It reads shards with a [`ShardReader`], sizes requests with
//! a [`BatchLimit`], and needs a [`Settled`] to delete a message or advance a checkpoint.
//!
//! ADR 61 gives the reasons.

mod commit;
mod lease;
mod limits;
mod shard;
mod worker;

use std::sync::atomic::{AtomicBool, Ordering};

pub use commit::{Settled, delete};
pub use lease::{LEASE, LEASE_RENEWAL, with_lease};
pub use levada_broker::Shutdown;
pub use limits::{Backoff, BatchLimit};
pub use shard::{ClosedShards, STALE_READ_CANARY, ShardReader};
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
