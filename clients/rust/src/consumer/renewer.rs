//! Renews, checkpoints and releases a lease. Each held lease has one task, which is its only writer, so every write
//! knows the previous counter.
//!
//! A lease that was not renewed within its duration counts as lost. The duration is measured on this worker's clock
//! from before the request was sent, so no other worker can take the lease earlier.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior};
use tracing::{info, warn};

use super::lease::{Change, Lease};
use super::table::{Table, WriteError};
use crate::backoff::Backoff;
use crate::position::Checkpoint;

/// A request to the renewal task.
#[derive(Debug)]
pub(crate) enum LeaseRequest {
    /// Write this change and report the result.
    Write(Change, oneshot::Sender<Result<Checkpoint, LeaseLost>>),
}

/// The lease has expired or was taken by another worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the shard lease has expired or was taken by another worker")]
pub struct LeaseLost;

/// Renews a newly acquired lease until it is lost, finished or released, or the request channel closes.
///
/// `held` is true until then. `since` is when the request that acquired the lease was sent.
pub(crate) async fn renew_lease(
    table: Table,
    lease: Lease,
    since: Instant,
    duration: Duration,
    mut requests: mpsc::Receiver<LeaseRequest>,
    held: watch::Sender<bool>,
) {
    let mut renewer = LeaseRenewer {
        table,
        lease,
        duration,
        valid_until: since + duration,
    };
    // Allows three attempts per lease duration.
    let mut beat = tokio::time::interval(duration / 3);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    beat.reset();
    loop {
        tokio::select! {
            request = requests.recv() => {
                // The reader panicked or was aborted. Let the lease expire.
                let Some(LeaseRequest::Write(change, reply)) = request else { return };
                let last = matches!(change, Change::End(_) | Change::Release);
                let written = renewer.write(&change).await;
                if last || written.is_err() {
                    held.send_replace(false);
                }
                // The requester may have been dropped.
                let _ = reply.send(written.map(|()| renewer.lease.checkpoint.clone()));
                if last || written.is_err() {
                    return;
                }
            }
            _ = beat.tick() => {
                if renewer.write(&Change::Renew).await.is_err() {
                    held.send_replace(false);
                    return;
                }
            }
        }
    }
}

struct LeaseRenewer {
    table: Table,
    lease: Lease,
    duration: Duration,
    valid_until: Instant,
}

impl LeaseRenewer {
    /// Retries until the write is confirmed or the lease is lost.
    async fn write(&mut self, change: &Change) -> Result<(), LeaseLost> {
        let mut backoff = Backoff::default();
        loop {
            let started = Instant::now();
            let timeout = self.valid_until.saturating_duration_since(started);
            if timeout.is_zero() {
                warn!(
                    lease = self.lease.key,
                    "the lease could not be renewed in time"
                );
                return Err(LeaseLost);
            }
            // A lost response must not use up all the remaining time.
            let timeout = timeout.min(self.duration / 3);
            let desired =
                change.apply(&self.lease, self.lease.owner.as_deref().unwrap_or_default());
            match self.table.write(&self.lease, change, timeout).await {
                Ok(lease) => {
                    self.written(lease, started);
                    return Ok(());
                }
                Err(WriteError::Lost(Some(now))) if *now == desired => {
                    // An attempt whose response was lost succeeded: only this worker writes under its name.
                    self.written(*now, started);
                    return Ok(());
                }
                Err(WriteError::Lost(Some(now)))
                    if now.owner == self.lease.owner && now.counter == desired.counter =>
                {
                    // An earlier write succeeded although its response was lost. Retry on top of it.
                    self.lease = *now;
                }
                Err(WriteError::Lost(_)) => {
                    info!(lease = self.lease.key, "another worker took the lease");
                    return Err(LeaseLost);
                }
                Err(WriteError::Failed(error)) => {
                    warn!(lease = self.lease.key, %error, "failed to update the lease; retrying");
                    let left = self.valid_until.saturating_duration_since(Instant::now());
                    tokio::time::sleep(backoff.next().min(left)).await;
                }
            }
        }
    }

    fn written(&mut self, lease: Lease, started: Instant) {
        self.lease = lease;
        self.valid_until = started + self.duration;
    }
}
