//! Publishes messages to one partition of a topic. A publish is acknowledged when the messages and their destinations
//! are on the disks of a majority.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_engine::proto::{
    self, Misconfigured, Publish, PublishOutcome, PublishStatus, Published, PublishedMessage,
    command, outcome,
};
use levada_engine::{EncodedCommand, topic_config_of};
use levada_router::{REQUEST_TIMEOUT, RouteError};
use levada_types::{PartitionId, SpanContext, boxed};
use thiserror::Error;
use tokio::time::Instant;

use crate::broker::Topics;
use crate::model::{Queue, Topic};

/// Maximum number of attempts at a publish. The partition is reconfigured between attempts.
const PUBLISH_ATTEMPTS_MAX: usize = 3;
/// Maximum number of destinations in one command, each under 500 bytes. A larger publish to a standard topic is split
/// into several commands; from format 6 on, SNS stores a fan-out instead.
const CHUNK_DESTINATIONS_MAX: usize = 16_384;
/// Maximum size of a publish command. A log entry that exceeds one RPC message could never be replicated.
const COMMAND_BYTES_MAX: usize = levada_rpc::limits::BODY_BYTES_MAX / 8 * 7;
/// Delay before a chunk is retried while the outboxes are full.
const CHUNK_RETRY_DELAY: Duration = Duration::from_millis(500);

/// A message to publish, with all its encodings and destinations.
#[derive(Clone, Debug)]
pub struct Outgoing {
    /// The message ID, which must be the same in every attempt.
    pub message_id: [u8; 16],
    /// The message group, which a FIFO topic requires.
    pub group: String,
    /// For a FIFO topic, the first 16 bytes of the SHA-256 of the deduplication ID.
    pub deduplication: Option<[u8; 16]>,
    /// The encodings of the message. An archive stores the first; an encoding that no destination uses is not stored.
    pub variants: Vec<Bytes>,
    /// The queues that receive the message.
    pub destinations: Vec<Destination>,
    /// Set if the message is traced.
    pub span: Option<SpanContext>,
}

/// A queue that gets a copy of a message.
#[derive(Clone, Debug)]
pub struct Destination {
    /// The ID of the subscription, or 0 if there is none.
    pub subscription: u64,
    /// The number that identifies the subscription's latest archive replay, or 0 if there was none.
    pub replay: u64,
    /// The queue that receives the message.
    pub queue: Arc<Queue>,
    /// The index in [`Outgoing::variants`] of the message encoding that the queue receives.
    pub variant: u32,
    /// Bytes that are appended to the encoded message in this queue.
    pub suffix: Bytes,
    /// Whether the suffix is followed by the message's position in the topic, in 8 bytes, little endian.
    pub numbered: bool,
}

/// Why a publish failed. Nothing was published, unless the error is [`Self::Route`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum PublishError {
    /// The topic has changed, and this node now has the newer version. The caller must choose the destinations again
    /// from [`crate::Topics::subscribers`], and retry with the same message IDs.
    #[error("the topic was modified during the publish request")]
    Stale,
    /// Too many published messages await delivery to their queues.
    #[error("too many published messages are awaiting delivery")]
    Full,
    /// The messages have too many destinations for one command, and the topic does not allow splitting it.
    #[error(
        "the request matches too many subscriptions; publish smaller batches or use a standard topic"
    )]
    TooLarge,
    /// The publish failed, or its outcome is unknown.
    #[error(transparent)]
    Route(#[from] RouteError),
}

impl Topics {
    /// Publishes messages to a topic. `topic` must be the version that their destinations were chosen
    /// from. Returns a result for each message, in order.
    ///
    /// The publish is atomic, unless the topic is a standard topic and the destinations require several commands.
    #[boxed]
    pub async fn publish(
        &self,
        topic: &Topic,
        messages: &[Outgoing],
    ) -> Result<Vec<Published>, PublishError> {
        // Once a partition may have the messages, the publish must finish there, because duplicates are detected only
        // within a partition.
        let partition = self.router.partition_for_send(topic.partitions())?;
        if needs_chunks(topic, messages) {
            return Box::pin(self.publish_in_chunks(topic, partition, messages)).await;
        }
        self.publish_atomically(topic, partition, messages, 0).await
    }

    /// Commits one command for each chunk of a message's destinations. The first command validates the topic's version.
    async fn publish_in_chunks(
        &self,
        topic: &Topic,
        partition: PartitionId,
        messages: &[Outgoing],
    ) -> Result<Vec<Published>, PublishError> {
        let mut results = Vec::with_capacity(messages.len());
        for message in messages {
            // A message without destinations also needs a result.
            for start in (0..message.destinations.len().max(1)).step_by(CHUNK_DESTINATIONS_MAX) {
                let end = message
                    .destinations
                    .len()
                    .min(start + CHUNK_DESTINATIONS_MAX);
                let chunk = [Outgoing {
                    group: message.group.clone(),
                    variants: message.variants.clone(),
                    destinations: message.destinations[start..end].to_vec(),
                    ..*message
                }];
                let published = if results.is_empty() {
                    self.publish_atomically(topic, partition, &chunk, 0).await?
                } else {
                    self.publish_later_chunk(topic.row.topic, partition, &chunk)
                        .await?
                };
                if start == 0 {
                    results.extend(published);
                }
            }
        }
        Ok(results)
    }

    /// Retries a chunk under the topic's latest version. Restarting the publish would duplicate the earlier chunks.
    async fn publish_later_chunk(
        &self,
        topic: u64,
        partition: PartitionId,
        chunk: &[Outgoing],
    ) -> Result<Vec<Published>, PublishError> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        while Instant::now() < deadline {
            let latest = self.get(topic).ok_or(RouteError::NoSuchTopic)?;
            let publish =
                command::Kind::Publish(self.publish_command(&latest, partition, chunk, 0));
            match self
                .commit_publish(
                    &latest,
                    partition,
                    EncodedCommand::from(publish).essential(),
                )
                .await
            {
                Err(PublishError::Stale) => {}
                Err(PublishError::Full) => tokio::time::sleep(CHUNK_RETRY_DELAY).await,
                result => return result,
            }
        }
        Err(RouteError::Unavailable.into())
    }

    pub(super) async fn publish_atomically(
        &self,
        topic: &Topic,
        partition: PartitionId,
        messages: &[Outgoing],
        fan_out_through: u64,
    ) -> Result<Vec<Published>, PublishError> {
        let publish = self.publish_command(topic, partition, messages, fan_out_through);
        self.commit_publish(topic, partition, command::Kind::Publish(publish).into())
            .await
    }

    async fn commit_publish(
        &self,
        topic: &Topic,
        partition: PartitionId,
        command: EncodedCommand,
    ) -> Result<Vec<Published>, PublishError> {
        if command.size() > COMMAND_BYTES_MAX {
            return Err(PublishError::TooLarge);
        }
        let done = self
            .propose_publish(topic.row.topic, partition, command)
            .await?;
        match done.status() {
            PublishStatus::Done => Ok(done.published),
            PublishStatus::Full => Err(PublishError::Full),
            PublishStatus::Stale => {
                self.router.catch_up_catalog().await?;
                Err(PublishError::Stale)
            }
        }
    }

    /// Publishes a message unless a node has already published the same ID through this method within ten minutes. If
    /// the topic rejects every attempt, because it is full or has just changed, the message is published without
    /// deduplication.
    #[boxed]
    pub async fn publish_once(
        &self,
        topic: &Topic,
        message: &Outgoing,
    ) -> Result<Vec<Published>, PublishError> {
        let messages = std::slice::from_ref(message);
        if message.destinations.len() > CHUNK_DESTINATIONS_MAX {
            // Only a single command can be deduplicated.
            return self.publish(topic, messages).await;
        }
        match self.try_publish_once(topic, message, 0).await? {
            Some(published) => Ok(published),
            None => self.publish(topic, messages).await,
        }
    }

    /// Publishes a message with deduplication by its ID. Returns `None` if the topic has rejected every attempt.
    pub(super) async fn try_publish_once(
        &self,
        topic: &Topic,
        message: &Outgoing,
        fan_out_through: u64,
    ) -> Result<Option<Vec<Published>>, RouteError> {
        let messages = std::slice::from_ref(message);
        // Every node must use the same partition, because that partition deduplicates the message.
        let partition = *topic.partitions().first().ok_or(RouteError::Unavailable)?;
        let origin = (u128::from_le_bytes(message.message_id) as u64).max(1);
        // The partition stores the outcome of each sequence number, even a rejection, so each attempt needs a new one.
        for attempt in 1..=PUBLISH_ATTEMPTS_MAX as u64 {
            let kind = command::Kind::Publish(self.publish_command(
                topic,
                partition,
                messages,
                fan_out_through,
            ));
            let written = self
                .router
                .write_once(partition, (origin, attempt), kind.into());
            match written.await?.kind {
                Some(outcome::Kind::Publish(done)) if done.status() == PublishStatus::Done => {
                    return Ok(Some(done.published));
                }
                Some(outcome::Kind::Misconfigured(_)) => {
                    self.reconfigure_topic(topic.row.topic, partition).await?
                }
                _ => {}
            }
        }
        Ok(None)
    }

    fn publish_command(
        &self,
        topic: &Topic,
        partition: PartitionId,
        messages: &[Outgoing],
        fan_out_through: u64,
    ) -> Publish {
        Publish {
            topic: topic.row.topic,
            version: topic.row.version,
            messages: messages
                .iter()
                .map(|message| self.published_message(partition, message))
                .collect(),
            fan_out_through,
        }
    }

    pub(super) fn published_message(
        &self,
        partition: PartitionId,
        message: &Outgoing,
    ) -> PublishedMessage {
        let mut distance = self.distance_from(partition);
        PublishedMessage {
            message_id: Bytes::copy_from_slice(&message.message_id),
            group: message.group.clone(),
            deduplication: message
                .deduplication
                .map_or_else(Bytes::new, |id| Bytes::copy_from_slice(&id)),
            trace: SpanContext::field(message.span),
            variants: message.variants.clone(),
            destinations: message
                .destinations
                .iter()
                .filter_map(|to| resolve_destination(to, &message.group, &mut distance))
                .collect(),
        }
    }

    pub(super) async fn propose_publish(
        &self,
        topic: u64,
        partition: PartitionId,
        command: EncodedCommand,
    ) -> Result<PublishOutcome, RouteError> {
        for _ in 0..PUBLISH_ATTEMPTS_MAX {
            let (outcome, _) = self.router.write(partition, command.clone()).await?;
            match outcome.kind {
                Some(outcome::Kind::Publish(done)) => return Ok(done),
                Some(outcome::Kind::Misconfigured(Misconfigured { dropped: false, .. })) => {
                    self.reconfigure_topic(topic, partition).await?;
                }
                Some(outcome::Kind::Misconfigured(_)) => return Err(RouteError::NoSuchTopic),
                _ => break,
            }
        }
        Err(RouteError::Unavailable)
    }

    /// Configures a topic in a partition that lacks it or has an older version of it.
    pub(super) async fn reconfigure_topic(
        &self,
        topic: u64,
        partition: PartitionId,
    ) -> Result<(), RouteError> {
        let local_catalog = self.router.catalog();
        let config = || local_catalog.read(|catalog| catalog.topic(topic).map(topic_config_of));
        if config().is_none() {
            self.router.catch_up_catalog().await?;
        }
        let config = config().ok_or(RouteError::NoSuchTopic)?;
        self.configure_topic(partition, config).await
    }

    /// The destination of a replayed message, or `None` if its queue has no partitions.
    pub fn find_replay_destination(
        &self,
        topic: &Topic,
        to: &Destination,
        group: &str,
    ) -> Option<proto::Destination> {
        resolve_destination(
            to,
            group,
            &mut self.distance_from(*topic.partitions().first()?),
        )
    }

    /// Returns a function that ranks partitions by their distance from `source`: 0 for `source` itself, 1 for those
    /// with the same leader, 2 for other available ones, and 3 for unavailable ones.
    fn distance_from(&self, source: PartitionId) -> impl FnMut(PartitionId) -> u8 {
        let leader_of = |partition| {
            self.router
                .route(partition)
                .and_then(|route| route.leader())
        };
        let mut known = BTreeMap::from([(source, 0)]);
        move |partition| {
            *known.entry(partition).or_insert_with(|| {
                if self.router.accepts_messages(partition) {
                    1 + u8::from(leader_of(partition) != leader_of(source))
                } else {
                    3
                }
            })
        }
    }
}

/// Chooses the queue partition that receives the message: the group's partition for a FIFO queue, which preserves the
/// group's order, and the nearest one for a standard queue.
fn resolve_destination(
    to: &Destination,
    group: &str,
    distance: &mut impl FnMut(PartitionId) -> u8,
) -> Option<proto::Destination> {
    let partition = match to.queue.partitions[..] {
        _ if to.queue.settings.fifo => to.queue.partition_for(group, 0),
        [only] => Some(only),
        ref partitions => partitions
            .iter()
            .copied()
            .min_by_key(|candidate| distance(*candidate)),
    };
    Some(proto::Destination {
        queue: to.queue.id.0,
        partition: partition?.0,
        variant: to.variant,
        suffix: to.suffix.clone(),
        subscription: to.subscription,
        numbered: to.numbered,
        replay: to.replay,
    })
}

/// Whether a publish has too many destinations for one command. A publish to a FIFO topic is never split, because the
/// topic deduplicates, orders and archives whole commands.
fn needs_chunks(topic: &Topic, messages: &[Outgoing]) -> bool {
    let destinations = messages.iter().map(|message| message.destinations.len());
    !topic.is_fifo() && destinations.sum::<usize>() > CHUNK_DESTINATIONS_MAX
}
