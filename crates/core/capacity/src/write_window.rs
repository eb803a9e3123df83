//! Bounds the bytes that are being written to the cluster at one time.
//!
//! All partitions share a node's log and its links, so each request and each heartbeat waits behind every write in flight.

use std::pin::pin;
use std::time::Duration;

use tokio::time::timeout;

use crate::{FairSemaphore, Holder, Permit};

/// How long a write counts. A slower one may be waiting for a partition without a leader, and must not block others.
const HOLD_MAX: Duration = Duration::from_secs(1);

/// Writes in flight, which accounts share fairly.
#[derive(Debug)]
pub struct WriteWindow {
    bytes: FairSemaphore,
    /// A larger write counts with this size, so that it leaves capacity for other accounts.
    charge_max: usize,
}

impl WriteWindow {
    /// Creates a window of this size, of which one account gets about half.
    pub fn new(bytes: usize) -> Self {
        Self {
            bytes: FairSemaphore::new(bytes),
            charge_max: bytes / 4,
        }
    }

    /// Runs `write` once the window has capacity for it.
    pub async fn run<T>(
        &self,
        holder: impl Into<Holder>,
        bytes: usize,
        write: impl Future<Output = T>,
    ) -> T {
        let permit = self
            .bytes
            .acquire(holder, bytes.clamp(1, self.charge_max))
            .await;
        run_write(permit, write).await.0
    }
}

/// Runs `write` while it holds `permit`. Returns the permit too, unless the write was so slow that it had to release it.
pub async fn run_write<T>(permit: Permit, write: impl Future<Output = T>) -> (T, Option<Permit>) {
    let mut write = pin!(write);
    if let Ok(result) = timeout(HOLD_MAX, &mut write).await {
        return (result, Some(permit));
    }
    drop(permit);
    (write.await, None)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::FutureExt as _;
    use futures::future::join_all;
    use levada_types::AccountId;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stalled_writes_delay_only_their_own_account_temporarily() {
        let (window, started) = (WriteWindow::new(4 << 20), Cell::new(0));
        let [busy, other] = [1, 2].map(|number| AccountId::from_number(number).unwrap());
        let stalled = || async {
            started.set(started.get() + 1);
            std::future::pending::<()>().await;
        };
        let mut writes = join_all((0..10).map(|_| window.run(busy, usize::MAX, stalled())));
        assert!((&mut writes).now_or_never().is_none());
        assert_eq!(started.get(), 2);
        assert!(
            window
                .run(other, usize::MAX, async {})
                .now_or_never()
                .is_some()
        );
        assert!(timeout(HOLD_MAX * 3 / 2, &mut writes).await.is_err());
        assert_eq!(started.get(), 4);
    }
}
