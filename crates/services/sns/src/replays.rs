//! Replays: the leader of a FIFO topic's partition redelivers the topic's archive to one of its subscriptions.
//!
//! The catalog stores the replays, and the topic partition stores their progress. A new leader thus continues where the
//! previous one stopped, and a step that two nodes propose is applied once. Messages published during a replay are not
//! delivered directly: the replay reaches them in the archive, and delivers them regardless of the replay policy. It is
//! done when no messages remain. Removing a replay policy starts a replay of only those newer messages.

use std::sync::Arc;

use levada_broker::{Broker, Destination, RouteError, ShardRead, Subscribers, Subscription};
use levada_engine::Subscription as Row;
use levada_engine::proto::{Record, Replay, ReplayOutcome, ReplayStatus, ReplayedMessage};
use levada_host::Host;
use levada_types::Timestamp;
use levada_types::limits::MESSAGE_ATTRIBUTES_MAX;
use levada_wire::message::StoredMessage;
use levada_worker::Supervisor;
use tokio::time::sleep;
use tracing::{debug, error, warn};

use crate::codec::{MessageTexts, ReplayPolicy, SubscriptionAttributes};
use crate::limits::{
    CONCURRENT_REPLAYS_MAX, REPLAY_CLOCK_SKEW_MS, REPLAY_OUTBOX_ITEMS_MAX, REPLAY_POLL_INTERVAL,
    REPLAY_RETRY_DELAY, REPLAY_STEP_BYTES_MAX, REPLAY_STEP_MESSAGES_MAX,
};
use crate::variants::Variants;
use crate::{filters, recipients};

/// Runs the replays of the topics whose partitions this node leads, until it is dropped.
pub(crate) async fn run_replays(host: Arc<Host>) {
    let broker = host.broker().clone();
    let mut watch = broker.topics().watch_replays();
    let mut replays = Supervisor::new(&broker, "archive-replay");
    loop {
        // Mark the watch as seen before listing the replays, so that a concurrent change is not missed.
        watch.mark_seen();
        for row in broker.topics().unfinished_replays() {
            if replays.handles().len() >= CONCURRENT_REPLAYS_MAX {
                break;
            }
            let replaying = ReplayTask {
                broker: broker.clone(),
                host: Arc::clone(&host),
                topic: row.topic,
                subscription: row.number,
                replay: row.replay,
            };
            replays.start(row.number, (), replaying, ReplayTask::run);
        }
        tokio::select! {
            () = watch.changed() => {}
            Some(_) = replays.exited() => {}
        }
    }
}

/// Returns the publish time of an archived message, as its subscribers see it.
pub(crate) fn published_at(record: &Record) -> Timestamp {
    let stored = StoredMessage::from_payload(record.payload.clone());
    stored.map_or(Timestamp::from_millis(record.sent_at), |stored| {
        publish_time(&stored, record)
    })
}

fn publish_time(stored: &StoredMessage, record: &Record) -> Timestamp {
    let notification = stored.notification.as_ref();
    let time_ms = notification.map_or(record.sent_at, |notification| notification.time_ms);
    Timestamp::from_millis(time_ms)
}

/// Returns the replay policy in a subscription's row, or `None` if it was removed.
fn replay_policy_of(row: &Row) -> Option<ReplayPolicy> {
    SubscriptionAttributes::from_stored(&row.to_row().attributes).replay_policy
}

/// The result of trying to redeliver the next batch of archived messages.
enum StepOutcome {
    /// The step was applied, and messages remain.
    Advanced,
    /// The replay cannot advance now.
    Blocked,
    /// All archived messages were redelivered.
    Done,
    /// The replay was removed or replaced, or this node is no longer the leader.
    Cancelled,
}

#[derive(Clone)]
struct ReplayTask {
    broker: Broker,
    host: Arc<Host>,
    topic: u64,
    subscription: u64,
    replay: u64,
}

impl ReplayTask {
    async fn run(self) {
        let (topic, subscription, replay) = (self.topic, self.subscription, self.replay);
        debug!(
            topic,
            subscription, replay, "archive replay started on this node"
        );
        loop {
            match self.step().await {
                Ok(StepOutcome::Advanced) => {}
                Ok(StepOutcome::Blocked) => sleep(REPLAY_POLL_INTERVAL).await,
                Ok(StepOutcome::Done) => {
                    return debug!(topic, subscription, replay, "archive replay finished");
                }
                // The catalog may still list the replay briefly, so pause to avoid an immediate restart.
                Ok(StepOutcome::Cancelled) => return sleep(REPLAY_POLL_INTERVAL).await,
                Err(error) => {
                    warn!(%error, topic, subscription, "an archive replay step failed; retrying");
                    sleep(REPLAY_RETRY_DELAY).await;
                }
            }
        }
    }

    /// Runs one step. It reloads the subscription, its policies and the replay's progress, which may all have changed.
    async fn step(&self) -> Result<StepOutcome, RouteError> {
        let Some(subscribers) = self.broker.topics().subscribers(self.topic) else {
            return Ok(StepOutcome::Cancelled);
        };
        let subscriptions = &subscribers.subscriptions;
        let index = subscriptions.binary_search_by_key(&self.subscription, |one| one.row.number);
        let Some(subscription) = index.ok().and_then(|index| subscriptions.get(index)) else {
            return Ok(StepOutcome::Cancelled);
        };
        let is_leader = self.broker.topics().leads_archive(&subscribers.topic);
        if subscription.row.replay != self.replay || !is_leader {
            return Ok(StepOutcome::Cancelled);
        }
        let policy = replay_policy_of(&subscription.row);
        let known = self
            .broker
            .topics()
            .replay_of(&subscribers.topic, self.subscription);
        let known = known.filter(|known| known.replay == self.replay);
        let step = match known {
            Some(known) if known.status() == ReplayStatus::Done => return Ok(StepOutcome::Done),
            Some(known) if known.next != 0 => {
                let waiting = self.broker.topics().archive_outbox_len(&subscribers.topic);
                if waiting.is_none_or(|waiting| waiting >= REPLAY_OUTBOX_ITEMS_MAX) {
                    return Ok(StepOutcome::Blocked);
                }
                let subscribers = subscribers.with_subscriptions(vec![subscription.clone()]);
                match self
                    .next_step(&subscribers, subscription, policy, known)
                    .await?
                {
                    Some(step) => step,
                    None => return Ok(StepOutcome::Blocked),
                }
            }
            _ => self.first_step(&subscribers, policy).await?,
        };
        let done = self
            .broker
            .topics()
            .replay(&subscribers.topic, step)
            .await?;
        Ok(match done.status() {
            ReplayStatus::UnderWay => StepOutcome::Advanced,
            ReplayStatus::Full => StepOutcome::Blocked,
            ReplayStatus::Done => StepOutcome::Done,
            ReplayStatus::NotStarted => StepOutcome::Cancelled,
        })
    }

    /// Builds the first step, which sets the replay's start position.
    async fn first_step(
        &self,
        subscribers: &Subscribers,
        policy: Option<ReplayPolicy>,
    ) -> Result<Replay, RouteError> {
        let start_at = match policy {
            // Without a policy, only the messages published since the replay started are delivered.
            None => u64::MAX,
            Some(policy) => {
                let from_ms = policy.starting_point.as_millis();
                let from_ms = from_ms.saturating_sub(REPLAY_CLOCK_SKEW_MS);
                let from = Timestamp::from_millis(from_ms);
                let ends = self
                    .broker
                    .topics()
                    .archive_ends(&subscribers.topic, Some(from))
                    .await;
                ends?.since
            }
        };
        Ok(Replay {
            start_at: Some(start_at),
            ..self.empty_step()
        })
    }

    fn empty_step(&self) -> Replay {
        Replay {
            subscription: self.subscription,
            replay: self.replay,
            ..Replay::default()
        }
    }

    /// Builds the command that redelivers the next archived messages. Returns `None` if there are none.
    async fn next_step(
        &self,
        only: &Subscribers,
        subscription: &Subscription,
        policy: Option<ReplayPolicy>,
        known: ReplayOutcome,
    ) -> Result<Option<Replay>, RouteError> {
        let (messages_max, bytes_max) = (REPLAY_STEP_MESSAGES_MAX, REPLAY_STEP_BYTES_MAX);
        let read =
            self.broker
                .topics()
                .read_archive(&only.topic, known.next, messages_max, bytes_max);
        let read = read.await?;
        if read.next <= known.next {
            return Ok(None);
        }
        let passing = filters::match_archived_messages(
            &self.host.expressions,
            &subscription.row,
            only.topic.account,
            &read.records,
        );
        let chosen = select_messages(&read, policy, &known, &passing.await);
        let mut destinations = DestinationCache::default();
        let mut messages = Vec::with_capacity(chosen.messages.len());
        for message in &chosen.messages {
            let to = destinations
                .get(&self.host, only, message.attributes)
                .await?;
            let destination = to.and_then(|mut to| {
                if message.is_replayed {
                    to.suffix = StoredMessage::replayed_suffix(&to.suffix);
                }
                let topic = &only.topic;
                self.broker
                    .topics()
                    .find_replay_destination(topic, &to, message.group)
            });
            messages.extend(destination.map(|destination| ReplayedMessage {
                position: message.position,
                destination: Some(destination),
            }));
        }
        Ok(Some(Replay {
            after: known.next,
            messages,
            through: chosen.through,
            ..self.empty_step()
        }))
    }
}

/// A message that is selected for delivery.
#[derive(Debug, PartialEq)]
struct Message<'a> {
    position: u64,
    group: &'a str,
    /// The number of message attributes.
    attributes: usize,
    /// Whether the message was published before the replay started.
    is_replayed: bool,
}

/// The messages that are selected for delivery from one read.
#[derive(Debug, PartialEq)]
struct Selection<'a> {
    messages: Vec<Message<'a>>,
    /// Every message up to this position was considered.
    through: u64,
}

fn select_messages<'a>(
    read: &'a ShardRead,
    policy: Option<ReplayPolicy>,
    known: &ReplayOutcome,
    passing: &[bool],
) -> Selection<'a> {
    let mut messages = Vec::new();
    for (record, passes) in read.records.iter().zip(passing) {
        let is_replayed = record.position < known.live_from;
        if is_replayed && policy.is_none_or(|policy| is_past_replay_end(policy, record)) {
            // The rest of the archive is out of range, so skip to the messages published since the replay started.
            let through = known.live_from - 1;
            return Selection { messages, through };
        }
        let stored = match StoredMessage::from_payload(record.payload.clone()) {
            Ok(stored) => stored,
            Err(error) => {
                error!(%error, position = record.position, "failed to read an archived message; skipping it in the replay");
                continue;
            }
        };
        let is_in_range = |policy: ReplayPolicy| policy.has(publish_time(&stored, record));
        if is_replayed && !policy.is_some_and(is_in_range) {
            continue;
        }
        if *passes {
            messages.push(Message {
                position: record.position,
                group: &record.group,
                attributes: stored.attribute_map().len(),
                is_replayed,
            });
        }
    }
    let through = read.next - 1;
    Selection { messages, through }
}

/// Whether a message reached the topic partition so late that it and all later ones are past the policy's end.
fn is_past_replay_end(policy: ReplayPolicy, record: &Record) -> bool {
    policy.ending_point.is_some_and(|end| {
        let end_ms = end.as_millis().saturating_add(REPLAY_CLOCK_SKEW_MS);
        record.sent_at > end_ms
    })
}

/// Caches a subscription's two possible destinations: for messages within the SQS attribute limit, and for those beyond
/// it.
#[derive(Default)]
struct DestinationCache([Option<Option<Destination>>; 2]);

impl DestinationCache {
    async fn get(
        &mut self,
        host: &Host,
        only: &Subscribers,
        attributes: usize,
    ) -> Result<Option<Destination>, RouteError> {
        let cached = &mut self.0[usize::from(attributes > MESSAGE_ATTRIBUTES_MAX)];
        if let Some(known) = cached {
            return Ok(known.clone());
        }
        // Any text will do: the archive already has the text for SQS, and the text does not affect the destination.
        let any_text = MessageTexts::Same("");
        let mut variants = Variants::new(&any_text, true);
        let found = recipients::resolve(host, only, attributes, &mut variants).await?;
        let found = found.destinations.into_iter().next();
        *cached = Some(found.clone());
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "tests run without a node")]

    use crate::codec::StoredNotification;
    use crate::codec::{MessageAttributeMap, MessageAttributeValue, Outgoing};
    use levada_policy::filter::{FilterPolicy, FilterScope};
    use levada_policy::work::Budget;

    use super::*;

    /// A record that was published a second after the one before it, and stored half a second later.
    fn record(position: u64, kind: &str) -> Record {
        let kind = MessageAttributeValue::string(kind);
        let attributes = MessageAttributeMap::from([("kind".to_owned(), kind)]);
        let outgoing = Outgoing {
            message: "text",
            subject: None,
            structure: None,
            attributes: &attributes,
            deduplication_id: Some("d"),
            group_id: Some("g"),
            needs_default: true,
        };
        let notification = StoredNotification {
            time_ms: 1_000 * position,
            ..StoredNotification::default()
        };
        let notification = Some(notification);
        let stored = crate::codec::published(&outgoing, "text", "S", Some("d"), notification);
        Record {
            position,
            group: "g".into(),
            sent_at: 1_000 * position + 500,
            payload: stored.to_payload(),
            ..Record::default()
        }
    }

    fn read(positions: std::ops::Range<u64>) -> ShardRead {
        let next = positions.end;
        let kind = |position: u64| {
            if position.is_multiple_of(2) {
                "even"
            } else {
                "odd"
            }
        };
        ShardRead {
            records: positions.map(|at| record(at, kind(at))).collect(),
            next,
            ..ShardRead::default()
        }
    }

    fn policy(from_secs: u64, to_secs: Option<u64>) -> Option<ReplayPolicy> {
        let at = |secs: u64| Timestamp::from_millis(secs * 1_000);
        Some(ReplayPolicy {
            starting_point: at(from_secs),
            ending_point: to_secs.map(at),
        })
    }

    fn positions(policy: Option<ReplayPolicy>, live_from: u64, filter: &str) -> (Vec<u64>, u64) {
        let known = ReplayOutcome {
            live_from,
            ..ReplayOutcome::default()
        };
        let filter = FilterPolicy::parse(filter, FilterScope::MessageAttributes).unwrap();
        let read = read(3..9);
        let passes = |record| filters::passes(&filter, record, &Budget::unlimited());
        let passing: Vec<_> = read.records.iter().map(passes).collect();
        let chosen = select_messages(&read, policy, &known, &passing);
        for message in &chosen.messages {
            assert_eq!(message.is_replayed, message.position < live_from);
        }
        let positions = chosen.messages.iter().map(|message| message.position);
        (positions.collect(), chosen.through)
    }

    #[test]
    fn replay_range_uses_publish_timestamps() {
        assert_eq!(positions(policy(4, None), 9, ""), (vec![4, 5, 6, 7, 8], 8));
        assert_eq!(positions(policy(4, Some(6)), 9, ""), (vec![4, 5, 6], 8));
        assert_eq!(
            published_at(&record(7, "odd")),
            Timestamp::from_millis(7_000)
        );
        let broken = Record {
            payload: vec![0xff].into(),
            ..record(7, "odd")
        };
        assert_eq!(published_at(&broken), Timestamp::from_millis(7_500));
    }

    #[test]
    fn messages_published_during_replay_ignore_replay_range() {
        assert_eq!(positions(policy(4, Some(5)), 7, ""), (vec![4, 5, 7, 8], 8));
        assert_eq!(positions(policy(8, None), 7, ""), (vec![7, 8], 8));
        let even = r#"{"kind": ["even"]}"#;
        assert_eq!(positions(policy(4, Some(5)), 7, even), (vec![4, 8], 8));
    }

    #[test]
    fn archive_is_skipped_past_the_ending_point() {
        // The policy ends before the first message by more than the assumed clock skew.
        let mut long_over = policy(0, Some(1)).unwrap();
        let known = ReplayOutcome {
            live_from: 700,
            ..ReplayOutcome::default()
        };
        let late = ShardRead {
            records: vec![record(100, "even"), record(101, "odd")],
            next: 102,
            ..ShardRead::default()
        };
        let everything = [true; 2];
        let none = select_messages(&late, Some(long_over), &known, &everything);
        assert_eq!((none.messages.len(), none.through), (0, 699));
        let stopped = select_messages(&late, None, &known, &everything);
        assert_eq!((stopped.messages.len(), stopped.through), (0, 699));
        long_over.ending_point = Some(Timestamp::from_millis(100_000));
        let one = select_messages(&late, Some(long_over), &known, &everything);
        assert_eq!((one.messages.len(), one.through), (1, 101));
    }
}
