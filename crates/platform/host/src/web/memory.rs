//! Memory budgets for request and response bodies, for each connection and for the process.
//!
//! An HTTP/1 connection has one request at a time, so the connection limit bounds the memory of small bodies. An HTTP/2
//! connection can have a thousand, so much smaller bodies are counted there.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use crate::limits::{
    H2_SMALL_BYTES_MAX, MEMORY_WAIT_MAX, SHARD_READS_MAX, SMALL_BYTES_MAX, WAITING_BYTES_MAX,
    WORKING_BYTES_MAX,
};

/// A memory budget, with one permit for each byte.
pub type Memory = Arc<Semaphore>;

/// Creates a budget of `bytes_max` bytes.
pub fn memory(bytes_max: usize) -> Memory {
    Arc::new(Semaphore::new(bytes_max))
}

/// The process's budget for decompressed and decoded requests, with one permit for each byte.
static WORKING: Semaphore = Semaphore::const_new(WORKING_BYTES_MAX);

/// The process's budget for responses that are waiting for memory, with one permit for each byte.
static WAITING: Semaphore = Semaphore::const_new(WAITING_BYTES_MAX);

static SHARD_READS: Semaphore = Semaphore::const_new(SHARD_READS_MAX);

/// Waits until one more shard read may load records.
pub async fn reserve_shard_read() -> Result<SemaphorePermit<'static>, Full> {
    let permit = tokio::time::timeout(MEMORY_WAIT_MAX, SHARD_READS.acquire()).await;
    permit.ok().and_then(Result::ok).ok_or(Full)
}

/// Reserves the memory for decoding and handling a request, in arrival order. Small requests never wait.
pub async fn reserve_working(bytes: usize) -> Result<Option<SemaphorePermit<'static>>, Full> {
    if bytes <= SMALL_BYTES_MAX {
        return Ok(None);
    }
    let permits = u32::try_from(bytes.min(WORKING_BYTES_MAX)).map_err(|_| Full)?;
    // Boxed, to keep the timer out of every request's future.
    match Box::pin(tokio::time::timeout(
        MEMORY_WAIT_MAX,
        WORKING.acquire_many(permits),
    ))
    .await
    {
        Ok(Ok(permit)) => Ok(Some(permit)),
        _ => Err(Full),
    }
}

/// Reserved bytes, which are released on drop.
#[derive(Debug)]
pub struct Share {
    connection_permit: OwnedSemaphorePermit,
    process_permit: OwnedSemaphorePermit,
}

impl Share {
    /// Merges another reservation into this one.
    pub fn join(&mut self, other: Self) {
        self.connection_permit.merge(other.connection_permit);
        self.process_permit.merge(other.process_permit);
    }
}

/// The memory budget is exhausted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full;

/// The connection and process budgets from which one request reserves memory.
#[derive(Clone, Copy, Debug)]
pub struct RequestBudget<'a> {
    connection: &'a Memory,
    process: &'a Memory,
    /// The maximum reservation. A larger request is charged this amount.
    largest: usize,
    small: usize,
}

impl<'a> RequestBudget<'a> {
    /// Creates the budget for a connection that may hold `largest` bytes.
    pub const fn new(
        connection: &'a Memory,
        process: &'a Memory,
        largest: usize,
        is_h2: bool,
    ) -> Self {
        let small = if is_h2 {
            H2_SMALL_BYTES_MAX
        } else {
            SMALL_BYTES_MAX
        };
        Self {
            connection,
            process,
            largest,
            small,
        }
    }

    /// Whether a body of this size is exempt from the budget.
    pub const fn is_small(&self, bytes: usize) -> bool {
        bytes <= self.small
    }

    fn permits(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.min(self.largest)).unwrap_or(u32::MAX)
    }

    /// Reserves `bytes` without waiting, even if they are small.
    pub fn take(&self, bytes: usize) -> Result<Share, Full> {
        let permits = self.permits(bytes);
        let take = |memory: &Memory| Arc::clone(memory).try_acquire_many_owned(permits);
        Ok(Share {
            connection_permit: take(self.connection).map_err(|_| Full)?,
            process_permit: take(self.process).map_err(|_| Full)?,
        })
    }

    /// Reserves `bytes` unless they are small. Waits for capacity in FIFO order.
    pub async fn wait_for(&self, bytes: usize) -> Result<Option<Share>, Full> {
        if self.is_small(bytes) {
            return Ok(None);
        }
        match self.take(bytes) {
            Ok(share) => Ok(Some(share)),
            // Boxed, because waiting is rare and would otherwise enlarge every request's future.
            Err(Full) => Box::pin(self.wait(bytes)).await.map(Some),
        }
    }

    /// Counts a response that is already encoded. Waiting would hold its memory uncounted, so if the budget is
    /// exhausted, a large response to a read is dropped and the caller throttled. Any other is sent, because its
    /// request has taken effect.
    pub fn admit(&self, bytes: usize, is_read: bool) -> Result<Option<Share>, Full> {
        if self.is_small(bytes) {
            return Ok(None);
        }
        match self.take(bytes) {
            Err(Full) if is_read && bytes > SMALL_BYTES_MAX => Err(Full),
            taken => Ok(taken.ok()),
        }
    }

    /// Enlarges `share` if a response exceeds the `estimate` that was reserved for it and capacity is available, so
    /// that later responses wait.
    pub fn correct(&self, share: &mut Option<Share>, estimate: usize, bytes: usize) {
        if bytes <= estimate || self.is_small(bytes) {
            return;
        }
        let counted = if share.is_some() { estimate } else { 0 };
        if let Ok(more) = self.take(bytes - counted) {
            match share {
                Some(share) => share.join(more),
                None => *share = Some(more),
            }
        }
    }

    async fn wait(&self, bytes: usize) -> Result<Share, Full> {
        let permits = self.permits(bytes);
        let _waiting = WAITING.try_acquire_many(permits).map_err(|_| Full)?;
        let take = |memory: &Memory| Arc::clone(memory).acquire_many_owned(permits);
        let both = async {
            Ok(Share {
                connection_permit: take(self.connection).await.map_err(|_| Full)?,
                process_permit: take(self.process).await.map_err(|_| Full)?,
            })
        };
        let taken = tokio::time::timeout(MEMORY_WAIT_MAX, both).await;
        taken.unwrap_or(Err(Full))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservation_is_limited_by_connection_and_process_budgets() {
        let (one, other, process) = (memory(10), memory(10), memory(15));
        let one = RequestBudget::new(&one, &process, 10, true);
        let other = RequestBudget::new(&other, &process, 10, true);
        let mut share = one.take(6).unwrap();
        share.join(one.take(4).unwrap());
        assert_eq!(one.take(1).unwrap_err(), Full);
        assert_eq!(
            other.take(6).unwrap_err(),
            Full,
            "the process budget is exhausted"
        );
        let rest = other.take(5).unwrap();
        drop(share);
        assert!(
            one.take(100).is_ok(),
            "an oversized request is charged the connection's whole budget"
        );
        drop(rest);
        assert_eq!(process.available_permits(), 15);
    }

    #[test]
    fn bytes_above_the_estimate_are_charged() {
        let (connection, process) = (memory(1 << 20), memory(1 << 20));
        let budget = RequestBudget::new(&connection, &process, 1 << 20, false);
        let mut share = None;
        budget.correct(&mut share, 10, SMALL_BYTES_MAX);
        assert!(share.is_none());
        budget.correct(&mut share, 10, SMALL_BYTES_MAX + 1);
        assert_eq!(process.available_permits(), (1 << 20) - SMALL_BYTES_MAX - 1);
        budget.correct(&mut share, SMALL_BYTES_MAX + 1, 100_000);
        assert_eq!(process.available_permits(), (1 << 20) - 100_000);
    }

    #[tokio::test(start_paused = true)]
    async fn response_waits_for_memory_until_timeout() {
        let (connection, process) = (memory(1 << 20), memory(1 << 20));
        let budget = RequestBudget::new(&connection, &process, 1 << 20, false);
        assert!(budget.wait_for(SMALL_BYTES_MAX).await.unwrap().is_none());
        let first = budget.wait_for(1 << 20).await.unwrap();
        let (second, ()) = tokio::join!(budget.wait_for(1 << 20), async { drop(first) });
        assert!(second.unwrap().is_some());
        let held = budget.wait_for(1 << 20).await.unwrap();
        assert!(held.is_some());
        assert_eq!(budget.wait_for(1 << 20).await.unwrap_err(), Full);
    }
}
