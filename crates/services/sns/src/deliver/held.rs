//! Forwards the message copies that `admission.rs` diverted because a subscribed queue was blocked (unavailable or over
//! quota), once that queue accepts messages again.
//!
//! A move goes through the partition's outbox, so the queue still gets each copy exactly once.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use levada_broker::{
    DeliveryFailure, DropReason, Queue, ReceivedMessage, RouteError, SampleKind, Topic,
};
use levada_engine::Subscription;
use levada_host::Host;
use levada_host::delivery::RouteKind;
use levada_host::trace::StepKind;
use levada_types::{PartitionId, QueueArn, Timestamp};
use levada_wire::message::StoredMessage;
use levada_worker::{Settled, receive_partition};
use tokio_util::sync::CancellationToken;

use crate::recipients;

/// How often an unavailable or over-quota destination queue is checked again.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of messages per receive.
const BATCH_MESSAGES_MAX: usize = 10;

/// One partition of the internal queue that stores a subscription's diverted copies.
pub(super) struct DivertedCopies<'a> {
    pub(super) host: &'a Host,
    pub(super) queue: &'a Arc<Queue>,
    pub(super) partition: PartitionId,
}

impl DivertedCopies<'_> {
    /// Moves copies until the queue partition is empty or the destination is blocked. The pool starts another worker if
    /// messages remain.
    pub(super) async fn forward(&self, subscription: u64, stop: &CancellationToken) {
        let (broker, id) = (self.host.broker(), self.queue.id);
        while !stop.is_cancelled() && broker.queues().has_claimable(id, self.partition) {
            let result = self.forward_batch(subscription).await;
            let at = Timestamp::from_millis(broker.now_ms());
            if let Err(detail) = result.unwrap_or_else(|error| Err(error.to_string())) {
                broker.queues().record_delivery_failure(
                    id,
                    self.partition,
                    DeliveryFailure {
                        at,
                        status: None,
                        detail,
                        delivered_at: None,
                    },
                );
                stop.run_until_cancelled(tokio::time::sleep(RETRY_DELAY))
                    .await;
                return;
            }
            broker.queues().record_delivery(id, self.partition, at);
        }
    }

    /// Moves one batch. The inner error is the reason why the destination queue cannot accept it.
    async fn forward_batch(&self, subscription: u64) -> Result<Result<(), String>, RouteError> {
        let broker = self.host.broker();
        let find = async || {
            broker
                .topics()
                .find_subscription(subscription)
                .await?
                .ok_or(RouteError::NoSuchQueue)
        };
        let row = find().await?;
        let topic = broker
            .topics()
            .get(row.topic)
            .ok_or(RouteError::NoSuchTopic)?;
        // Check the destination before receiving, so that an unavailable queue causes no writes.
        if let Some(to) = recipients::queue_of(self.host, &topic, &row, 0)
            && let Err(reason) = self.available_partitions(&topic, &to)
        {
            return Ok(Err(reason));
        }
        // Catch up with the catalog first, so that a copy is not dropped because this node has not yet seen its queue
        // or redrive policy.
        broker.catch_up_catalog().await?;
        let row = find().await?;
        let owner = RouteKind::Subscription.for_account(topic.account);
        let queue_partition = (&**self.queue, self.partition);
        let received =
            receive_partition(self.host, owner, queue_partition, BATCH_MESSAGES_MAX, 1).await?;
        let moves = received
            .iter()
            .map(|message| self.forward_one(&topic, &row, message));
        Ok(try_join_all(moves).await?.into_iter().collect())
    }

    async fn forward_one(
        &self,
        topic: &Topic,
        row: &Subscription,
        message: &ReceivedMessage,
    ) -> Result<Result<(), String>, RouteError> {
        let (broker, payload) = (self.host.broker(), &message.record.payload);
        let attributes = StoredMessage::from_payload(payload.clone())
            .map_or(0, |stored| stored.attributes.len());
        let Some(to) = recipients::queue_of(self.host, topic, row, attributes) else {
            broker.count(SampleKind::NotNotified, row.topic, 1);
            if let Some(parent) = message.record.span_context() {
                self.host
                    .tracer
                    .step(parent, StepKind::Dropped, &topic.arn())
                    .target(&row.endpoint)
                    .detail("The queue no longer exists or denies the topic.")
                    .record();
            }
            let dropped = Settled::dropped(broker, "sns", &topic.arn(), DropReason::Rejected, 1);
            return levada_worker::delete(broker, self.queue, &[message.receipt], dropped)
                .await
                .map(Ok);
        };
        // A move within the topic's account does not change its usage.
        let reserve = || {
            (to.account != topic.account)
                .then(|| self.host.quotas.reserve_copies(to.account, payload.len()))
                .transpose()
                .map_err(|exceeded| exceeded.to_string())
        };
        let (partitions, _reservation) = match self
            .available_partitions(topic, &to)
            .and_then(|available| Ok((available, reserve()?)))
        {
            Ok(admitted) => admitted,
            Err(reason) => {
                let change = [(message.receipt, RETRY_DELAY.as_millis() as u64)];
                broker
                    .queues()
                    .change_visibility(self.queue, &change)
                    .await?;
                return Ok(Err(reason));
            }
        };
        let to = Queue {
            partitions,
            ..Queue::clone(&to)
        };
        let id = message.record.message_id[..].try_into().unwrap_or_default();
        if broker
            .queues()
            .move_claimed(self.queue, message.receipt, "", &to, id)
            .await?
        {
            let is_subscribed = row
                .endpoint
                .parse::<QueueArn>()
                .is_ok_and(|arn| arn.to_string() == *to.arn);
            broker.count(
                if is_subscribed {
                    SampleKind::Notified
                } else {
                    SampleKind::Redriven
                },
                row.topic,
                1,
            );
            self.host
                .deliveries
                .count("sns", "sqs", None, is_subscribed.into());
        }
        Ok(Ok(()))
    }

    fn available_partitions(&self, topic: &Topic, to: &Queue) -> Result<Vec<PartitionId>, String> {
        if to.account != topic.account && !self.host.quotas.try_deliver(to.account, 1) {
            return Err(format!(
                "Account {} is over its storage quota. Its messages are held until it has space.",
                to.account
            ));
        }
        let mut available = to.partitions.clone();
        available.retain(|partition| self.host.broker().queues().accepts_messages(*partition));
        if available.is_empty() {
            return Err(format!(
                "{} is unavailable. Its messages are held until it recovers; run `levada doctor`.",
                to.arn
            ));
        }
        Ok(available)
    }
}
