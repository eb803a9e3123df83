//! The signals that an idle delivery worker waits for.

use std::sync::Arc;

use tokio::sync::{Notify, watch};

use super::limits::{CONTENDED_IDLE_TIMEOUT, IDLE_TIMEOUT};

/// Signals from the worker pool to one worker.
#[derive(Clone)]
pub(super) struct Wakeup {
    /// Notified when the worker's queue partition has messages.
    pub(super) messages: Arc<Notify>,
    /// True while queue partitions wait for a worker.
    pub(super) is_contended: watch::Receiver<bool>,
}

impl Wakeup {
    /// Resolves when a worker that has been idle since this call should exit.
    pub(super) async fn idle_timeout(&self) {
        tokio::time::sleep(CONTENDED_IDLE_TIMEOUT).await;
        let mut is_contended = self.is_contended.clone();
        let contended = async { is_contended.wait_for(|value| *value).await.is_ok() };
        let _ = tokio::time::timeout(IDLE_TIMEOUT - CONTENDED_IDLE_TIMEOUT, contended).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn idle_worker_exits_early_only_under_contention() {
        for (value, expected) in [(false, IDLE_TIMEOUT), (true, CONTENDED_IDLE_TIMEOUT)] {
            let (_pool, is_contended) = watch::channel(value);
            let wakeup = Wakeup {
                messages: Arc::default(),
                is_contended,
            };
            let started = tokio::time::Instant::now();
            wakeup.idle_timeout().await;
            assert_eq!(started.elapsed().as_secs(), expected.as_secs());
        }
    }
}
