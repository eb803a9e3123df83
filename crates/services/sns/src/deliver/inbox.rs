//! A worker's view of one partition of a subscription's delivery queue.
//!
//! The inbox stops its worker when the queue partition has been idle for a while, another node becomes its leader, the
//! subscription is deleted, or the delivery settings change.

use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use levada_broker::{
    Broker, DeliveryFailure, DropReason, Queue, ReceivedMessage, RouteError, SampleKind, Topic,
};
use levada_engine::Subscription;
use levada_host::Host;
use levada_host::delivery::{Buffer, RouteKind};
use levada_host::trace::{SpanContext, StepKind};
use levada_outbound::{Report, Verdict};
use levada_types::{PartitionId, QueueArn, QueueName, Receipt, Timestamp};
use levada_worker::{Settled, receive_partition};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::limits::{DEAD_LETTER_RETRY_MAX, DEAD_LETTER_RETRY_MIN, DELIVERY_MEMORY_FACTOR};
use super::outbound_message::{OutboundMessage, is_confirmation_payload};
use super::redacted_endpoint;
use super::settings::Settings;
use super::wakeup::Wakeup;
use crate::codec::SubscriptionAttributes;
use crate::deliver::schedule::GiveUp;
use crate::deliver::worker::{ClaimResult, Claimed, Inbox, InboxError};
use crate::limits::CLAIM_TIME_MIN;
use crate::queue_policy::topic_may_send;

/// One partition of a delivery queue.
pub(super) struct PartitionInbox {
    host: Arc<Host>,
    broker: Broker,
    queue: Arc<Queue>,
    partition: PartitionId,
    number: u64,
    settings: Settings,
    rows: Mutex<CachedRows>,
    /// The number of claimed messages whose outcome is not recorded in the queue yet.
    in_flight: AtomicUsize,
    wake: Wakeup,
    stop: CancellationToken,
}

/// The topic and subscription rows as of the last claim.
#[derive(Clone)]
struct CachedRows {
    topic: Arc<Topic>,
    row: Arc<Subscription>,
}

impl CachedRows {
    /// Loads the rows. Returns `None` if the subscription was deleted.
    async fn load(broker: &Broker, number: u64) -> Result<Option<Self>, RouteError> {
        let Some(row) = broker.topics().find_subscription(number).await? else {
            return Ok(None);
        };
        let topic = broker.topics().get(row.topic);
        Ok(topic.map(|topic| Self { topic, row }))
    }
}

/// A worker's exclusive right to deliver a message, until its visibility timeout expires.
#[derive(Clone, Debug)]
pub(super) struct Claim {
    receipt: Receipt,
    /// Whether the message is a subscription confirmation, which never becomes a dead letter.
    is_confirmation: bool,
    first_claimed_at: Timestamp,
    span: Option<SpanContext>,
}

/// Where a subscription's undeliverable messages go.
enum DeadLetterQueue {
    NotConfigured,
    /// The queue does not exist, or its policy denies the topic.
    Unavailable(QueueName),
    Available(Arc<Queue>),
}

impl PartitionInbox {
    /// Opens a queue partition for a worker. Returns `None` if the subscription does not exist.
    pub(super) async fn open(
        host: Arc<Host>,
        queue: Arc<Queue>,
        partition: PartitionId,
        wake: Wakeup,
        stop: CancellationToken,
    ) -> Result<Option<Self>, RouteError> {
        let Some(number) = queue.subscription else {
            return Ok(None);
        };
        let broker = host.broker().clone();
        let rows = CachedRows::load(&broker, number).await?;
        // An SQS subscription has no delivery queue to push from: `held.rs` forwards its messages.
        let rows = rows.filter(|rows| rows.row.queue != 0);
        Ok(rows.map(|rows| Self {
            settings: Settings::new(&rows.topic, &rows.row, queue.partitions.len()),
            rows: Mutex::new(rows),
            in_flight: AtomicUsize::new(0),
            host,
            broker,
            queue,
            partition,
            number,
            wake,
            stop,
        }))
    }

    pub(super) fn settings(&self) -> &Settings {
        &self.settings
    }

    pub(super) fn protocol(&self) -> String {
        (*self.rows().row.protocol).to_owned()
    }

    fn rows(&self) -> CachedRows {
        let rows = self.rows.lock();
        rows.unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the current rows, or `None` if this worker must stop because the leader changed, the subscription was
    /// deleted, or its settings changed.
    async fn current(&self) -> Result<Option<CachedRows>, RouteError> {
        if !self.broker.queues().is_leader_of(self.partition) {
            return Ok(None);
        }
        let before = self.rows();
        let topic = self.broker.topics().get(before.row.topic);
        // A topic's version changes with each change of its subscriptions.
        if topic.is_some_and(|topic| topic.row.version == before.topic.row.version) {
            return Ok(Some(before));
        }
        let Some(now) = CachedRows::load(&self.broker, self.number).await? else {
            return Ok(None);
        };
        let queue = self.broker.queues().get(self.queue.id);
        let partition_count = queue.as_ref().unwrap_or(&self.queue).partitions.len();
        let settings = Settings::new(&now.topic, &now.row, partition_count);
        if settings != self.settings {
            return Ok(None);
        }
        *self.rows.lock().unwrap_or_else(PoisonError::into_inner) = now.clone();
        Ok(Some(now))
    }

    /// Cancels the worker, and waits for it to drop this future.
    async fn stop_worker(&self) -> Infallible {
        self.stop.cancel();
        std::future::pending().await
    }

    /// Claims messages. Dropping the future releases them.
    async fn receive(&self, max: usize) -> Result<Vec<Buffer<ReceivedMessage>>, RouteError> {
        let owner = RouteKind::Subscription.for_account(self.rows().topic.account);
        let queue_partition = (&*self.queue, self.partition);
        receive_partition(
            &self.host,
            owner,
            queue_partition,
            max,
            DELIVERY_MEMORY_FACTOR,
        )
        .await
    }

    fn claimed(
        &self,
        rows: &CachedRows,
        messages: Vec<Buffer<ReceivedMessage>>,
    ) -> Vec<Claimed<Claim, OutboundMessage>> {
        self.in_flight.fetch_add(messages.len(), Ordering::Relaxed);
        let to_claimed = |message: Buffer<ReceivedMessage>| {
            let span = message.record.span_context();
            let published = Duration::from_millis(message.record.sent_at);
            let first_claimed = Duration::from_millis(message.first_received_at.as_millis());
            Claimed {
                claim: Claim {
                    receipt: message.receipt,
                    is_confirmation: is_confirmation_payload(&message.record.payload),
                    first_claimed_at: message.first_received_at,
                    span,
                },
                attempt: message.receive_count,
                first_claimed_at: SystemTime::UNIX_EPOCH + first_claimed,
                published_at: SystemTime::UNIX_EPOCH + published,
                message: OutboundMessage {
                    topic: rows.topic.clone(),
                    row: rows.row.clone(),
                    content_type: self.settings.content_type.clone(),
                    payload: message.map(|message| message.record.payload),
                    span,
                },
            }
        };
        messages.into_iter().map(to_claimed).collect()
    }

    /// Records the result of an attempt, for operators.
    fn record(&self, report: &Report) {
        let at = Timestamp::from_millis(self.broker.now_ms());
        let (queue, partition) = (self.queue.id, self.partition);
        match report.verdict {
            Verdict::Delivered => self.broker.queues().record_delivery(queue, partition, at),
            Verdict::Retry | Verdict::InDoubt | Verdict::PermanentFailure => {
                let failure = DeliveryFailure {
                    at,
                    status: report.status,
                    detail: report.detail.clone(),
                    delivered_at: None,
                };
                let broker = &self.broker;
                broker
                    .queues()
                    .record_delivery_failure(queue, partition, failure);
            }
            Verdict::NotTried => {}
        }
    }

    fn trace(&self, claim: &Claim, kind: StepKind, detail: &str) {
        if let Some(parent) = claim.span {
            self.host
                .tracer
                .step(parent, kind, &self.rows().topic.arn())
                .detail(detail)
                .record();
        }
    }

    /// Increments a message metric of the topic.
    fn count(&self, counted: SampleKind) {
        self.broker.count(counted, self.rows().topic.row.topic, 1);
    }

    /// Converts the result of deleting, delaying or dead-lettering a message. A deleted queue counts as success.
    fn map_settle_result(&self, result: Result<(), RouteError>) -> Result<(), InboxError> {
        match result {
            Ok(()) | Err(RouteError::NoSuchQueue) => {
                self.in_flight.fetch_sub(1, Ordering::Relaxed);
                Ok(())
            }
            Err(error) => Err(InboxError(error.to_string())),
        }
    }

    async fn delete(&self, claim: &Claim, settled: Settled) -> Result<(), RouteError> {
        levada_worker::delete(&self.broker, &self.queue, &[claim.receipt], settled).await
    }

    async fn change_visibility(&self, claim: &Claim, delay: Duration) -> Result<(), RouteError> {
        let change = [(claim.receipt, delay.as_millis() as u64)];
        let changed = self.broker.queues().change_visibility(&self.queue, &change);
        changed.await.map(drop)
    }

    async fn dead_letter_queue(&self) -> Result<DeadLetterQueue, RouteError> {
        let row = self.broker.topics().find_subscription(self.number).await?;
        let attributes =
            row.map(|row| SubscriptionAttributes::from_stored(&row.to_row().attributes));
        let Some(policy) = attributes.and_then(|attributes| attributes.redrive_policy) else {
            return Ok(DeadLetterQueue::NotConfigured);
        };
        let QueueArn {
            account,
            region,
            name,
        } = policy.dead_letter_target;
        let found = self.broker.queues().find(account, &region, &name).await?;
        let topic = self.rows().topic;
        // Reject a FIFO dead-letter queue: it requires a message group, which messages of standard topics may lack.
        let found = found.filter(|queue| {
            !queue.settings.fifo && topic_may_send(&self.host.access, &topic, queue)
        });
        Ok(found.map_or(
            DeadLetterQueue::Unavailable(name),
            DeadLetterQueue::Available,
        ))
    }

    /// Moves an undeliverable message to the dead-letter queue. It is dropped only if none is configured.
    async fn move_to_dead_letter_queue(
        &self,
        claim: &Claim,
        why: GiveUp,
    ) -> Result<(), RouteError> {
        if claim.is_confirmation {
            return self.delete(claim, Settled::skipped()).await;
        }
        match self.dead_letter_queue().await? {
            DeadLetterQueue::NotConfigured => {
                let reason = match why {
                    GiveUp::Rejected => DropReason::Rejected,
                    GiveUp::Exhausted => DropReason::RetriesExhausted,
                };
                let arn = self.rows().topic.arn();
                let settled = Settled::dropped(&self.broker, "sns", &arn, reason, 1);
                self.delete(claim, settled).await?;
                self.trace(
                    claim,
                    StepKind::Dropped,
                    "No further attempt is made, and the subscription has no dead-letter queue.",
                );
            }
            DeadLetterQueue::Unavailable(name) => {
                warn!(queue = %name, subscription = self.number, "the dead-letter queue does not exist or denies access to the topic; the message is kept and retried");
                self.count(SampleKind::NotRedriven);
                let detail = format!(
                    "The dead-letter queue {name} does not exist or denies the topic. The message is retained."
                );
                self.trace(claim, StepKind::Failed, &detail);
                let age = Timestamp::from_millis(self.broker.now_ms()) - claim.first_claimed_at;
                let delay = age.clamp(DEAD_LETTER_RETRY_MIN, DEAD_LETTER_RETRY_MAX);
                self.change_visibility(claim, delay).await?;
            }
            DeadLetterQueue::Available(to) => {
                let id: [u8; 16] = rand::random();
                // If the message was not moved, another worker has claimed it and will move it.
                let moved =
                    self.broker
                        .queues()
                        .move_claimed(&self.queue, claim.receipt, "", &to, id);
                if moved.await? {
                    self.count(SampleKind::Redriven);
                }
            }
        }
        Ok(())
    }
}

impl Inbox for PartitionInbox {
    type Claim = Claim;
    type Message = OutboundMessage;

    async fn claim(&self, max: usize) -> ClaimResult<Claim, OutboundMessage> {
        let failed = |error: RouteError| InboxError(error.to_string());
        loop {
            let Some(rows) = self.current().await.map_err(failed)? else {
                match self.stop_worker().await {}
            };
            // Register for notification before claiming messages, so that a concurrent wakeup is not missed.
            let mut woken = std::pin::pin!(self.wake.messages.notified());
            woken.as_mut().enable();
            match self.receive(max).await {
                Ok(messages) if !messages.is_empty() => return Ok(self.claimed(&rows, messages)),
                Ok(_) => {}
                Err(RouteError::NoSuchQueue) => match self.stop_worker().await {},
                Err(error) => return Err(failed(error)),
            }
            let is_idle = tokio::select! {
                biased;
                () = woken => false,
                () = self.wake.idle_timeout() => true,
            };
            if is_idle {
                if self.in_flight.load(Ordering::Relaxed) == 0 {
                    match self.stop_worker().await {}
                }
                return Ok(Vec::new());
            }
        }
    }

    async fn renew(&self, claim: &Claim) -> Result<(), InboxError> {
        self.change_visibility(claim, CLAIM_TIME_MIN)
            .await
            .map_err(|error| InboxError(error.to_string()))
    }

    fn revert_attempt(&self, claim: &Claim) {
        self.broker
            .queues()
            .uncount(self.queue.id, &[claim.receipt]);
    }

    async fn complete(&self, claim: &Claim, report: &Report) -> Result<(), InboxError> {
        self.record(report);
        if !claim.is_confirmation {
            self.count(SampleKind::Notified);
        }
        self.map_settle_result(self.delete(claim, Settled::confirmed()).await)
    }

    async fn retry_later(
        &self,
        claim: &Claim,
        delay: Duration,
        report: &Report,
    ) -> Result<(), InboxError> {
        self.record(report);
        self.map_settle_result(self.change_visibility(claim, delay).await)
    }

    async fn give_up(&self, claim: &Claim, why: GiveUp, report: &Report) -> Result<(), InboxError> {
        self.record(report);
        let row = self.rows().row;
        info!(
            protocol = %row.protocol,
            // The query of a URL often contains a token.
            endpoint = %redacted_endpoint(row.endpoint.split('?').next().unwrap_or_default()),
            subscription = self.number,
            why = why.as_str(),
            status = report.status,
            detail = report.detail,
            "a message could not be delivered"
        );
        if !claim.is_confirmation {
            self.count(SampleKind::NotNotified);
        }
        self.map_settle_result(self.move_to_dead_letter_queue(claim, why).await)
    }
}
