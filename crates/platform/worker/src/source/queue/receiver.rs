//! Receives messages within a memory permit. No worker receives in another way.
//!
//! The permit is acquired first. It covers the stored form of as many messages as the receive can return, and the
//! copies of one. If the copies of all need more, and that is not available immediately, the last messages are
//! released. A queue's `MaximumMessageSize` is no bound, because it does not apply to messages that were sent before it
//! was lowered.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::join_all;
use levada_broker::{Queue, ReceiveOptions, ReceivedMessage, RouteError};
use levada_capacity::FairSemaphore;
use levada_host::Host;
use levada_host::delivery::{Buffer, Credit, DeliveryError, Owner, Permit};
use levada_host::remote::{self, ReceiveSlot};
use levada_types::limits::{MESSAGE_BYTES_MAX, RECEIVE_MESSAGES_MAX};
use levada_types::{PartitionId, boxed};
use tokio::time::Instant;

use super::lease::{Entry, Handle, LEASE, LEASE_RENEWAL, Lease};
use super::{Message, QueueSettings, QueueSource};
use crate::limits::BatchLimit;

/// The long-poll timeout of a local queue.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// Concurrent receives from one queue.
const RECEIVES_MAX: usize = 16;
/// Messages in one receive.
const RECEIVE_MAX: usize = RECEIVE_MESSAGES_MAX as usize;
/// The memory that concurrent receives from one queue reserve until they return. It admits [`RECEIVES_MAX`] from an SQS queue.
const RESERVED_BYTES_MAX: usize = (RECEIVES_MAX + 1) * RECEIVE_MAX * MESSAGE_BYTES_MAX;
/// The growth of a message as JSON. An internal message can be as large, because it can contain a request and a response.
const EXPANSION: usize = 2;
/// The memory of a message beside its body, and the metadata that a JSON record adds.
const OVERHEAD_BYTES: usize = 1 << 10;
/// The size that the long poll of an idle remote queue expects. Its slot limits the responses in flight.
const PROBE_BYTES: usize = 4 << 10;

/// The memory that a receive needs.
#[derive(Clone, Copy)]
struct Estimate {
    owner: Owner,
    copies: usize,
    /// The largest message, as the receive reads it.
    message_bytes: usize,
    /// The size of all messages, if the queue is known to be short. A concurrent send can exceed it.
    total_bytes: Option<usize>,
}

impl Estimate {
    fn bytes(self, count: usize) -> usize {
        let worst = count * self.message_bytes + EXPANSION * MESSAGE_BYTES_MAX * self.copies;
        self.total_bytes.map_or(worst, |total| {
            worst.min(EXPANSION * (total + count * OVERHEAD_BYTES) * self.copies)
        })
    }

    const fn cost(self, body_bytes: usize) -> usize {
        body_bytes * self.copies + OVERHEAD_BYTES
    }

    /// Enlarges `permit` to `bytes` if that needs no wait.
    fn try_grow(self, input: &FairSemaphore, permit: &mut Permit, bytes: usize) -> bool {
        let missing = bytes.saturating_sub(permit.bytes());
        let acquire = || input.try_acquire(self.owner, missing);
        missing == 0 || acquire().map(|more| permit.merge(more)).is_some()
    }

    /// Sets `permit` to the cost of the leading messages that fit, and returns their number.
    fn fit(self, input: &FairSemaphore, permit: &mut Permit, costs: &[usize]) -> usize {
        let mut count = costs.len();
        if !self.try_grow(input, permit, costs.iter().sum()) {
            let limit = BatchLimit {
                records: count,
                bytes: permit.bytes(),
            };
            // After a reservation for the worst case, one message is always retained.
            let is_short = self.total_bytes.is_some() && costs[0] > permit.bytes();
            count = limit.fit(costs, |cost| *cost) - usize::from(is_short);
        }
        permit.resize(costs[..count].iter().sum());
        count
    }
}

fn options(max: usize) -> ReceiveOptions {
    ReceiveOptions {
        messages_max: max.min(RECEIVE_MAX) as u32,
        visibility_timeout_ms: Some(LEASE.as_millis() as u64),
        attempt: None,
        wait_ms: 0,
    }
}

/// Waits for memory, and leases up to `max` messages from a queue partition that this node leads. The caller renews and
/// settles them. It may hold `copies` of each payload. Cancelling the call releases the messages.
///
/// # Errors
/// The partition is unavailable.
#[boxed]
pub async fn receive_partition(
    host: &Host,
    owner: Owner,
    (queue, partition): (&Queue, PartitionId),
    max: usize,
    copies: usize,
) -> Result<Vec<Buffer<ReceivedMessage>>, RouteError> {
    let broker = host.broker();
    let resident = || broker.queues().resident_bytes(queue.id, &[partition]);
    let mut estimate = Estimate {
        owner,
        copies,
        message_bytes: MESSAGE_BYTES_MAX,
        total_bytes: resident(),
    };
    loop {
        let mut permit = host.memory.input.acquire(owner, estimate.bytes(max)).await;
        // The queue may have grown during the wait.
        estimate.total_bytes = estimate.total_bytes.and_then(|_| resident());
        if estimate.try_grow(&host.memory.input, &mut permit, estimate.bytes(max)) {
            let received = broker
                .queues()
                .receive_from_partition(queue, partition, options(max));
            let mut messages = received.await?.messages;
            let cost = |message: &ReceivedMessage| estimate.cost(message.record.payload.len());
            let costs: Vec<_> = messages.iter().map(cost).collect();
            let excess = messages.split_off(estimate.fit(&host.memory.input, &mut permit, &costs));
            let receipts: Vec<_> = excess.iter().map(|message| message.receipt).collect();
            broker.queues().release(queue.id, &receipts);
            if !messages.is_empty() || excess.is_empty() {
                let hold = |(message, cost)| permit.split(cost).hold(message);
                return Ok(messages.into_iter().zip(costs).map(hold).collect());
            }
        }
        estimate.total_bytes = None;
    }
}

/// Receives for one worker, and remembers how busy its queue is.
pub(super) struct Receiver {
    host: Arc<Host>,
    /// The number of concurrent receives. It is 0 unless the last ones found a backlog.
    width: usize,
    /// The average size of the last messages.
    message_bytes: usize,
    /// Whether the last receive found nothing, although the wait before it had ended.
    was_empty: bool,
    /// Whether the last receive lacked memory. The next one reserves for the worst case.
    pub(super) was_short: bool,
    /// The permit for the next receive from a remote queue.
    pub(super) slot: Option<ReceiveSlot>,
}

impl Receiver {
    pub(super) const fn new(host: Arc<Host>) -> Self {
        Self {
            host,
            width: 0,
            message_bytes: 1,
            was_empty: false,
            was_short: false,
            slot: None,
        }
    }

    /// Waits until the queue may have a message, or until a receive of up to `max` from a remote queue may start. It
    /// can be cancelled.
    #[boxed]
    pub(super) async fn wait(
        &mut self,
        source: &QueueSource,
        max: usize,
    ) -> Result<(), DeliveryError> {
        match source {
            QueueSource::Internal(queue) | QueueSource::Local(queue) => {
                let (broker, was_empty) = (self.host.broker(), std::mem::take(&mut self.was_empty));
                broker
                    .queues()
                    .await_claimable(queue, was_empty, WAIT_MAX)
                    .await?;
            }
            QueueSource::Remote(queue) => {
                let max = if self.is_probe(source) {
                    1
                } else {
                    max.clamp(1, RECEIVE_MAX)
                };
                let queue = remote::Resource::from_route(&self.host, &queue.route())?;
                self.slot = Some(queue.receive_slot(max).await);
            }
        }
        Ok(())
    }

    /// Whether the next receive is the long poll of an idle remote queue, which requests one message.
    fn is_probe(&self, source: &QueueSource) -> bool {
        source.queue().is_none() && self.width == 0 && !self.was_short
    }

    fn estimate(&self, source: &QueueSource, settings: &QueueSettings) -> Estimate {
        let broker = self.host.broker();
        let total_bytes = match source.queue() {
            Some(queue) if !self.was_short => broker
                .queues()
                .get(queue.id)
                .and_then(|queue| broker.queues().resident_bytes(queue.id, &queue.partitions)),
            _ => self.is_probe(source).then_some(PROBE_BYTES),
        };
        Estimate {
            owner: settings.owner,
            copies: settings.copies,
            message_bytes: match source {
                QueueSource::Local(_) => MESSAGE_BYTES_MAX,
                _ => EXPANSION * MESSAGE_BYTES_MAX,
            },
            total_bytes,
        }
    }

    /// Waits for the memory of one receive. The caller must hold no permit.
    #[boxed]
    pub(super) async fn acquire(&self, source: &QueueSource, settings: &QueueSettings) -> Permit {
        let records = settings
            .batch
            .records
            .saturating_mul(*settings.concurrency.end());
        let count = self
            .slot
            .as_ref()
            .map_or(records.min(RECEIVE_MAX), ReceiveSlot::max);
        let bytes = self.estimate(source, settings).bytes(count);
        self.host.memory.input.acquire(settings.owner, bytes).await
    }

    /// Receives available messages up to about `limit`, and never waits for memory. Returns one lease for each receive from a
    /// FIFO queue, because those have distinct groups, and otherwise at most one.
    #[boxed]
    pub(super) async fn receive(
        &mut self,
        source: &QueueSource,
        settings: &QueueSettings,
        limit: BatchLimit,
        mut permit: Permit,
    ) -> Result<Vec<Lease>, DeliveryError> {
        let leases = self
            .receive_concurrently(source, settings, limit, &mut permit)
            .await?;
        self.was_empty = leases.is_empty() && !self.was_short;
        if source.is_fifo() {
            return Ok(leases);
        }
        let mut leases = leases.into_iter();
        let Some(mut all) = leases.next() else {
            return Ok(Vec::new());
        };
        leases.for_each(|lease| all.append(lease));
        while self.width > 0
            && source.queue().is_some()
            && !self.was_short
            && Instant::now() < all.renew_at
            && let Some(space) = all.space(limit)
            // An error must not discard the messages already received.
            && let Ok(leases) = self.receive_concurrently(source, settings, space, &mut permit).await
        {
            leases.into_iter().for_each(|lease| all.append(lease));
        }
        Ok(vec![all])
    }

    /// Reserves memory for concurrent receives, and returns the size of each.
    fn plan(
        &mut self,
        source: &QueueSource,
        (estimate, step): (Estimate, usize),
        limit: BatchLimit,
        permit: &mut Permit,
    ) -> Vec<(usize, Option<ReceiveSlot>)> {
        let (input, mut first_slot) = (&self.host.memory.input, self.slot.take());
        let count_min = first_slot.as_ref().map_or(1, ReceiveSlot::max);
        // Assumes that the next messages are as large as the last ones.
        let fitting = limit.bytes.div_ceil(self.message_bytes);
        let mut count = (step * self.width.max(1))
            .min(limit.records)
            .min(fitting)
            .max(count_min);
        while estimate.bytes(count) > RESERVED_BYTES_MAX
            || !estimate.try_grow(input, permit, estimate.bytes(count))
        {
            if count == count_min {
                return Vec::new();
            }
            count = count_min.max(count / 2);
        }
        let (mut receives, mut left) = (Vec::new(), count);
        while left > 0 && receives.len() < self.width.max(1) {
            let (mut max, mut slot) = (left.min(step), first_slot.take());
            if let QueueSource::Remote(queue) = source {
                // A receive that waited would let the leases of the others expire.
                let queue = || remote::Resource::from_route(&self.host, &queue.route()).ok();
                slot = slot.or_else(|| queue()?.receive_slot(max).now_or_never());
                let Some(slot) = &slot else { break };
                max = slot.max();
            }
            left -= max;
            receives.push((max, slot));
        }
        permit.resize(estimate.bytes(count - left));
        receives
    }

    /// Makes concurrent receives. It fails only if none of them returned a message.
    async fn receive_concurrently(
        &mut self,
        source: &QueueSource,
        settings: &QueueSettings,
        limit: BatchLimit,
        permit: &mut Permit,
    ) -> Result<Vec<Lease>, DeliveryError> {
        let (estimate, is_fifo) = (self.estimate(source, settings), source.is_fifo());
        let step = match (self.is_probe(source), is_fifo) {
            (true, _) => 1,
            (_, true) => settings.batch.records.clamp(1, RECEIVE_MAX),
            _ => RECEIVE_MAX,
        };
        let planned = self.plan(source, (estimate, step), limit, permit);
        let (host, receives) = (&*self.host, planned.len());
        let (work, start) = (host.broker().shutdown().track_long_work(), Instant::now());
        let request =
            |(max, slot)| receive(host, source, max, slot).map(move |result| (max, result));
        let results = join_all(Vec::from_iter(planned.into_iter().map(request))).await;
        let (mut full, mut error, mut received) = (0, None, Vec::new());
        for (max, result) in results {
            match result {
                Ok(messages) => {
                    full += usize::from(messages.len() == max);
                    received.push(messages);
                }
                Err(latest) => error = Some(latest),
            }
        }
        let has_backlog = full > 0 && (is_fifo || full == receives);
        self.width = match source {
            _ if !has_backlog => 0,
            QueueSource::Remote(_) => (self.width * 2).clamp(1, RECEIVES_MAX),
            _ => RECEIVES_MAX,
        };
        let lengths = || {
            received
                .iter()
                .flatten()
                .map(|(_, message)| message.body.len())
        };
        let costs: Vec<_> = lengths().map(|length| estimate.cost(length)).collect();
        if let Some(average) = lengths().sum::<usize>().checked_div(costs.len()) {
            self.message_bytes = average + 1;
        }
        let mut retained = estimate.fit(&host.memory.input, permit, &costs);
        self.was_short = receives == 0 || retained < costs.len();
        let (mut leases, mut excess) = (Vec::new(), Vec::new());
        for mut messages in received {
            let rest = messages.split_off(retained.min(messages.len()));
            excess.extend(rest.into_iter().map(|(handle, _)| handle));
            retained -= messages.len();
            let entry = |(handle, message): (Handle, Message)| Entry {
                cost: estimate.cost(message.body.len()),
                handle,
                message,
            };
            let entries: Vec<_> = messages.into_iter().map(entry).collect();
            if !entries.is_empty() {
                leases.push(Lease {
                    source: source.clone(),
                    permit: permit.split(entries.iter().map(|entry| entry.cost).sum()),
                    entries,
                    renew_at: start + LEASE_RENEWAL,
                    work: work.clone(),
                });
            }
        }
        source.release(host, &excess).await;
        error.filter(|_| leases.is_empty()).map_or(Ok(leases), Err)
    }
}

async fn receive(
    host: &Host,
    source: &QueueSource,
    max: usize,
    slot: Option<ReceiveSlot>,
) -> Result<Vec<(Handle, Message)>, DeliveryError> {
    Ok(match source {
        QueueSource::Internal(queue) => {
            let received = host.broker().queues().receive(queue, options(max)).await?;
            let convert = |received: ReceivedMessage| {
                let message = Message {
                    credit: Credit::of_message(queue, &received.record),
                    body: received.record.payload,
                    receive_count: received.receive_count,
                    ..Message::default()
                };
                (Handle::Local(received.receipt), message)
            };
            received.messages.into_iter().map(convert).collect()
        }
        QueueSource::Local(queue) => {
            let received = host.ports.queues()?.receive(host, queue, options(max));
            let convert = |claimed: levada_host::ports::Claimed| {
                let message = Message {
                    credit: claimed.credit,
                    body: claimed.record,
                    id: claimed.id,
                    trace: claimed.trace,
                    span: claimed.span,
                    receive_count: 0,
                };
                (Handle::Local(claimed.receipt), message)
            };
            received.await?.into_iter().map(convert).collect()
        }
        QueueSource::Remote(queue) => {
            let queue = remote::Resource::from_route(host, &queue.route())?;
            let convert = |received: remote::Message| {
                let message = Message {
                    body: serde_json::to_vec(&received).unwrap_or_default().into(),
                    ..Message::default()
                };
                (Handle::Remote(received.receipt_handle.into()), message)
            };
            let slot = slot.ok_or(RouteError::Unavailable)?;
            let received = queue.receive_in(slot, LEASE).await?;
            received.into_iter().map(convert).collect()
        }
    })
}

#[cfg(test)]
mod tests {
    use levada_host::delivery::RouteKind;
    use levada_types::AccountId;

    use super::*;

    #[test]
    fn messages_beyond_the_available_memory_are_not_retained() {
        let owner = RouteKind::QueuePipe.for_account(AccountId::from_number(1).unwrap());
        let fit = |total_bytes, costs: &[usize]| {
            let estimate = Estimate {
                owner,
                copies: 1,
                message_bytes: 1,
                total_bytes,
            };
            let input = FairSemaphore::new(100);
            let mut permit = input.try_acquire(owner, 40).unwrap();
            (estimate.fit(&input, &mut permit, costs), permit.bytes())
        };
        assert_eq!(fit(None, &[]), (0, 0));
        assert_eq!(fit(None, &[25, 25]), (2, 50));
        assert_eq!(fit(None, &[20, 20, 30]), (2, 40));
        // Only a reservation for the worst case admits an oversized message.
        assert_eq!(fit(None, &[70, 1]), (1, 70));
        assert_eq!(fit(Some(1), &[70, 1]), (0, 0));
    }
}
