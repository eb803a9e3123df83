//! Retries of requests to a destination, and the reasons why a delivery attempt stops.

use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _, Shared};
use levada_worker::{Failures, RetryPolicy};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::info;

use crate::model::{Progress, StreamKey};
use crate::workers::context::WorkerContext;

/// The delays between attempts.
pub(crate) const RETRY: RetryPolicy =
    RetryPolicy::new(Duration::from_secs(1), Duration::from_secs(120));
/// How long a request in flight may still take after its destination was updated.
const UPDATE_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// Why an attempt ended before its batch was complete.
#[derive(Debug)]
pub(crate) enum AttemptError {
    /// The attempt failed and left no unconfirmed object, so the remaining records may get new keys.
    Failed(String),
    /// An unconfirmed object may exist, so the next attempt must use the same keys.
    Uncertain(String),
    /// The destination was updated, or another batch needs the memory.
    Interrupted,
}

/// Watches for a version of the destination that is newer than `version`.
#[derive(Clone)]
pub(crate) struct Updates {
    pub(crate) versions: watch::Receiver<u64>,
    pub(crate) version: u64,
}

impl Updates {
    pub(crate) fn is_updated(&self) -> bool {
        *self.versions.borrow() > self.version
    }

    pub(crate) async fn updated(&self) {
        let mut versions = self.versions.clone();
        // An error means that the worker is about to be aborted.
        if versions
            .wait_for(|version| *version > self.version)
            .await
            .is_err()
        {
            std::future::pending::<()>().await;
        }
    }

    /// Runs a request. If the destination is updated meanwhile, the request is abandoned after a grace period.
    pub(crate) async fn run<T>(&self, request: impl Future<Output = T>) -> Result<T, AttemptError> {
        tokio::select! {
            response = request => Ok(response),
            () = async { self.updated().await; sleep(UPDATE_GRACE_PERIOD).await } => Err(AttemptError::Interrupted),
        }
    }
}

/// The retries since the destination last accepted a request. As on AWS, waits for a response do not use up the retry duration.
pub(crate) struct Attempts {
    pub(crate) updates: Updates,
    /// The destination's retry duration.
    pub(crate) retry_ms: u64,
    /// The number of requests sent with the current records.
    pub(crate) count: u32,
    /// Completes when another worker is waiting for the memory that the current attempt has reserved.
    pub(crate) contended: Shared<BoxFuture<'static, ()>>,
    failures: u32,
    paused: Duration,
    resume_at: Instant,
}

impl Attempts {
    pub(crate) fn new(updates: Updates) -> Self {
        Self {
            updates,
            retry_ms: 0,
            count: 0,
            contended: std::future::pending().boxed().shared(),
            failures: 0,
            paused: Duration::ZERO,
            resume_at: Instant::now(),
        }
    }

    pub(crate) fn reset(&mut self) {
        *self = Self {
            retry_ms: self.retry_ms,
            contended: self.contended.clone(),
            ..Self::new(self.updates.clone())
        };
    }

    /// Waits for the current retry delay to elapse, or for an update.
    pub(crate) async fn wait_for_backoff(&self) {
        tokio::select! {
            () = sleep_until(self.resume_at) => {}
            () = self.updates.updated() => {}
        }
    }

    /// Reports an error and waits for the next attempt. Returns false once the retry duration is used up.
    pub(crate) async fn retry(
        &mut self,
        context: &WorkerContext,
        stream_key: &StreamKey,
        reason: &str,
        retry_after: Option<Duration>,
    ) -> Result<bool, AttemptError> {
        let next = RETRY
            .with_age(Duration::from_millis(self.retry_ms))
            .next(Failures {
                retry_after,
                ..Failures::new(self.failures + 1, self.paused)
            });
        if let Ok(pause) = next {
            if self.paused.is_zero() {
                info!(stream = %stream_key, reason, "the destination did not accept records; retrying");
            }
            Progress::store_error(&context.broker, stream_key, reason).await;
            self.failures += 1;

            self.paused += pause;
            self.resume_at = Instant::now() + pause;
            tokio::select! {
                () = self.wait_for_backoff() => {}
                () = self.contended.clone() => return Err(AttemptError::Interrupted),
            }
        }
        if self.updates.is_updated() {
            return Err(AttemptError::Interrupted);
        }
        Ok(next.is_ok())
    }
}
