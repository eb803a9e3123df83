//! Keeps received messages hidden for exactly as long as their worker is alive.

use std::sync::Arc;
use std::time::Duration;

use levada_broker::WorkGuard;
use levada_engine::proto::VisibilityResult;
use levada_host::delivery::{DeliveryError, Permit};
use levada_host::{Host, remote};
use levada_types::{Receipt, boxed};
use tokio::time::Instant;

use super::{Message, QueueSource};
use crate::limits::BatchLimit;

/// The visibility timeout with which workers receive. After a crash, their messages are retried within this time.
pub const LEASE: Duration = Duration::from_secs(15);
/// A lease outlasts a renewal that runs into the request timeout.
pub const LEASE_RENEWAL: Duration = Duration::from_secs(4);

/// Identifies the receive of a message.
#[derive(Clone)]
pub(super) enum Handle {
    Local(Receipt),
    Remote(Arc<str>),
}

impl Handle {
    pub(super) const fn local(&self) -> Option<Receipt> {
        match self {
            Self::Local(receipt) => Some(*receipt),
            Self::Remote(_) => None,
        }
    }

    fn remote(&self) -> Option<&str> {
        match self {
            Self::Local(_) => None,
            Self::Remote(handle) => Some(handle),
        }
    }
}

impl QueueSource {
    /// Hides messages for `timeout`, and returns for each whether its lease is lost. A timeout that a function has set takes precedence.
    #[boxed]
    pub(super) async fn hide(
        &self,
        host: &Host,
        handles: &[Handle],
        timeout: Duration,
    ) -> Result<Vec<bool>, DeliveryError> {
        let Some(queue) = self.queue() else {
            self.update_remote(host, handles, Some(timeout)).await?;
            return Ok(vec![false; handles.len()]);
        };
        let receipts: Vec<_> = handles.iter().filter_map(Handle::local).collect();
        let results = host
            .broker()
            .queues()
            .renew_visibility(queue, &receipts, timeout);
        let is_lost = |result| {
            matches!(
                result,
                VisibilityResult::NotInFlight | VisibilityResult::NotFound
            )
        };
        Ok(results.await?.into_iter().map(is_lost).collect())
    }

    /// Returns messages that were not attempted. Only a remote queue counts their receive.
    #[boxed]
    pub(super) async fn release(&self, host: &Host, handles: &[Handle]) {
        if let Some(queue) = self.queue() {
            let receipts: Vec<_> = handles.iter().filter_map(Handle::local).collect();
            host.broker().queues().release(queue.id, &receipts);
        } else {
            // After an error, the lease expires.
            let _ = self.hide(host, handles, Duration::ZERO).await;
        }
    }

    /// Hides the messages of a remote queue, or deletes them if there is no timeout.
    #[boxed]
    pub(super) async fn update_remote(
        &self,
        host: &Host,
        handles: &[Handle],
        timeout: Option<Duration>,
    ) -> Result<(), DeliveryError> {
        let handles: Vec<_> = handles.iter().filter_map(Handle::remote).collect();
        let (Self::Remote(queue), false) = (self, handles.is_empty()) else {
            return Ok(());
        };
        remote::Resource::from_route(host, &queue.route())?
            .hide_or_delete(&handles, timeout)
            .await
    }
}

/// A message in flight.
pub(super) struct Entry {
    pub(super) handle: Handle,
    pub(super) message: Message,
    /// Its share of the permit.
    pub(super) cost: usize,
}

impl Entry {
    /// Its size in a batch.
    pub(super) const fn size(&self) -> usize {
        self.message.body.len() + 1
    }
}

/// Messages in flight, in the order of their queue, with the permit for their memory.
pub(super) struct Lease {
    pub(super) source: QueueSource,
    pub(super) entries: Vec<Entry>,
    pub(super) permit: Permit,
    pub(super) renew_at: Instant,
    /// Keeps the node running until the messages are settled or released.
    pub(super) work: WorkGuard,
}

impl Lease {
    pub(super) fn handles(&self) -> Vec<Handle> {
        let handles = self.entries.iter().map(|entry| entry.handle.clone());
        handles.collect()
    }

    pub(super) fn size(&self) -> usize {
        self.entries.iter().map(Entry::size).sum()
    }

    /// The remaining capacity of a batch, or `None` if the batch is full.
    pub(super) fn space(&self, limit: BatchLimit) -> Option<BatchLimit> {
        let records = limit.records.saturating_sub(self.entries.len());
        let bytes = limit.bytes.saturating_sub(self.size());
        (records > 0 && bytes > 0).then_some(BatchLimit { records, bytes })
    }

    /// Whether the messages form one batch.
    pub(super) fn fits(&self, limit: BatchLimit) -> bool {
        limit.fit(&self.entries, Entry::size) == self.entries.len()
    }

    /// Removes the leading messages that form a batch.
    pub(super) fn take(&mut self, limit: BatchLimit) -> Self {
        let count = limit.fit(&self.entries, Entry::size);
        let entries: Vec<_> = self.entries.drain(..count).collect();
        let cost = entries.iter().map(|entry| entry.cost).sum();
        Self {
            source: self.source.clone(),
            entries,
            permit: self.permit.split(cost),
            renew_at: self.renew_at,
            work: self.work.clone(),
        }
    }

    pub(super) fn append(&mut self, later: Self) {
        self.entries.extend(later.entries);
        self.permit.merge(later.permit);
    }

    /// Renews the lease if that is due, and removes the messages that are not in flight any more.
    #[boxed]
    pub(super) async fn renew(&mut self, host: &Host) -> Result<(), DeliveryError> {
        if Instant::now() < self.renew_at {
            return Ok(());
        }
        self.renew_at = Instant::now() + LEASE_RENEWAL;
        let is_lost = self.source.hide(host, &self.handles(), LEASE).await?;
        let mut is_lost = is_lost.into_iter();
        let lost = self
            .entries
            .extract_if(.., |_| is_lost.next() == Some(true));
        let lost: Vec<_> = lost.map(|entry| entry.handle).collect();
        self.source.release(host, &lost).await;
        Ok(())
    }

    /// Waits until the messages must not be held idle, because other routes need the memory or the node is stopping.
    pub(super) async fn interrupted(&self, host: &Host) {
        tokio::select! {
            biased;
            () = self.permit.contended() => {}
            () = host.broker().shutdown().started() => {}
        }
    }
}
