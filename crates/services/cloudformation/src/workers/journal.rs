//! Stores the progress of an operation under its lease.
//!
//! Concurrent steps share transactions. Each transaction renews the lease and is conditional on it, so a former owner cannot
//! store anything. The operation is polled only while the lease is valid, so a former owner cannot start requests either.
//! Writes that it had already started expire before another node can take over.

use std::convert::Infallible;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Precondition, RouteError, with_write_expiry};
use levada_host::stacks::invalid;
use levada_host::{Failure, Host, Pending};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout};

use crate::model::{Event, Stack};
use crate::store::events;
use crate::store::stack_store::StackWrite;
use crate::store::stacks::{Lease, lease_key};
use crate::store::table::{RowGroup, Store, encode};

/// How long the owner may continue after it sent its last successful transaction.
pub(super) const LEASE_TIME: Duration = Duration::from_secs(4);
/// How long after the last successful transaction partition leaders still accept the owner's writes to other services.
pub(super) const WRITE_EXPIRY_MS: u64 = 12_000;
const RENEW_INTERVAL: Duration = Duration::from_secs(1);
const QUEUED_ENTRIES_MAX: usize = 64;
/// A transaction accepts no further entries once it has this size.
const BATCH_BYTES: usize = 512 * 1024;

struct Entry {
    writes: Vec<StackWrite>,
    events: Vec<Event>,
    reply: oneshot::Sender<bool>,
}

#[derive(Clone, Copy)]
struct Expiry {
    /// When the lease expires, which suspends the operation.
    lease: Instant,
    /// The cluster time at which the operation's in-flight writes expire.
    writes_ms: u64,
}

pub(super) struct Journal(mpsc::Sender<Entry>);

impl Journal {
    /// Stores rows and events atomically, and returns whether the conditions held. An entry with conditions must be the only
    /// one in flight. If the store fails, the whole operation is dropped instead.
    pub(super) async fn append(
        &self,
        writes: Vec<StackWrite>,
        events: Vec<Event>,
    ) -> Result<bool, Failure> {
        let (reply, result) = oneshot::channel();
        self.0
            .send(Entry {
                writes,
                events,
                reply,
            })
            .await
            .map_err(|_| RouteError::Unavailable)?;
        Ok(result.await.map_err(|_| RouteError::Unavailable)?)
    }
}

pub(super) struct Writer<'a> {
    host: &'a Host,
    store: Store,
    lease: Lease,
    stored: Bytes,
    expiry: watch::Sender<Expiry>,
    entries: mpsc::Receiver<Entry>,
    /// The stack when the lease was acquired, for its topics and client token.
    stack: Option<Stack>,
    event_count: u64,
}

/// Acquires a lease, unless its row has changed since it was read.
pub(super) async fn acquire<'a>(
    host: &'a Host,
    lease: &Lease,
    stored: Bytes,
) -> Result<Option<(Journal, Writer<'a>)>, Failure> {
    let (store, (sender, entries)) = (Store::new(host), mpsc::channel(QUEUED_ENTRIES_MAX));
    let mut writer = Writer {
        host,
        lease: Lease {
            node: store.0.node().0,
            ..lease.clone()
        },
        store,
        stored,
        expiry: watch::Sender::new(Expiry {
            lease: Instant::now(),
            writes_ms: 0,
        }),
        entries,
        stack: None,
        event_count: 0,
    };
    if !writer.commit(Vec::new()).await? {
        return Ok(None);
    }
    writer.stack = writer
        .store
        .reload(&lease.stack)
        .await?
        .map(|stored| stored.stack);
    writer.event_count = writer.store.event_count(&lease.stack).await?;
    Ok(Some((Journal(sender), writer)))
}

impl Writer<'_> {
    /// Runs `work` until it finishes or the lease is lost.
    pub(super) async fn run(mut self, mut work: Pending<'_, ()>) -> Result<(), Failure> {
        let expiry = self.expiry.subscribe();
        // A renewal completes in this task, so the suspended work needs no waker.
        let fenced = poll_fn(|cx| {
            let Expiry { lease, writes_ms } = *expiry.borrow();
            if Instant::now() < lease {
                with_write_expiry(writes_ms, || work.as_mut().poll(cx))
            } else {
                Poll::Pending
            }
        });
        tokio::select! {
            biased;
            result = self.write_entries() => result.map(drop),
            result = fenced => result,
        }
    }

    async fn write_entries(&mut self) -> Result<Infallible, Failure> {
        loop {
            let (mut writes, mut events, mut replies, mut bytes) =
                (Vec::new(), Vec::new(), Vec::new(), 0);
            let mut next = timeout(RENEW_INTERVAL, self.entries.recv())
                .await
                .ok()
                .flatten();
            while let Some(entry) = next {
                bytes += entry
                    .writes
                    .iter()
                    .flat_map(|write| &write.value)
                    .map(Bytes::len)
                    .sum::<usize>();
                writes.extend(entry.writes);
                events.extend(entry.events);
                replies.push(entry.reply);
                next = if bytes < BATCH_BYTES {
                    self.entries.try_recv().ok()
                } else {
                    None
                };
            }
            let added = events.len() as u64;
            if let Some(stack) = &self.stack {
                writes.extend(events::append(
                    stack,
                    self.event_count,
                    events,
                    self.host.now_ms(),
                ));
            }
            let is_committed = self.commit(writes).await?;
            if is_committed {
                self.event_count += added;
            } else if !self.commit(Vec::new()).await? {
                return Err(invalid("another node has taken over the operation"));
            }
            for reply in replies {
                // The receiver is dropped only with the whole operation.
                let _ = reply.send(is_committed);
            }
        }
    }

    async fn commit(&mut self, mut writes: Vec<StackWrite>) -> Result<bool, Failure> {
        self.lease.version += 1;
        let (key, renewed) = (
            lease_key(&self.lease.stack, self.lease.operation),
            encode(&self.lease),
        );
        let expiry = Expiry {
            lease: Instant::now() + LEASE_TIME,
            writes_ms: self.host.now_ms() + WRITE_EXPIRY_MS,
        };
        writes.push(RowGroup::leases().write(
            &key,
            Some(renewed.clone()),
            Precondition::Value(self.stored.clone()),
        ));
        let is_committed = self.store.commit(&writes).await?;
        if is_committed {
            self.stored = renewed;
            self.expiry.send_replace(expiry);
        }
        Ok(is_committed)
    }
}
