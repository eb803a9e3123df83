//! Fan-outs: a message for a topic with many subscriptions is stored in one write. The leader of its partition then
//! sends it to the subscriptions, one page at a time (ADR 91).

use std::sync::Arc;

use levada_engine::proto::{ContinueFanOut, PublishStatus, Published, Record, command};
use levada_engine::{FanOut, Subscription as Row};
use levada_router::RouteError;
use levada_types::{PartitionId, ResourceId, boxed};

use super::publish::{Outgoing, PublishError};
use crate::broker::Topics;
use crate::model::Topic;
use crate::state::topics::subscribers::Subscribers;

/// Fan-outs pause while a partition's outbox has this many items, to leave capacity for direct publishes.
const OUTBOX_ITEMS_MAX: usize = 16_384;
/// Maximum size of the subscription attributes, such as filter policies, in one page.
const PAGE_ATTRIBUTE_BYTES_MAX: usize = 4 << 20;

/// The oldest unfinished fan-out in one partition of a topic.
#[derive(Clone, Copy, Debug)]
pub struct PendingFanOut {
    /// The topic's ID.
    pub topic: u64,
    /// The partition that stores the message.
    pub partition: PartitionId,
    /// The number of unfinished fan-outs in this topic partition, including this one.
    pub backlog: usize,
    progress: FanOut,
}

impl PendingFanOut {
    /// Whether the message has not been sent to any subscription yet.
    pub const fn is_at_first_page(&self) -> bool {
        self.progress.after == 0
    }

    /// Whether the fan-out ends with this page.
    pub const fn ends_with(&self, page: &FanOutPage) -> bool {
        page.through >= self.progress.last
    }
}

/// The next page of subscriptions that a fan-out sends its message to.
pub struct FanOutPage {
    /// The confirmed subscriptions in the page.
    pub subscribers: Subscribers,
    through: u64,
}

impl Topics {
    /// The number of a topic's subscriptions that get every message.
    pub fn unfiltered_subscription_count(&self, topic: u64) -> usize {
        self.router
            .catalog()
            .read(|catalog| catalog.unfiltered_subscription_count(topic))
    }

    /// Atomically stores each message's first encoding, for all subscriptions that exist now. With `is_once`, a single
    /// message is deduplicated as in [`Self::publish_once`].
    #[boxed]
    pub async fn start_fan_out(
        &self,
        topic: &Topic,
        messages: &[Outgoing],
        is_once: bool,
    ) -> Result<Vec<Published>, PublishError> {
        // Catching up ensures that the fan-out includes every acknowledged subscription. The usual version check would
        // never pass while subscriptions are added continuously.
        self.router.catch_up_catalog().await?;
        let through = self
            .router
            .catalog()
            .read(|catalog| catalog.next_queue_id().0 - 1);
        if let (true, [message]) = (is_once, messages)
            && let Some(published) = self.try_publish_once(topic, message, through).await?
        {
            return Ok(published);
        }
        let partition = self.router.partition_for_send(topic.partitions())?;
        self.publish_atomically(topic, partition, messages, through)
            .await
    }

    /// The fan-outs in the partitions that this node leads.
    pub fn pending_fan_outs(&self) -> Vec<PendingFanOut> {
        let mut pending = Vec::new();
        for group in self
            .router
            .local_groups()
            .iter()
            .filter(|group| self.queues().is_leader_of(group.id()))
        {
            group.read(|state| {
                pending.extend(
                    state
                        .fan_outs()
                        .map(|(topic, progress, backlog)| PendingFanOut {
                            topic: topic.0,
                            partition: state.id(),
                            backlog,
                            progress,
                        }),
                )
            });
        }
        pending
    }

    /// Resolves when [`Self::pending_fan_outs`] may have gained an entry. Only one task may call this.
    pub async fn fan_out_added(&self) {
        self.state.topics.fan_out_added.notified().await;
    }

    /// Whether the partition's outbox has capacity for another page. Items for unavailable partitions do not count.
    pub fn has_capacity_for_page(&self, partition: PartitionId) -> bool {
        let group = self.router.leader_group_by_watch(partition);
        let Some(group) = group.filter(|_| self.router.accepts_messages(partition)) else {
            return false;
        };
        let mut destinations = group.read(|state| state.outbox_destinations());
        destinations.retain(|to| self.router.accepts_messages(*to));
        group.read(|state| {
            destinations
                .iter()
                .map(|to| state.outbox_len(*to))
                .sum::<usize>()
        }) < OUTBOX_ITEMS_MAX
    }

    /// Reads the message that a fan-out delivers.
    #[boxed]
    pub async fn fan_out_record(&self, pending: &PendingFanOut) -> Result<Record, RouteError> {
        let group = self
            .router
            .leader_group_by_watch(pending.partition)
            .ok_or(RouteError::Unavailable)?;
        let record = self.router.records().record(
            &group,
            ResourceId(pending.topic),
            pending.progress.position,
        );
        record.await.ok_or(RouteError::Unavailable)
    }

    /// The next page of a fan-out: up to `max` subscriptions that it has not served yet.
    #[boxed]
    pub async fn fan_out_page(
        &self,
        pending: &PendingFanOut,
        max: usize,
    ) -> Result<FanOutPage, RouteError> {
        self.router.catch_up_catalog().await?;
        let FanOut { after, last, .. } = pending.progress;
        let topic = self.get(pending.topic).ok_or(RouteError::NoSuchTopic)?;
        let (mut rows, mut bytes, mut through) = (Vec::<Arc<Row>>::new(), 0, last);
        let next = self.subscriptions_of_topic(pending.topic, after, max.max(1) + 1);
        for row in next.into_iter().take_while(|row| row.number <= last) {
            if rows.len() == max.max(1) || bytes > PAGE_ATTRIBUTE_BYTES_MAX {
                through = row.number - 1;
                break;
            }
            bytes += row
                .attributes()
                .map(|(_, value)| value.len())
                .sum::<usize>();
            rows.push(row);
        }
        rows.retain(|row| row.is_confirmed());
        Ok(FanOutPage {
            subscribers: Subscribers::uncached(topic, rows),
            through,
        })
    }

    /// Sends `message` to its destinations and advances the cursor past the page. Returns false if that was not done, because
    /// the cursor has moved or the outboxes are full.
    #[boxed]
    pub async fn continue_fan_out(
        &self,
        pending: &PendingFanOut,
        page: &FanOutPage,
        message: &Outgoing,
    ) -> Result<bool, RouteError> {
        let command = command::Kind::ContinueFanOut(ContinueFanOut {
            topic: pending.topic,
            position: pending.progress.position,
            after: pending.progress.after,
            through: page.through,
            message: Some(self.published_message(pending.partition, message)),
        });
        let outcome = self
            .propose_publish(pending.topic, pending.partition, command.into())
            .await?;
        Ok(outcome.status() == PublishStatus::Done)
    }
}
