//! Limits the sockets in use: on a node, for failing endpoints, and for one host. Accounts share each limit fairly.
//!
//! A hanging endpoint holds a socket until its timeout. All failing endpoints together therefore get only some of the
//! sockets, and each host gets few.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use levada_capacity::{FairSemaphore, Permit as FairPermit};
use levada_types::{AccountId, boxed};
use thiserror::Error;

use crate::limits::{SOCKET_WAIT_MAX, SOCKETS_FAILING_MAX, SOCKETS_MAX, SOCKETS_PER_HOST_MAX};

tokio::task_local! {
    static ACCOUNT: AccountId;
}

/// Charges the sockets that `work` uses to `account`. All other requests together count as one account.
pub fn on_behalf_of<F: Future>(account: AccountId, work: F) -> impl Future<Output = F::Output> {
    ACCOUNT.scope(account, work)
}

/// The health of an endpoint, based on recent attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EndpointHealth {
    /// The endpoint responds, or has not been tried yet.
    #[default]
    Healthy,
    /// The endpoint failed several times in a row.
    Failing,
}

/// No socket became free in time.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("timed out waiting for a free socket: too many deliveries are in flight")]
pub struct NoSocket;

/// The sockets of a node. Clones share them.
#[derive(Clone, Debug)]
pub struct Sockets {
    all: FairSemaphore,
    failing: FairSemaphore,
    hosts: Arc<Mutex<HashMap<String, FairSemaphore>>>,
}

/// A permit to use a socket, which is released on drop.
#[derive(Debug)]
pub struct Permit {
    _permits: (Option<FairPermit>, FairPermit, FairPermit),
}

impl Default for Sockets {
    fn default() -> Self {
        Self {
            all: FairSemaphore::new(SOCKETS_MAX),
            failing: FairSemaphore::new(SOCKETS_FAILING_MAX),
            hosts: Arc::default(),
        }
    }
}

impl Sockets {
    /// Waits for a socket to a host. The scarcest permits are acquired first, so that a waiting attempt holds none that
    /// others could use.
    #[boxed]
    pub async fn acquire(&self, host: &str, health: EndpointHealth) -> Result<Permit, NoSocket> {
        let account = ACCOUNT.try_with(|account| *account).ok();
        let acquired = tokio::time::timeout(SOCKET_WAIT_MAX, async {
            let failing = match health {
                EndpointHealth::Healthy => None,
                EndpointHealth::Failing => Some(self.failing.acquire(account, 1).await),
            };
            let host_permit = self.host_semaphore(host).acquire(account, 1).await;
            Permit {
                _permits: (failing, host_permit, self.all.acquire(account, 1).await),
            }
        });
        acquired.await.map_err(|_| NoSocket)
    }

    /// Sockets in use.
    pub fn in_use(&self) -> usize {
        self.all.held()
    }

    fn host_semaphore(&self, host: &str) -> FairSemaphore {
        let mut hosts = self.hosts.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(semaphore) = hosts.get(host) {
            return semaphore.clone();
        }
        // Unused hosts are removed before the table grows.
        if hosts.len() == hosts.capacity() {
            hosts.retain(|_, semaphore| semaphore.is_shared());
        }
        let semaphore = FairSemaphore::new(SOCKETS_PER_HOST_MAX);
        hosts.insert(host.to_owned(), semaphore.clone());
        semaphore
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Acquires sockets until none is left.
    async fn exhaust(
        sockets: &Sockets,
        host: impl Fn(usize) -> String,
        health: EndpointHealth,
    ) -> Vec<Permit> {
        let mut permits = Vec::new();
        while let Ok(permit) = sockets.acquire(&host(permits.len()), health).await {
            permits.push(permit);
        }
        permits
    }

    #[tokio::test(start_paused = true)]
    async fn one_account_gets_at_most_half_of_each_limit() {
        for (hosts, health, limit) in [
            (1, EndpointHealth::Healthy, SOCKETS_PER_HOST_MAX),
            (usize::MAX, EndpointHealth::Failing, SOCKETS_FAILING_MAX),
            (usize::MAX, EndpointHealth::Healthy, SOCKETS_MAX),
        ] {
            let (sockets, host) = (Sockets::default(), |index: usize| {
                (index % hosts).to_string()
            });
            let first = exhaust(&sockets, host, health).await;
            let second = on_behalf_of(AccountId::default(), exhaust(&sockets, host, health)).await;
            assert_eq!([first.len(), second.len()], [limit / 2, limit / 4]);
            let healthy = sockets.acquire("other", EndpointHealth::Healthy).await;
            assert_eq!(healthy.is_ok(), limit < SOCKETS_MAX);
        }
    }

    #[tokio::test]
    async fn unused_hosts_are_removed() {
        let sockets = Sockets::default();
        for host in 0..1_000 {
            sockets
                .acquire(&host.to_string(), EndpointHealth::Healthy)
                .await
                .unwrap();
        }
        assert!(sockets.hosts.lock().unwrap().len() < 10);
    }
}
