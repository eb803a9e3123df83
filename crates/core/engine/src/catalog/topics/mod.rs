//! Catalog commands for topics and subscriptions. A row is replaced as a whole, and only if its version matches the one
//! that the proposer read. The catalog assigns IDs and timestamps.
//!
//! Invariants: a name maps to at most one topic; a topic has at most one subscription per protocol and endpoint; a
//! topic's version increases with every change to its row or its subscriptions; a subscription's version is the topic's
//! version at its last change; a delivery queue lives as long as its subscription.

mod delivery;
mod subscription;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use levada_types::{ResourceId, Timestamp};

use super::{Catalog, Name, ids_after_name};
use crate::effects::Effects;
use crate::proto::{self, CatalogError, SubscriptionOutcome, TopicRow};
use crate::snapshot::TrackedMap;

pub use subscription::Subscription;
use subscription::{Index, owner_key};

/// Maximum number of subscriptions that one command drops, which bounds the command's cost.
pub const SUBSCRIPTION_DROP_BATCH_MAX: usize = 1_000;

/// A topic and its subscriptions.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Topic {
    pub(super) row: TopicRow,
    subscriptions: BTreeSet<u64>,
    /// The number of unconfirmed subscriptions.
    pending: usize,
    /// The number of confirmed subscriptions without a filter policy.
    unfiltered_count: usize,
}

/// Topics and subscriptions, and their indexes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Topics {
    pub(super) rows: TrackedMap<u64, Topic>,
    by_name: BTreeMap<Name, u64>,
    pub(super) subscriptions: TrackedMap<u64, Arc<Subscription>>,
    index: Index,
    /// Deleted topics that still have subscriptions.
    deletions_in_progress: BTreeSet<u64>,
}

/// How many subscriptions a topic has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SubscriptionCounts {
    /// Confirmed subscriptions.
    pub confirmed: usize,
    /// Subscriptions pending confirmation.
    pub pending: usize,
    /// Subscriptions deleted since the topic was created.
    pub deleted: u64,
}

/// Read methods, used by the gateway and the cluster.
impl Catalog {
    /// The topic with this ID.
    pub fn topic(&self, topic: u64) -> Option<&TopicRow> {
        let found = self.topics.rows.get(&topic)?;
        Some(&found.row).filter(|row| !row.dropped)
    }

    /// Looks up a topic by name.
    pub fn topic_by_name(&self, account: &str, region: &str, name: &str) -> Option<&TopicRow> {
        let id = self.topics.by_name.get(&Name::new(account, region, name))?;
        self.topic(*id)
    }

    /// All topics, by ID.
    pub fn topics(&self) -> impl Iterator<Item = &TopicRow> {
        let rows = self.topics.rows.values().map(|topic| &topic.row);
        rows.filter(|row| !row.dropped)
    }

    /// Up to `max` topics of an account and region, in name order, starting after `after`.
    pub fn topics_after(
        &self,
        account: &str,
        region: &str,
        after: Option<&str>,
        max: usize,
    ) -> Vec<&TopicRow> {
        ids_after_name(&self.topics.by_name, account, region, after)
            .filter_map(|id| self.topic(id))
            .take(max)
            .collect()
    }

    /// The IDs of deleted topics that still have subscriptions.
    pub fn topics_being_dropped(&self) -> impl Iterator<Item = u64> + '_ {
        self.topics.deletions_in_progress.iter().copied()
    }

    /// The subscription counts of a topic.
    pub fn subscription_counts(&self, topic: u64) -> SubscriptionCounts {
        let Some(topic) = self.topics.rows.get(&topic) else {
            return SubscriptionCounts::default();
        };
        SubscriptionCounts {
            confirmed: topic.subscriptions.len().saturating_sub(topic.pending),
            pending: topic.pending,
            deleted: topic.row.subscriptions_deleted,
        }
    }

    /// The number of a topic's confirmed subscriptions that have no filter policy.
    pub fn unfiltered_subscription_count(&self, topic: u64) -> usize {
        self.topics
            .rows
            .get(&topic)
            .map_or(0, |topic| topic.unfiltered_count)
    }

    /// The subscription with this ID, unless its topic was deleted.
    pub fn subscription(&self, subscription: u64) -> Option<&Arc<Subscription>> {
        let found = self.topics.subscriptions.get(&subscription)?;
        self.topic(found.topic).map(|_| found)
    }

    /// The topic's subscription with this protocol and endpoint.
    pub fn subscription_of(
        &self,
        topic: u64,
        protocol: &str,
        endpoint: &str,
    ) -> Option<&Arc<Subscription>> {
        let mut candidates = self
            .topics
            .index
            .ids_by_endpoint_hash(topic, protocol, endpoint);
        candidates.find_map(|number| {
            let found = self.topics.subscriptions.get(&number)?;
            found.matches(topic, protocol, endpoint).then_some(found)
        })
    }

    /// The pending subscription with this confirmation token.
    pub fn subscription_by_token(&self, token: &[u8]) -> Option<&Arc<Subscription>> {
        self.subscription(self.topics.index.by_token(token)?)
    }

    /// Up to `max` subscriptions of a topic, in ID order, starting after `after`.
    pub fn subscriptions_of_topic(
        &self,
        topic: u64,
        after: u64,
        max: usize,
    ) -> Vec<&Arc<Subscription>> {
        let topic = self.topics.rows.get(&topic);
        let numbers = topic.map(|topic| ids_after(&topic.subscriptions, after));
        self.subscriptions_by_ids(numbers.into_iter().flatten(), max)
    }

    /// Up to `max` subscriptions that an account owns in a region, to any topic, in ID order, starting after `after`.
    pub fn subscriptions_of_account(
        &self,
        account: &str,
        region: &str,
        after: u64,
        max: usize,
    ) -> Vec<&Arc<Subscription>> {
        let owned = self.topics.index.ids_by_owner(&owner_key(account, region));
        let numbers = owned.map(|owned| ids_after(owned, after));
        self.subscriptions_by_ids(numbers.into_iter().flatten(), max)
    }

    /// Up to `max` unconfirmed subscriptions that were created before `before`, oldest first.
    pub fn subscriptions_pending_before(
        &self,
        before: Timestamp,
        max: usize,
    ) -> Vec<&Arc<Subscription>> {
        self.subscriptions_by_ids(self.topics.index.pending_before(before.as_millis()), max)
    }

    /// The subscriptions for which an archive replay was ever requested, in ID order. The topic partition tracks each
    /// replay's progress.
    pub fn subscriptions_with_replay(&self) -> impl Iterator<Item = &Arc<Subscription>> {
        let numbers = self.topics.index.replayed();
        numbers.filter_map(|number| self.subscription(number))
    }

    fn subscriptions_by_ids(
        &self,
        numbers: impl Iterator<Item = u64>,
        max: usize,
    ) -> Vec<&Arc<Subscription>> {
        numbers
            .filter_map(|number| self.topics.subscriptions.get(&number))
            .take(max)
            .collect()
    }
}

fn ids_after(numbers: &BTreeSet<u64>, after: u64) -> impl Iterator<Item = u64> + '_ {
    let from = (std::ops::Bound::Excluded(after), std::ops::Bound::Unbounded);
    numbers.range::<u64, _>(from).copied()
}

impl Catalog {
    /// Creates a topic, or replaces its row.
    pub(super) fn set_topic(
        &mut self,
        at: Timestamp,
        command: proto::SetTopic,
        effects: &mut Effects,
    ) -> Result<TopicRow, CatalogError> {
        let mut row = command.row.ok_or(CatalogError::Unspecified)?;
        if command.if_version == 0 {
            self.init_topic(at, &mut row)?;
        } else {
            let old = self.topic(row.topic).ok_or(CatalogError::NoSuchTopic)?;
            if old.version != command.if_version {
                return Err(CatalogError::Changed);
            }
            row = TopicRow {
                attributes: row.attributes,
                tags: row.tags,
                version: old.version + 1,
                ..old.clone()
            };
        }
        effects.catalog_queues.push(ResourceId(row.topic));
        self.topics.insert(row.clone());
        Ok(row)
    }

    fn init_topic(&mut self, at: Timestamp, row: &mut TopicRow) -> Result<(), CatalogError> {
        Name::check([&row.account, &row.region, &row.name])?;
        if self
            .topic_by_name(&row.account, &row.region, &row.name)
            .is_some()
        {
            return Err(CatalogError::TopicExists);
        }
        row.topic = self.next_queue;
        self.next_queue += 1;
        row.version = 1;
        row.created_at = at.as_millis();
        row.subscriptions_deleted = 0;
        row.dropped = false;
        self.adjust_resource_counts(&row.partitions, true);
        Ok(())
    }

    /// Removes a topic and up to `SUBSCRIPTION_DROP_BATCH_MAX` of its subscriptions. For a topic that is already removed,
    /// removes the next batch of subscriptions. The partitions drop the topic's data.
    pub(super) fn drop_topic(
        &mut self,
        command: &proto::DropTopic,
        effects: &mut Effects,
    ) -> Result<(), CatalogError> {
        let topic = self.topics.rows.get_mut(&command.topic);
        let topic = topic.ok_or(CatalogError::NoSuchTopic)?;
        if command.if_version != 0 && command.if_version != topic.row.version {
            return Err(CatalogError::Changed);
        }
        if !topic.row.dropped {
            topic.row.dropped = true;
            topic.row.version += 1;
            let row = &topic.row;
            let name = Name::new(&row.account, &row.region, &row.name);
            self.topics.by_name.remove(&name);
            self.topics.deletions_in_progress.insert(command.topic);
            let partitions = row.partitions.clone();
            self.adjust_resource_counts(&partitions, false);
        }
        effects.catalog_queues.push(ResourceId(command.topic));
        let subscriptions = self.topics.rows.get(&command.topic);
        let subscriptions = subscriptions.map(|topic| &topic.subscriptions);
        let some: Vec<u64> = subscriptions
            .into_iter()
            .flatten()
            .take(SUBSCRIPTION_DROP_BATCH_MAX)
            .copied()
            .collect();
        for subscription in some {
            self.remove_subscription(subscription, effects);
        }
        let is_empty = |topic: &Topic| topic.subscriptions.is_empty();
        if self.topics.rows.get(&command.topic).is_some_and(is_empty) {
            self.topics.rows.remove(&command.topic);
            self.topics.deletions_in_progress.remove(&command.topic);
        }
        Ok(())
    }

    /// Creates a subscription or replaces its row. Returns the existing one if the topic already has this protocol and
    /// endpoint.
    pub(super) fn set_subscription(
        &mut self,
        at: Timestamp,
        command: proto::SetSubscription,
        effects: &mut Effects,
    ) -> Result<SubscriptionOutcome, CatalogError> {
        let mut row = command.row.ok_or(CatalogError::Unspecified)?;
        if !matches!(row.token.len(), 0 | 16) {
            return Err(CatalogError::Unspecified); // gateways create 16-byte tokens
        }
        let replay_before;
        if command.if_version == 0 {
            self.topic(row.topic).ok_or(CatalogError::NoSuchTopic)?;
            if let Some(found) = self.subscription_of(row.topic, &row.protocol, &row.endpoint) {
                return Ok(SubscriptionOutcome {
                    row: Some(found.to_row()),
                    existed: true,
                });
            }
            replay_before = 0;
            row.subscription = 0;
            row.created_at = at.as_millis();
            row.queue = 0;
        } else {
            let old = self.subscription(row.subscription);
            let old = old.ok_or(CatalogError::NoSuchSubscription)?;
            if old.version != command.if_version {
                return Err(CatalogError::Changed);
            }
            replay_before = old.replay;
            row = proto::SubscriptionRow {
                attributes: row.attributes,
                replay: row.replay,
                token: row.token,
                confirmed_by_owner: row.confirmed_by_owner,
                ..old.to_row()
            };
        }
        let with_token = self.topics.index.by_token(&row.token);
        if with_token.is_some_and(|other| other != row.subscription) {
            return Err(CatalogError::Unspecified); // random tokens don't collide
        }
        if row.subscription == 0 {
            row.subscription = self.next_queue;
            self.next_queue += 1;
        }
        if let Some(delivery) = command.delivery.filter(|_| row.queue == 0) {
            row.queue = self.add_delivery_queue(at, &row, delivery, effects);
        }
        row.version = self.bump_topic_version(row.topic, effects);
        if row.replay != replay_before {
            row.replay = row.version;
        }
        self.topics
            .insert_subscription(Subscription::from_row(&row))?;
        Ok(SubscriptionOutcome {
            row: Some(row),
            existed: false,
        })
    }

    /// Removes a subscription, and its delivery queue.
    pub(super) fn drop_subscription(
        &mut self,
        command: &proto::DropSubscription,
        effects: &mut Effects,
    ) -> Result<(), CatalogError> {
        let row = self.subscription(command.subscription);
        let row = row.ok_or(CatalogError::NoSuchSubscription)?;
        if command.if_version != 0 && command.if_version != row.version {
            return Err(CatalogError::Changed);
        }
        let topic = row.topic;
        self.remove_subscription(command.subscription, effects);
        self.bump_topic_version(topic, effects);
        Ok(())
    }

    /// Increments a topic's version, and returns the new version.
    fn bump_topic_version(&mut self, topic: u64, effects: &mut Effects) -> u64 {
        effects.catalog_queues.push(ResourceId(topic));
        let topic = self.topics.rows.get_mut(&topic);
        topic.map_or(0, |topic| {
            topic.row.version += 1;
            topic.row.version
        })
    }

    fn remove_subscription(&mut self, subscription: u64, effects: &mut Effects) {
        self.usage.replace(self.footprint(subscription), None);
        let Some(row) = self.topics.remove_subscription(subscription) else {
            return;
        };
        effects
            .catalog_queues
            .push(ResourceId::implicit(subscription));
        if row.queue != 0 {
            self.drop_delivery_queue(row.queue, effects);
        }
    }

    /// Inserts a topic that is read from a snapshot.
    pub(super) fn load_topic(&mut self, row: TopicRow) {
        if !row.dropped {
            let partitions = row.partitions.clone();
            self.adjust_resource_counts(&partitions, true);
        }
        let topic = row.topic;
        self.topics.insert(row);
        self.add_loaded_row_to_usage(topic);
    }

    /// Inserts a subscription that is read from a snapshot, after its topic.
    pub(super) fn load_subscription(
        &mut self,
        row: &proto::SubscriptionRow,
    ) -> Result<(), crate::snapshot::RestoreError> {
        let taken = self.topics.insert_subscription(Subscription::from_row(row));
        taken.map_err(|_| crate::snapshot::RestoreError::Row("subscription"))
    }
}

impl Topics {
    /// Inserts a topic's row, or replaces it.
    fn insert(&mut self, row: TopicRow) {
        if row.dropped {
            self.deletions_in_progress.insert(row.topic);
        } else {
            let name = Name::new(&row.account, &row.region, &row.name);
            self.by_name.insert(name, row.topic);
        }
        match self.rows.get_mut(&row.topic) {
            Some(topic) => topic.row = row,
            None => {
                let topic = Topic {
                    row,
                    subscriptions: BTreeSet::new(),
                    pending: 0,
                    unfiltered_count: 0,
                };
                self.rows.insert(topic.row.topic, topic);
            }
        }
    }

    /// Inserts or replaces a subscription. Its topic must exist.
    fn insert_subscription(&mut self, row: Subscription) -> Result<(), CatalogError> {
        let topic = self
            .rows
            .get_mut(&row.topic)
            .ok_or(CatalogError::NoSuchTopic)?;
        if let Some(old) = self.subscriptions.get(&row.number) {
            topic.pending = topic
                .pending
                .saturating_sub(usize::from(!old.is_confirmed()));
            topic.unfiltered_count = topic
                .unfiltered_count
                .saturating_sub(old.is_unfiltered().into());
            self.index.remove(old, &topic.row.region);
        }
        topic.subscriptions.insert(row.number);
        topic.pending += usize::from(!row.is_confirmed());
        topic.unfiltered_count += usize::from(row.is_unfiltered());
        self.index.insert(&row, &topic.row.region);
        self.subscriptions.insert(row.number, Arc::new(row));
        Ok(())
    }

    fn remove_subscription(&mut self, subscription: u64) -> Option<Arc<Subscription>> {
        let row = self.subscriptions.remove(&subscription)?;
        if let Some(topic) = self.rows.get_mut(&row.topic) {
            topic.subscriptions.remove(&subscription);
            topic.pending = topic
                .pending
                .saturating_sub(usize::from(!row.is_confirmed()));
            topic.unfiltered_count = topic
                .unfiltered_count
                .saturating_sub(row.is_unfiltered().into());
            topic.row.subscriptions_deleted += 1;
            self.index.remove(&row, &topic.row.region);
        }
        Some(row)
    }
}
