//! Counts request and response bodies against their connection and the node's memory pool.
//!
//! An HTTP/1 connection has one request at a time, so the connection limit bounds the memory of small bodies. An HTTP/2
//! connection can have a thousand, so much smaller bodies are counted there.

use std::sync::Arc;

use levada_capacity::{MemoryPool, Permit, Work};
use levada_types::AccountId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits::{
    CONNECTION_BODIES_BYTES_MAX, CONNECTION_RESPONSES_BYTES_MAX, H2_SMALL_BYTES_MAX,
    MEMORY_WAIT_MAX, SMALL_BYTES_MAX,
};

/// The bytes that one connection may hold in one direction.
#[derive(Debug)]
pub struct ConnectionLimit {
    permits: Arc<Semaphore>,
    /// A larger reservation counts with this size.
    bytes_max: usize,
    kind: Work,
}

impl ConnectionLimit {
    fn new(kind: Work, bytes_max: usize) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(bytes_max)),
            bytes_max,
            kind,
        }
    }

    /// The limit for request bodies.
    pub fn for_bodies() -> Self {
        Self::new(Work::Bodies, CONNECTION_BODIES_BYTES_MAX)
    }

    /// The limit for responses.
    pub fn for_responses() -> Self {
        Self::new(Work::Responses, CONNECTION_RESPONSES_BYTES_MAX)
    }

    /// The budget of a request whose account is not known yet.
    pub const fn budget<'a>(&'a self, pool: &'a MemoryPool, is_h2: bool) -> RequestBudget<'a> {
        RequestBudget {
            connection: self,
            pool,
            account: None,
            is_h2,
        }
    }

    fn count(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.min(self.bytes_max)).unwrap_or(u32::MAX)
    }

    fn try_acquire(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.permits)
            .try_acquire_many_owned(self.count(bytes))
            .ok()
    }
}

/// Waits for memory for a request. A small request needs none.
pub async fn reserve(
    pool: &MemoryPool,
    kind: Work,
    account: Option<AccountId>,
    bytes: usize,
) -> Result<Option<Permit>, Full> {
    if bytes <= SMALL_BYTES_MAX {
        return Ok(None);
    }
    let permit = pool
        .work(kind)
        .acquire_within(account, bytes, MEMORY_WAIT_MAX)
        .await;
    permit.map(Some).ok_or(Full)
}

/// Reserved bytes, which are released on drop.
#[derive(Debug)]
pub struct Share {
    connection: Option<OwnedSemaphorePermit>,
    node: Permit,
}

impl Share {
    /// Merges another reservation of the same budget into this one.
    pub fn join(&mut self, other: Self) {
        match (&mut self.connection, other.connection) {
            (Some(own), Some(other)) => own.merge(other),
            (own @ None, other) => *own = other,
            (Some(_), None) => {}
        }
        self.node.merge(other.node);
    }
}

/// No memory is available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full;

/// Where one request reserves memory.
#[derive(Clone, Copy, Debug)]
pub struct RequestBudget<'a> {
    connection: &'a ConnectionLimit,
    pool: &'a MemoryPool,
    account: Option<AccountId>,
    is_h2: bool,
}

impl RequestBudget<'_> {
    /// Charges an account's share. Requests without an account have one share together.
    #[must_use]
    pub const fn for_account(self, account: Option<AccountId>) -> Self {
        Self { account, ..self }
    }

    pub(super) const fn is_h2(&self) -> bool {
        self.is_h2
    }

    /// Whether a body of this size is exempt from the budget.
    pub const fn is_small(&self, bytes: usize) -> bool {
        bytes
            <= if self.is_h2 {
                H2_SMALL_BYTES_MAX
            } else {
                SMALL_BYTES_MAX
            }
    }

    /// Like [`reserve`], for this request's account.
    pub async fn reserve(&self, kind: Work, bytes: usize) -> Result<Option<Permit>, Full> {
        reserve(self.pool, kind, self.account, bytes).await
    }

    /// Reserves `bytes` without waiting, even if they are small.
    pub fn take(&self, bytes: usize) -> Result<Share, Full> {
        Ok(Share {
            connection: Some(self.connection.try_acquire(bytes).ok_or(Full)?),
            node: self
                .pool
                .work(self.connection.kind)
                .try_acquire(self.account, bytes)
                .ok_or(Full)?,
        })
    }

    /// Counts bytes that exist already, so that later requests wait.
    pub(super) fn charge(&self, bytes: usize) -> Share {
        Share {
            connection: self.connection.try_acquire(bytes),
            node: self
                .pool
                .work(self.connection.kind)
                .charge(self.account, bytes),
        }
    }

    /// Reserves `bytes` for a response whose records are already in memory, unless they are small.
    pub async fn wait_for(&self, bytes: usize) -> Result<Option<Share>, Full> {
        if self.is_small(bytes) {
            return Ok(None);
        }
        if let Ok(share) = self.take(bytes) {
            return Ok(Some(share));
        }
        let pending = self.pool.work(Work::PendingResponses);
        let _records = pending.try_acquire(self.account, bytes).ok_or(Full)?;
        // Boxed, because waiting is rare and would otherwise enlarge every request's future.
        Box::pin(self.wait(bytes)).await.map(Some)
    }

    /// Counts a response that is already encoded. Waiting would hold its memory uncounted, so without memory, a large
    /// response to a read is dropped and the caller throttled. Any other is sent, because its request has taken effect.
    pub fn admit(&self, bytes: usize, is_read: bool) -> Result<Option<Share>, Full> {
        if self.is_small(bytes) {
            Ok(None)
        } else if is_read && bytes > SMALL_BYTES_MAX {
            self.take(bytes).map(Some)
        } else {
            Ok(Some(self.charge(bytes)))
        }
    }

    /// Enlarges `share` if a response exceeds the `estimate` that was reserved for it.
    pub fn correct(&self, share: &mut Option<Share>, estimate: usize, bytes: usize) {
        match share {
            _ if bytes <= estimate || self.is_small(bytes) => {}
            Some(share) => share.join(self.charge(bytes - estimate)),
            None => *share = Some(self.charge(bytes)),
        }
    }

    pub(super) async fn wait(&self, bytes: usize) -> Result<Share, Full> {
        let both = async {
            let connection = Arc::clone(&self.connection.permits)
                .acquire_many_owned(self.connection.count(bytes));
            Share {
                connection: connection.await.ok(),
                node: self
                    .pool
                    .work(self.connection.kind)
                    .acquire(self.account, bytes)
                    .await,
            }
        };
        tokio::time::timeout(MEMORY_WAIT_MAX, both)
            .await
            .map_err(|_| Full)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservation_is_limited_by_connection_and_process_budgets() {
        let pool = MemoryPool::default();
        // Bodies can take 24 bytes, and one account about half of that.
        pool.work(Work::Bodies).resize(|_| 48);
        let connections = [(); 2].map(|()| ConnectionLimit::new(Work::Bodies, 10));
        let [one, other] = connections.each_ref().map(|own| own.budget(&pool, true));
        let mut share = one.take(6).unwrap();
        share.join(one.take(4).unwrap());
        assert_eq!(one.take(1).unwrap_err(), Full);
        assert_eq!(
            other.take(6).unwrap_err(),
            Full,
            "the account's share is exhausted"
        );
        let rest = other.take(4).unwrap();
        drop(share);
        assert!(
            one.take(100).is_ok(),
            "an oversized request is charged the connection's whole budget"
        );
        drop(rest);
        assert_eq!(pool.work(Work::Bodies).held(), 0);
    }

    #[test]
    fn bytes_above_the_estimate_are_charged() {
        let (connection, pool) = (ConnectionLimit::for_responses(), MemoryPool::default());
        let budget = connection.budget(&pool, false);
        let mut share = None;
        budget.correct(&mut share, 10, SMALL_BYTES_MAX);
        assert!(share.is_none());
        budget.correct(&mut share, 10, SMALL_BYTES_MAX + 1);
        assert_eq!(pool.work(Work::Responses).held(), SMALL_BYTES_MAX + 1);
        budget.correct(&mut share, SMALL_BYTES_MAX + 1, 100_000);
        assert_eq!(pool.work(Work::Responses).held(), 100_000);
    }

    #[tokio::test(start_paused = true)]
    async fn response_waits_for_memory_until_timeout() {
        let connection = ConnectionLimit::new(Work::Responses, 1 << 20);
        let pool = MemoryPool::default();
        let budget = connection.budget(&pool, false);
        assert!(budget.wait_for(SMALL_BYTES_MAX).await.unwrap().is_none());
        let first = budget.wait_for(1 << 20).await.unwrap();
        let (second, ()) = tokio::join!(budget.wait_for(1 << 20), async { drop(first) });
        assert!(second.unwrap().is_some());
        let held = budget.wait_for(1 << 20).await.unwrap();
        assert!(held.is_some());
        assert_eq!(budget.wait_for(1 << 20).await.unwrap_err(), Full);
    }
}
