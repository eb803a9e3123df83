//! Confirms that the local catalog is current, without a request to its leader for every invocation.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use levada_broker::RouteError;
use tokio::time::{Instant, timeout};

/// How long the local catalog counts as current after a catch-up. This is safe because a catalog write waits longer
/// than this for a node that does not respond.
const LEASE_TTL: Duration = Duration::from_millis(250);
/// The timeout for catching up with the catalog leader, which limits the delay added to an invocation.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

/// The start time of the last successful catch-up with the catalog leader.
#[derive(Default)]
pub(super) struct CatalogLease(Mutex<Option<Instant>>);

impl CatalogLease {
    fn lock(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the catalog contains every write that returned before this call. Runs `catch_up` only if the lease has
    /// expired.
    pub(super) async fn confirm(
        &self,
        catch_up: impl Future<Output = Result<(), RouteError>>,
    ) -> bool {
        let (now, confirmed_at) = (Instant::now(), *self.lock());
        if confirmed_at.is_some_and(|at| now < at + LEASE_TTL) {
            return true;
        }
        let is_confirmed = timeout(CONFIRM_TIMEOUT, catch_up).await == Ok(Ok(()));
        if is_confirmed {
            *self.lock() = Some(now);
        }
        is_confirmed
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn lagging_catalog_is_trusted_only_until_its_lease_expires() {
        let lease = CatalogLease::default();
        assert!(!lease.confirm(ready(Err(RouteError::Unavailable))).await);
        assert!(lease.confirm(ready(Ok(()))).await);
        assert!(lease.confirm(pending()).await);
        tokio::time::advance(LEASE_TTL).await;
        assert!(!lease.confirm(pending()).await);
    }
}
