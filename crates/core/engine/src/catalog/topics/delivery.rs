//! Delivery queues, which buffer the messages that are pushed to a subscription's endpoint. They are ordinary queues
//! that cannot be looked up by name. From format 6 on, a new subscription uses an implicit queue: a delivery queue that
//! has no catalog row, and that partitions create on demand.

use std::borrow::Cow;
use std::collections::BTreeMap;

use levada_types::{ResourceId, Timestamp, limits};

use crate::catalog::Catalog;
use crate::effects::Effects;
use crate::proto::{DeliveryQueue, QueueRow, SubscriptionRow};

impl Catalog {
    /// The attributes of every implicit queue (a subscription's on-demand delivery queue).
    pub fn implicit_attributes() -> BTreeMap<String, String> {
        [(
            "MessageRetentionPeriod".to_owned(),
            limits::MESSAGE_RETENTION_SECS_MAX.to_string(),
        )]
        .into()
    }

    /// The row of a queue. For a subscription's on-demand (implicit) delivery queue, the row is derived from the
    /// subscription.
    pub fn queue_or_delivery_queue(&self, id: ResourceId) -> Option<Cow<'_, QueueRow>> {
        self.queue(id)
            .map(Cow::Borrowed)
            .or_else(|| self.implicit_queue(id).map(Cow::Owned))
    }

    /// Derives the row of a subscription's on-demand delivery queue, which belongs to the topic's owner and is stored
    /// in the topic's partitions.
    pub(crate) fn implicit_queue(&self, id: ResourceId) -> Option<QueueRow> {
        let subscription = self.subscription(id.subscription()?)?;
        let topic = self.topic(subscription.topic)?;
        Some(QueueRow {
            queue: id.0,
            version: 1,
            account: topic.account.clone(),
            region: topic.region.clone(),
            name: format!("subscription-{}", subscription.number),
            attributes: Self::implicit_attributes(),
            partitions: topic.partitions.clone(),
            created_at: subscription.created_at,
            modified_at: subscription.created_at,
            subscription: subscription.number,
            ..QueueRow::default()
        })
    }

    /// Creates a subscription's delivery queue, and returns its ID.
    pub(super) fn add_delivery_queue(
        &mut self,
        at: Timestamp,
        subscription: &SubscriptionRow,
        delivery: DeliveryQueue,
        effects: &mut Effects,
    ) -> u64 {
        if delivery.is_implicit {
            return ResourceId::implicit(subscription.subscription).0;
        }
        let queue = self.next_queue;
        self.next_queue += 1;
        let topic = self.topic(subscription.topic);
        let row = QueueRow {
            queue,
            version: 1,
            // The queue belongs to the topic's owner.
            account: topic.map_or_else(String::new, |topic| topic.account.clone()),
            region: topic.map_or_else(String::new, |topic| topic.region.clone()),
            name: format!("subscription-{}", subscription.subscription),
            attributes: delivery.attributes,
            partitions: delivery.partitions,
            created_at: at.as_millis(),
            modified_at: at.as_millis(),
            subscription: subscription.subscription,
            ..QueueRow::default()
        };
        effects.catalog_queues.push(ResourceId(queue));
        self.add_queue_to_resource_counts(&row);
        self.queues.insert(queue, row);
        queue
    }

    /// Removes a delivery queue. The partitions drop its messages.
    pub(super) fn drop_delivery_queue(&mut self, queue: u64, effects: &mut Effects) {
        if let Some(row) = self.queues.remove(&queue) {
            self.adjust_resource_counts(&row.partitions, false);
            effects.catalog_queues.push(ResourceId(queue));
        }
    }
}
