//! The topics of a partition: commands that change them, and reads on its leader.

use std::collections::btree_map::Entry;

use levada_types::ResourceId;

use super::Partition;
use crate::effects::Effects;
use crate::proto::{
    ContinueFanOut, Done, Misconfigured, Publish, PublishOutcome, PublishStatus, Replay,
    ReplayOutcome, TopicConfig, outcome,
};
use crate::topic::fan_out::{FAN_OUTS_MAX, FanOut};
use crate::topic::{OUTBOX_ITEMS_MAX, OutboxContext, Topic};

impl Partition {
    pub(super) fn configure_topic(
        &mut self,
        config: Option<TopicConfig>,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let Some(config) = config else {
            return Ok(outcome::Kind::Done(Done {}));
        };
        let id = ResourceId(config.topic);
        if self.is_other_resource_kind(id, Kind::Topic) || self.dropped.contains_key(&id) {
            return Err(self.misconfigured(id.0));
        }
        match self.topics.entry(id) {
            Entry::Occupied(topic) => topic.into_mut().configure(self.at, config, effects),
            Entry::Vacant(entry) => {
                entry.insert(Topic::new(config));
            }
        }
        self.reschedule(id);
        Ok(outcome::Kind::Done(Done {}))
    }

    /// Publishes all messages, or none.
    pub(super) fn publish(
        &mut self,
        c: Publish,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let id = ResourceId(c.topic);
        let at = self.at;
        let respond = |status: PublishStatus, published| {
            outcome::Kind::Publish(PublishOutcome {
                status: status.into(),
                published,
            })
        };
        let Some(topic) = self.topics.get_mut(&id) else {
            return Err(self.misconfigured(c.topic));
        };
        if c.fan_out_through != 0 {
            if topic.fan_outs.len() >= FAN_OUTS_MAX {
                return Ok(respond(PublishStatus::Full, Vec::new()));
            }
            let stored = c
                .messages
                .into_iter()
                .map(|message| topic.start_fan_out(at, message, c.fan_out_through, effects))
                .collect();
            self.reschedule(id);
            return Ok(respond(PublishStatus::Done, stored));
        }
        if c.version > topic.config.version {
            return Err(Misconfigured {
                queue: c.topic,
                have_version: topic.config.version,
                dropped: false,
            });
        }
        if c.version < topic.config.version {
            return Ok(respond(PublishStatus::Stale, Vec::new()));
        }
        if self.transfers.item_count() >= OUTBOX_ITEMS_MAX {
            return Ok(respond(PublishStatus::Full, Vec::new()));
        }
        let out = &mut OutboxContext {
            transfers: &mut self.transfers,
            effects,
        };
        let messages = c.messages.into_iter();
        let published = messages.map(|message| topic.publish(at, self.format, message, out));
        let published = published.collect();
        self.reschedule(id);
        Ok(respond(PublishStatus::Done, published))
    }

    pub(super) fn continue_fan_out(
        &mut self,
        c: ContinueFanOut,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let id = ResourceId(c.topic);
        let Some(topic) = self.topics.get_mut(&id) else {
            return Err(self.misconfigured(c.topic));
        };
        let status = if self.transfers.item_count() >= OUTBOX_ITEMS_MAX {
            PublishStatus::Full
        } else {
            topic.continue_fan_out(
                self.at,
                c,
                &mut OutboxContext {
                    transfers: &mut self.transfers,
                    effects,
                },
            )
        };
        self.reschedule(id);
        Ok(outcome::Kind::Publish(PublishOutcome {
            status: status.into(),
            published: Vec::new(),
        }))
    }

    /// For each topic with unfinished fan-outs: the topic's ID, its oldest unfinished fan-out, and how many it has.
    pub fn fan_outs(&self) -> impl Iterator<Item = (ResourceId, FanOut, usize)> + '_ {
        self.topics.iter().filter_map(|(id, topic)| {
            Some((*id, *topic.fan_outs.values().next()?, topic.fan_outs.len()))
        })
    }

    pub(super) fn replay(
        &mut self,
        c: Replay,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let Some(topic) = self.topics.get_mut(&ResourceId(c.topic)) else {
            return Err(self.misconfigured(c.topic));
        };
        let out = &mut OutboxContext {
            transfers: &mut self.transfers,
            effects,
        };
        Ok(outcome::Kind::Replay(topic.replay(c, out)))
    }

    /// Whether the ID is used by a resource that is not of this `kind`, or by a subscription's on-demand delivery
    /// queue.
    pub(super) fn is_other_resource_kind(&self, id: ResourceId, kind: Kind) -> bool {
        id.subscription().is_some()
            || (kind != Kind::Queue && self.queues.contains_key(&id))
            || (kind != Kind::Shard && self.shards.contains_key(&id))
            || (kind != Kind::Table && self.tables.contains_key(&id))
            || (kind != Kind::Topic && self.topics.contains_key(&id))
    }

    /// The version of a topic's configuration; `None` if the topic is not in this partition.
    pub fn topic_version(&self, topic: ResourceId) -> Option<u64> {
        Some(self.topics.get(&topic)?.config.version)
    }

    /// The IDs of all topics in this partition, in order.
    pub fn topics(&self) -> impl Iterator<Item = ResourceId> + '_ {
        self.topics.keys().copied()
    }

    /// The progress of a subscription's latest archive replay; `None` if there was none, or it was removed.
    pub fn replay_of(&self, topic: ResourceId, subscription: u64) -> Option<ReplayOutcome> {
        self.topics.get(&topic)?.replay_of(subscription)
    }
}

/// The kinds of resources that an ID can refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Queue,
    Shard,
    Table,
    Topic,
}
