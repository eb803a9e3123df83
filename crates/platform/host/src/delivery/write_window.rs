//! Limits the bytes that routes are writing to the cluster at one time.
//!
//! All partitions share a node's log and its links, so each request waits behind every write in flight. The memory budgets
//! admit enough records to make requests time out.

use std::pin::pin;
use std::time::Duration;

use levada_outbound::FairSemaphore;
use levada_types::AccountId;
use tokio::time::timeout;

use crate::limits::ROUTE_WRITE_BYTES_MAX;

/// A larger write counts with this size, so that it leaves capacity for other accounts.
const CHARGE_BYTES_MAX: usize = ROUTE_WRITE_BYTES_MAX / 4;
/// How long a write counts. A slower one may be waiting for a partition without a leader, and must not block other routes.
const HOLD_MAX: Duration = Duration::from_secs(1);

/// The writes of a node's routes, which accounts share fairly.
pub struct WriteWindow(FairSemaphore);

impl Default for WriteWindow {
    fn default() -> Self {
        Self(FairSemaphore::new(ROUTE_WRITE_BYTES_MAX))
    }
}

impl WriteWindow {
    /// Runs `write` once the window has capacity for it. [`Host::deliver`](crate::Host::deliver) calls it itself.
    pub async fn run<T>(
        &self,
        account: AccountId,
        bytes: usize,
        write: impl Future<Output = T>,
    ) -> T {
        let bytes = bytes.clamp(1, CHARGE_BYTES_MAX);
        let permit = self.0.acquire(Some(account), bytes).await;
        let mut write = pin!(write);
        if let Ok(result) = timeout(HOLD_MAX, &mut write).await {
            return result;
        }
        drop(permit);
        write.await
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::FutureExt as _;
    use futures::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stalled_writes_delay_only_their_own_account_temporarily() {
        let (window, started) = (WriteWindow::default(), Cell::new(0));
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
