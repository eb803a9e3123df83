//! Lets a stopping node's workers finish or release their work (ADR 87).

use std::time::Duration;

use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
pub use tokio_util::task::task_tracker::TaskTrackerToken as WorkGuard;

/// How long work in flight may take before leadership is transferred. Work that finishes in this time is never repeated
/// by the next owner.
const FINISH_WORK_TIMEOUT: Duration = Duration::from_secs(2);
/// How long running invocations may continue after a shutdown starts. The whole shutdown fits in Kubernetes' default
/// grace period of 30 s.
const GRACE_PERIOD: Duration = Duration::from_secs(20);
/// How long workers may take after the grace period to release unfinished work and store their last results.
const RELEASE_WORK_TIMEOUT: Duration = Duration::from_secs(1);

/// The shutdown of one node's workers.
#[derive(Default)]
pub struct Shutdown {
    started: CancellationToken,
    expired: CancellationToken,
    deliveries: TaskTracker,
    long_work: TaskTracker,
}

impl Shutdown {
    /// Whether the shutdown has started, so that workers must not take new work.
    pub fn has_started(&self) -> bool {
        self.started.is_cancelled()
    }

    /// Waits for [`Self::has_started`].
    pub async fn started(&self) {
        self.started.cancelled().await;
    }

    /// Waits until the grace period has ended and workers must release their unfinished work.
    pub async fn expired(&self) {
        self.expired.cancelled().await;
    }

    /// Returns a guard that briefly delays the shutdown, for a delivery that another node can repeat from a checkpoint.
    pub fn track_delivery(&self) -> WorkGuard {
        self.deliveries.token()
    }

    /// Returns a guard that delays the shutdown for up to the grace period, for an invocation or received messages.
    pub fn track_long_work(&self) -> WorkGuard {
        self.long_work.token()
    }

    /// Stops new work and waits for work in flight. If long-running work remains after `FINISH_WORK_TIMEOUT`, awaits
    /// `step_down`, which lets other nodes take new work meanwhile.
    pub async fn run(&self, step_down: impl Future<Output = ()>) {
        let deadline = Instant::now() + GRACE_PERIOD;
        self.started.cancel();
        self.deliveries.close();
        self.long_work.close();
        let idle = async || {
            self.deliveries.wait().await;
            self.long_work.wait().await;
        };
        // A timeout is not an error: it starts the next phase.
        let _ = timeout(FINISH_WORK_TIMEOUT, idle()).await;
        if self.long_work.is_empty() {
            return;
        }
        tracing::info!(
            "waiting up to {} s for running invocations; send a second signal to stop immediately",
            GRACE_PERIOD.as_secs()
        );
        step_down.await;
        let _ = timeout_at(deadline, self.long_work.wait()).await;
        self.expired.cancel();
        let _ = timeout(RELEASE_WORK_TIMEOUT, idle()).await;
    }
}
