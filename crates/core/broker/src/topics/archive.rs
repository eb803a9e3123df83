//! Reads the archive of a FIFO topic, and replays it to one subscription.
//!
//! The catalog stores the replays, and the topic's partition stores their progress. That partition's leader runs them,
//! and a new leader resumes them.

use std::sync::Arc;

use levada_engine::proto::{Replay, ReplayOutcome, ReplayStatus, ShardRow, command, outcome};
use levada_engine::{Subscription as Row, topic_config_of};
use levada_replica::Group;
use levada_router::RouteError;
use levada_types::{ResourceId, Timestamp, boxed};
use tokio::sync::watch;

use crate::broker::Topics;
use crate::model::Topic;
use crate::streams::{ShardEnds, ShardRead};

/// Signals possible changes in the set of replays that this node must run.
#[derive(Debug)]
pub struct ReplayWatch {
    catalog: watch::Receiver<u64>,
    leadership: watch::Receiver<u64>,
}

impl ReplayWatch {
    /// Marks all changes up to now as seen. Call this method before [`crate::Topics::unfinished_replays`].
    pub fn mark_seen(&mut self) {
        self.catalog.mark_unchanged();
        self.leadership.mark_unchanged();
    }

    /// Waits until the catalog has changed, or this node leads other partitions.
    #[boxed]
    pub async fn changed(&mut self) {
        tokio::select! {
            _ = self.catalog.changed() => {}
            _ = self.leadership.changed() => {}
        }
    }
}

impl Topics {
    /// Reads a topic's archive from position `from`, up to `messages_max` messages and `bytes_max` bytes, but at least
    /// one message. Only the first encoding of each message is returned.
    #[boxed]
    pub async fn read_archive(
        &self,
        topic: &Topic,
        from: u64,
        messages_max: usize,
        bytes_max: usize,
    ) -> Result<ShardRead, RouteError> {
        let log = as_shard(topic)?;
        let mut read = self
            .streams()
            .read_shard(&log, from, messages_max, bytes_max)
            .await?;
        // Skip the other encodings of a message, which are stored only until they are delivered.
        read.records.retain(|record| record.variant == 0);
        Ok(read)
    }

    /// The first and last positions of a topic's archive, and the position of the first message published at `at` or
    /// later. That position may be slightly early, because only the messages have exact times.
    #[boxed]
    pub async fn archive_ends(
        &self,
        topic: &Topic,
        at: Option<Timestamp>,
    ) -> Result<ShardEnds, RouteError> {
        self.streams().shard_ends(&as_shard(topic)?, at).await
    }

    /// Whether this node leads the partition of a topic's archive, and therefore runs its replays.
    pub fn leads_archive(&self, topic: &Topic) -> bool {
        self.archive_leader_group(topic).is_some()
    }

    /// The Raft group of the archive's partition, if the router's leadership watch says that this node leads it. The
    /// replica's own state is not used: it can lag, and a task that the watch has woken would then skip the topic.
    fn archive_leader_group(&self, topic: &Topic) -> Option<Arc<Group>> {
        self.router
            .leader_group_by_watch(*topic.partitions().first()?)
    }

    /// The progress of a subscription's latest replay, if there was one and this node leads the topic's partition.
    pub fn replay_of(&self, topic: &Topic, subscription: u64) -> Option<ReplayOutcome> {
        let group = self.archive_leader_group(topic)?;
        group.read(|p| p.replay_of(ResourceId(topic.row.topic), subscription))
    }

    /// The progress of the replay with this number. If it is not known locally, an empty `Replay` command fetches it
    /// from the leader.
    #[boxed]
    pub async fn replay_progress(
        &self,
        topic: &Topic,
        subscription: u64,
        replay: u64,
    ) -> Result<ReplayOutcome, RouteError> {
        let known = self.replay_of(topic, subscription);
        if let Some(known) = known.filter(|known| known.replay == replay) {
            return Ok(known);
        }
        let step = Replay {
            subscription,
            replay,
            ..Replay::default()
        };
        self.replay(topic, step).await
    }

    /// The number of items in the outbox of the archive's partition, if this node leads it.
    pub fn archive_outbox_len(&self, topic: &Topic) -> Option<usize> {
        let group = self.archive_leader_group(topic)?;
        Some(group.read(|p| p.outbox_item_count()))
    }

    /// Whether a topic archives published messages.
    pub fn has_archive(topic: &Topic) -> bool {
        topic_config_of(&topic.row).retention_ms > 0
    }

    /// Watches for changes in the result of [`crate::Topics::unfinished_replays`].
    pub fn watch_replays(&self) -> ReplayWatch {
        ReplayWatch {
            catalog: self.router.catalog_changes(),
            leadership: self.router.leadership_changes(),
        }
    }

    /// The subscriptions whose latest replay is unfinished and must run on this node, ordered by ID.
    pub fn unfinished_replays(&self) -> Vec<Arc<Row>> {
        let rows: Vec<Arc<Row>> = self.router.catalog().read(|catalog| {
            let confirmed = catalog
                .subscriptions_with_replay()
                .filter(|row| row.is_confirmed());
            confirmed.cloned().collect()
        });
        let is_due = |row: &Arc<Row>| {
            let Some(topic) = self.get(row.topic) else {
                return false;
            };
            let Some(group) = self
                .archive_leader_group(&topic)
                .filter(|_| Self::has_archive(&topic))
            else {
                return false;
            };
            let known = group.read(|p| p.replay_of(ResourceId(row.topic), row.number));
            let known = known.filter(|known| known.replay >= row.replay);
            known.is_none_or(|known| known.status() != ReplayStatus::Done)
        };
        rows.into_iter().filter(is_due).collect()
    }

    /// Proposes a `Replay` command, which starts a replay, delivers matching messages, or drops the replay. The
    /// command's `topic` is overwritten; its destinations come from [`crate::Topics::find_replay_destination`].
    #[boxed]
    pub async fn replay(&self, topic: &Topic, step: Replay) -> Result<ReplayOutcome, RouteError> {
        let partition = *topic.partitions().first().ok_or(RouteError::Unavailable)?;
        let step = Replay {
            topic: topic.row.topic,
            ..step
        };
        for _ in 0..3 {
            let kind = command::Kind::Replay(step.clone());
            let (outcome, _) = self.router.write(partition, kind).await?;
            match outcome.kind {
                Some(outcome::Kind::Replay(done)) => return Ok(done),
                Some(outcome::Kind::Misconfigured(m)) if !m.dropped => {
                    self.reconfigure_topic(topic.row.topic, partition).await?;
                }
                Some(outcome::Kind::Misconfigured(_)) => return Err(RouteError::NoSuchTopic),
                _ => break,
            }
        }
        Err(RouteError::Unavailable)
    }
}

/// Presents the archive as a readable shard. Only a FIFO topic has an archive, and it has a single partition.
fn as_shard(topic: &Topic) -> Result<ShardRow, RouteError> {
    let partition = topic.partitions().first().ok_or(RouteError::Unavailable)?;
    Ok(ShardRow {
        log: topic.row.topic,
        partition: partition.0,
        ..ShardRow::default()
    })
}
