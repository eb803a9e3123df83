//! Reads the archive of a FIFO topic, and replays it to one subscription.
//!
//! The catalog has the replays, the topic's part how far each has come. The leader of the part carries them out, and
//! the next leader continues from there.

use std::sync::Arc;

use levada_engine::proto::{Replay, ReplayOutcome, ReplayStatus, ShardRow, command, outcome};
use levada_engine::{Subscription as Row, topic_config_of};
use levada_replica::Group;
use levada_router::RouteError;
use levada_types::{QueueId, Timestamp, boxed};
use tokio::sync::watch;

use crate::broker::Broker;
use crate::model::Topic;
use crate::streams::{ShardEnds, ShardRead};

/// Notifies of possible changes in the replays that this node has to carry out.
#[derive(Debug)]
pub struct ReplayWatch {
    catalog: watch::Receiver<u64>,
    led: watch::Receiver<u64>,
}

impl ReplayWatch {
    /// Marks all changes up to now as seen. To be called before [`Broker::replays_due`].
    pub fn mark_seen(&mut self) {
        self.catalog.mark_unchanged();
        self.led.mark_unchanged();
    }

    /// Waits until the catalog has changed, or this node leads other partitions.
    #[boxed]
    pub async fn changed(&mut self) {
        tokio::select! {
            _ = self.catalog.changed() => {}
            _ = self.led.changed() => {}
        }
    }
}

impl Broker {
    /// Reads a topic's archive from a position on, up to `messages_max` messages and `bytes_max` bytes, but at least
    /// one message. Of each message only its first form is returned.
    #[boxed]
    pub async fn read_archive(
        &self,
        topic: &Topic,
        from: u64,
        messages_max: usize,
        bytes_max: usize,
    ) -> Result<ShardRead, RouteError> {
        let log = as_shard(topic)?;
        let mut read = self.read_shard(&log, from, messages_max, bytes_max).await?;
        // Other forms are there only until they are delivered.
        read.records.retain(|record| record.variant == 0);
        Ok(read)
    }

    /// The ends of a topic's archive, and the position from which messages published at `at` or later are found. It may
    /// be a little early: only the messages themselves tell the exact time.
    #[boxed]
    pub async fn archive_ends(
        &self,
        topic: &Topic,
        at: Option<Timestamp>,
    ) -> Result<ShardEnds, RouteError> {
        self.shard_ends(&as_shard(topic)?, at).await
    }

    /// Whether this node leads the part with a topic's archive, and so carries out its replays.
    pub fn leads_archive(&self, topic: &Topic) -> bool {
        self.archive_led(topic).is_some()
    }

    /// Read from the leadership watch, so that a task that the watch has woken does not skip the topic.
    fn archive_led(&self, topic: &Topic) -> Option<Arc<Group>> {
        self.router.led_by_watch(*topic.partitions().first()?)
    }

    /// The progress of a subscription's latest replay, if this node leads the topic's part and there was a replay.
    pub fn replay_of(&self, topic: &Topic, subscription: u64) -> Option<ReplayOutcome> {
        let group = self.archive_led(topic)?;
        group.read(|p| p.replay_of(QueueId(topic.row.topic), subscription))
    }

    /// The progress of the replay with this number, whichever node leads: the leader is asked by a replay step that
    /// changes nothing.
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

    /// Items that wait to be shipped in the partition of a topic's archive, if this node leads it.
    pub fn waiting_beside_archive(&self, topic: &Topic) -> Option<usize> {
        let group = self.archive_led(topic)?;
        Some(group.read(|p| p.outbox_waiting()))
    }

    /// Whether a topic's archive keeps what is published.
    pub fn has_archive(topic: &Topic) -> bool {
        topic_config_of(&topic.row).retention_ms > 0
    }

    /// Watches for changes in the result of [`Broker::replays_due`].
    pub fn watch_replays(&self) -> ReplayWatch {
        ReplayWatch {
            catalog: self.router.catalog_changes(),
            led: self.router.led_changes(),
        }
    }

    /// Subscriptions whose latest replay this node has to carry out and has not finished, by number.
    pub fn replays_due(&self) -> Vec<Arc<Row>> {
        let rows: Vec<Arc<Row>> = self.router.catalog().read(|catalog| {
            let confirmed = catalog
                .subscriptions_replayed()
                .filter(|row| row.is_confirmed());
            confirmed.cloned().collect()
        });
        let is_due = |row: &Arc<Row>| {
            let Some(topic) = self.topic(row.topic) else {
                return false;
            };
            let Some(group) = self
                .archive_led(&topic)
                .filter(|_| Self::has_archive(&topic))
            else {
                return false;
            };
            let known = group.read(|p| p.replay_of(QueueId(row.topic), row.number));
            let known = known.filter(|known| known.replay >= row.replay);
            known.is_none_or(|known| known.status() != ReplayStatus::Done)
        };
        rows.into_iter().filter(is_due).collect()
    }

    /// Makes a step of a replay: begins it, delivers matching messages, or drops it. The step's topic is filled in
    /// here; its destinations come from [`Broker::replay_destination`].
    #[boxed]
    pub async fn replay(&self, topic: &Topic, step: Replay) -> Result<ReplayOutcome, RouteError> {
        let part = *topic.partitions().first().ok_or(RouteError::Unavailable)?;
        let step = Replay {
            topic: topic.row.topic,
            ..step
        };
        for _ in 0..3 {
            let kind = command::Kind::Replay(step.clone());
            let (answer, _) = self.router.write(part, kind).await?;
            match answer.kind {
                Some(outcome::Kind::Replay(done)) => return Ok(done),
                Some(outcome::Kind::Misconfigured(m)) if !m.dropped => {
                    self.bring_up_topic(topic.row.topic, part).await?;
                }
                Some(outcome::Kind::Misconfigured(_)) => return Err(RouteError::NoSuchTopic),
                _ => break,
            }
        }
        Err(RouteError::Unavailable)
    }
}

/// The archive as a shard to read. Only a FIFO topic has one, and it has a single part.
fn as_shard(topic: &Topic) -> Result<ShardRow, RouteError> {
    let part = topic.partitions().first().ok_or(RouteError::Unavailable)?;
    Ok(ShardRow {
        log: topic.row.topic,
        partition: part.0,
        ..ShardRow::default()
    })
}
