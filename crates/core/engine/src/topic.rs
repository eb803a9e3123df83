//! A topic partition: a log of published messages, which outboxes ship to their destination queues.
//!
//! The publisher chooses a message's destinations from a version of the topic, which must match this partition's
//! version. A message has one or more *variants*: payloads rendered for different destinations. Each variant is
//! retained while an outbox item refers to it. The first variant is also retained for the archive's retention period. A
//! message with no destination and no archive only consumes a position.
//!
//! A replay resends the archive to one subscription in steps. Until it reaches the end of the log, new messages are not
//! sent to that subscription directly; the replay delivers them in order. A replay starts with its first step, or with
//! the first published message whose `Destination::replay` names it, whichever comes first.
//!
//! Called by the partition, which owns the outboxes.

pub(crate) mod fan_out;

use std::collections::BTreeMap;

use levada_types::{PartitionId, ResourceId, Timestamp};

use self::fan_out::FanOut;
use crate::effects::Effects;
use crate::fifo::dedup::{self, Deduplication};
use crate::format::Format;
use crate::log::Log;
use crate::proto::{
    Destination, Published, PublishedMessage, Record, Replay, ReplayOutcome, ReplayStatus,
    TopicConfig,
};
use crate::size::{Measure, StateSize};
use crate::snapshot::{Reader, RestoreError, Rows, TrackedMap, list, single};
use crate::transfer::{OutboxKind, Transfers};
use crate::view::ShardView;

/// Messages that are published within this interval expire from the archive together, like the records of a shard.
const EXPIRY_INTERVAL_MS: u64 = 60_000;
/// Publishes are rejected once a partition's outboxes hold this many items, which take about 100 bytes each on every
/// replica. A single command may exceed the limit.
pub(crate) const OUTBOX_ITEMS_MAX: usize = 500_000;

/// Key prefixes (sections) that identify the kinds of a topic's snapshot rows, in addition to those of its log.
pub(crate) const SECTION_CONFIG: u8 = 0x00;
pub(crate) const SECTION_STATE: u8 = 0x01;
pub(crate) const SECTION_REPLAYS: u8 = 0x06;
/// Deduplication IDs without a hash of their group. Only releases up to 0.4.0 write this section.
const SECTION_DEDUPLICATION: u8 = 0x07;
const SECTION_DEDUP_WITH_GROUPS: u8 = 0x08;
const SECTION_FAN_OUTS: u8 = 0x09;

/// The progress of a replay.
#[derive(Clone, Copy, Debug)]
struct ReplayState {
    /// The replay's sequence number within the subscription.
    replay: u64,
    /// The next archive position to resend; 0 until a `Replay` command has set the start position.
    next: u64,
    /// The first position that was published during the replay. The replay delivers all messages from there on.
    live_from: u64,
    is_done: bool,
}

impl ReplayState {
    fn outcome(self) -> ReplayOutcome {
        let status = if self.is_done {
            ReplayStatus::Done
        } else {
            ReplayStatus::UnderWay
        };
        ReplayOutcome {
            status: status.into(),
            next: self.next,
            live_from: self.live_from,
            replay: self.replay,
        }
    }
}

/// The share of a topic that is stored in this partition.
pub(crate) struct Topic {
    pub(crate) config: TopicConfig,
    pub(crate) log: Log,
    /// The first archived position. Earlier positions have expired or were never archived.
    archive_from: u64,
    deduplication: Deduplication,
    /// The latest replay of each subscription, by subscription ID.
    replays: BTreeMap<u64, ReplayState>,
    /// The unfinished fan-outs, by message position.
    pub(crate) fan_outs: TrackedMap<u64, FanOut>,
    /// The deadline under which this topic is registered in the partition's timer index.
    pub(crate) due: Option<Timestamp>,
}

/// The outboxes that a command adds items to, and the effects that announce them.
pub(crate) struct OutboxContext<'a> {
    pub(crate) transfers: &'a mut Transfers,
    pub(crate) effects: &'a mut Effects,
}

impl Topic {
    pub(crate) fn new(config: TopicConfig) -> Self {
        Self {
            log: Log::with_expiry_interval(ResourceId(config.topic), EXPIRY_INTERVAL_MS),
            config,
            archive_from: 1,
            deduplication: Deduplication::default(),
            replays: BTreeMap::new(),
            fan_outs: TrackedMap::default(),
            due: None,
        }
    }

    fn has_archive(&self) -> bool {
        self.config.retention_ms > 0
    }

    /// Applies a newer configuration. Disabling the archive empties it immediately, and a newly enabled archive starts
    /// empty.
    pub(crate) fn configure(&mut self, at: Timestamp, config: TopicConfig, effects: &mut Effects) {
        if config.version <= self.config.version {
            return;
        }
        let (before, now) = (self.has_archive(), config.retention_ms > 0);
        self.config = config;
        if before && !now {
            self.log.purge(effects);
            // Mark the replays as done instead of removing them: a message that names an unknown replay starts it
            // again.
            let end = self.log.next_position();
            for replaying in self.replays.values_mut() {
                replaying.next = end;
                replaying.is_done = true;
            }
        }
        if before != now {
            self.archive_from = self.log.next_position();
        }
        self.advance_time(at, effects);
    }

    /// Publishes one message. If it is a duplicate, returns the earlier message instead.
    pub(crate) fn publish(
        &mut self,
        at: Timestamp,
        format: Format,
        message: PublishedMessage,
        out: &mut OutboxContext<'_>,
    ) -> Published {
        self.deduplication.evict_expired(at);
        let scope = self.config.deduplicate_by_group.then_some(&*message.group);
        let key = dedup::dedup_key(&message.deduplication, scope).filter(|_| self.config.fifo);
        let across_scopes = format.deduplicates_topics_across_scopes();
        let mut first = key.and_then(|key| self.deduplication.first(&key));
        if first.is_none() && across_scopes {
            first = self.deduplication.find_in_other_scope(
                &message.deduplication,
                &message.group,
                scope.is_some(),
            );
        }
        if let Some(first) = first {
            return Published {
                position: first.position,
                message_id: first.message_id.to_vec().into(),
                duplicate: true,
            };
        }
        let message_id = message.message_id.clone();
        let position = self.log.next_position();

        // Gateways create 16-byte message IDs, and the deduplication table can store only that length. A message with
        // any other ID is not recorded for deduplication.
        if let (Some(key), Ok(id)) = (key, message_id[..].try_into()) {
            let first = dedup::FirstSend {
                position,
                message_id: id,
            };
            if across_scopes && scope.is_none() {
                self.deduplication
                    .insert_with_group(at, key, first, &message.group);
            } else {
                self.deduplication.insert(at, key, first);
            }
        }
        self.append(at, message, out);
        Published {
            position,
            message_id,
            duplicate: false,
        }
    }

    /// Stores each rendering of the payload that a destination or the archive needs, and one outbox item per
    /// destination.
    fn append(
        &mut self,
        at: Timestamp,
        mut message: PublishedMessage,
        out: &mut OutboxContext<'_>,
    ) {
        message.destinations.retain(|to| !self.defers_to_replay(to));
        let mut is_stored = false;
        let number = self.log.next_position();
        for (variant, payload) in (0..).zip(message.variants) {
            let is_first_variant = variant == 0;
            let mut destinations = message
                .destinations
                .iter_mut()
                .filter(|to| to.variant == variant)
                .peekable();
            if destinations.peek().is_none() && !(is_first_variant && self.has_archive()) {
                continue;
            }
            is_stored = true;
            let record = Record {
                sent_at: at.as_millis(),
                message_id: message.message_id.clone(),
                group: message.group.clone(),
                payload,
                deduplication: message.deduplication.clone(),
                variant,
                trace: message.trace.clone(),
                ..Record::default()
            };
            let position = self.log.append(record, at, out.effects);
            for to in destinations {
                let to = append_position_to_suffix(std::mem::take(to), number);
                push_to_outbox(&mut self.log, position, to, is_first_variant, out);
            }
        }
        if !is_stored {
            self.log.skip(out.effects);
        }
    }

    /// Whether a replay of the destination's subscription will deliver the next message. A replay that is not known
    /// here yet starts now, and its first `Replay` command will set its start position.
    fn defers_to_replay(&mut self, to: &Destination) -> bool {
        let known = self.replays.get(&to.subscription).copied();
        let is_known = known.is_some_and(|known| known.replay >= to.replay);
        if to.replay == 0 || is_known || !self.has_archive() {
            return known.is_some_and(|known| !known.is_done);
        }
        let started = self.start_replay(known, to.replay);
        self.replays.insert(to.subscription, started);
        true
    }

    /// Creates a replay that replaces `before` and inherits its unsent messages.
    fn start_replay(&self, before: Option<ReplayState>, replay: u64) -> ReplayState {
        let before = before.filter(|before| !before.is_done);
        let left_out = before.map(|before| before.live_from.max(before.next));
        ReplayState {
            replay,
            next: 0,
            live_from: left_out.unwrap_or(self.log.next_position()),
            is_done: false,
        }
    }

    /// Removes one reference to a record. Removing the last one deletes the record, unless the archive retains it.
    pub(crate) fn release_pin(
        &mut self,
        position: u64,
        is_first_variant: bool,
        effects: &mut Effects,
    ) {
        let is_archived = is_first_variant && self.has_archive() && position >= self.archive_from;
        if self.log.unpin(position) && !is_archived {
            self.log.mark_dead(position, effects);
        }
    }

    /// Starts an archive replay to a subscription, or adds its next batch of messages to the outbox.
    pub(crate) fn replay(&mut self, c: Replay, out: &mut OutboxContext<'_>) -> ReplayOutcome {
        if c.remove {
            self.replays.remove(&c.subscription);
        }
        let end = self.log.next_position();
        let known = self.replays.get(&c.subscription).copied();
        let not_started = ReplayOutcome {
            status: ReplayStatus::NotStarted.into(),
            ..ReplayOutcome::default()
        };
        let mut replaying = match known {
            Some(known) if known.replay == c.replay => known,
            Some(known) if known.replay > c.replay => return not_started,
            before => {
                if c.start_at.is_none() || c.remove || !self.has_archive() {
                    return not_started;
                }
                self.start_replay(before, c.replay)
            }
        };
        if let Some(start_at) = c.start_at.filter(|_| replaying.next == 0) {
            let start_at = start_at.max(self.archive_from);
            replaying.next = start_at.min(replaying.live_from);
            replaying.is_done = replaying.next == end;
        }
        let is_next = c.after != 0 && c.after == replaying.next && c.through >= c.after;
        if !replaying.is_done && is_next {
            if out.transfers.item_count() >= OUTBOX_ITEMS_MAX {
                return ReplayOutcome {
                    status: ReplayStatus::Full.into(),
                    ..replaying.outcome()
                };
            }
            let through = c.through.min(end - 1);
            let scanned = replaying.next.max(self.archive_from)..=through;
            for message in c.messages {
                let Some(to) = message.destination else {
                    continue;
                };
                if scanned.contains(&message.position) && self.log.is_live(message.position) {
                    let to = append_position_to_suffix(to, message.position);
                    push_to_outbox(&mut self.log, message.position, to, true, out);
                }
            }
            replaying.next = through + 1;
            replaying.is_done = replaying.next == end;
        }
        self.replays.insert(c.subscription, replaying);
        replaying.outcome()
    }

    /// Evicts old deduplication IDs, and expires archived messages whose retention has ended.
    pub(crate) fn advance_time(&mut self, at: Timestamp, effects: &mut Effects) {
        self.deduplication.evict_expired(at);
        if !self.has_archive() {
            return;
        }
        if let Some(through) = self.log.expired_through(at, self.config.retention_ms) {
            // A block that extends beyond `through` is retained for its unexpired records.
            let _ = self.log.expire_through(through, effects);
            self.archive_from = self.archive_from.max(through + 1);
        }
    }

    pub(crate) fn next_due(&self) -> Option<Timestamp> {
        let expiry = self.log.next_expiry(self.config.retention_ms);
        // Schedule a timer for the newest deduplication ID's expiry only, because each publish evicts expired IDs
        // anyway.
        let idle = self.deduplication.last_expiry();
        expiry
            .filter(|_| self.has_archive())
            .into_iter()
            .chain(idle)
            .min()
    }

    /// Describes the topic's archive as a `ShardView`, so that it can be read like a shard.
    pub(crate) fn view(&self) -> ShardView {
        let next = self.log.next_position();
        ShardView {
            config_version: self.config.version,
            horizon: if self.has_archive() {
                self.archive_from
            } else {
                next
            },
            next,
            closed: false,
            bytes_written: 0,
        }
    }

    /// The progress of a subscription's latest replay.
    pub(crate) fn replay_of(&self, subscription: u64) -> Option<ReplayOutcome> {
        Some(self.replays.get(&subscription)?.outcome())
    }

    pub(crate) fn encode(&self, rows: &mut Rows) {
        rows.put_message(single(SECTION_CONFIG), &self.config);
        rows.write(single(SECTION_STATE), |w| w.u64(self.archive_from));
        self.log.encode(rows, 0);
        for (subscription, of) in &self.replays {
            rows.write((list(SECTION_REPLAYS), *subscription), |w| {
                w.u64(*subscription);
                w.u64(of.replay);
                w.u64(of.next);
                w.u64(of.live_from);
                w.u64(u64::from(of.is_done));
            });
        }
        self.deduplication.encode(rows, SECTION_DEDUP_WITH_GROUPS);
        rows.put_map(
            list(SECTION_FAN_OUTS),
            &self.fan_outs,
            |rows, _, fan_out| {
                rows.write((), |w| {
                    w.u64(fan_out.position);
                    w.u64(fan_out.after);
                    w.u64(fan_out.last);
                });
            },
        );
    }

    /// Restores one snapshot row. The caller handles the first row, which is the topic's configuration.
    pub(crate) fn load(
        &mut self,
        section: u8,
        suffix: u64,
        value: &bytes::Bytes,
    ) -> Result<(), RestoreError> {
        let mut r = Reader::new(value, "topic");
        match section {
            SECTION_STATE => self.archive_from = r.u64()?,
            SECTION_REPLAYS => {
                while !r.is_empty() {
                    let subscription = r.u64()?;
                    let replaying = ReplayState {
                        replay: r.u64()?,
                        next: r.u64()?,
                        live_from: r.u64()?,
                        is_done: r.u64()? != 0,
                    };
                    self.replays.insert(subscription, replaying);
                }
            }
            SECTION_DEDUPLICATION => {
                while !r.is_empty() {
                    self.deduplication.restore(&mut r)?;
                }
            }
            SECTION_DEDUP_WITH_GROUPS => {
                while !r.is_empty() {
                    self.deduplication
                        .restore_with_group_hash(r.u64()?, &mut r)?;
                }
            }
            SECTION_FAN_OUTS => {
                while !r.is_empty() {
                    self.add_fan_out(FanOut {
                        position: r.u64()?,
                        after: r.u64()?,
                        last: r.u64()?,
                    });
                }
            }
            _ => self.log.load(section, suffix, value)?,
        }
        Ok(())
    }

    /// Validates the topic after its last snapshot row is loaded.
    pub(crate) fn finish_load(&mut self) -> Result<(), RestoreError> {
        self.log.finish_load()?;
        let ends = 1..=self.log.next_position();
        let is_valid = |position: &u64| ends.contains(position);
        let replays_valid = self.replays.values().all(|of| {
            let is_started_or_pending = of.next != 0 || !of.is_done;
            is_started_or_pending && is_valid(&of.next.max(1)) && is_valid(&of.live_from)
        });
        (is_valid(&self.archive_from) && replays_valid)
            .then_some(())
            .ok_or(RestoreError::Row("topic"))
    }
}

/// Appends the message's position to the bytes that follow the payload (`suffix`), if the destination requests it.
fn append_position_to_suffix(mut to: Destination, number: u64) -> Destination {
    if to.numbered {
        to.suffix = [&to.suffix[..], &number.to_le_bytes()].concat().into();
    }
    to
}

/// Puts an item for a destination into the outbox of its partition.
fn push_to_outbox(
    log: &mut Log,
    position: u64,
    to: Destination,
    is_first_variant: bool,
    out: &mut OutboxContext<'_>,
) {
    log.pin(position);
    let partition = PartitionId(to.partition);
    let kind = OutboxKind::Publish {
        suffix: to.suffix,
        is_first_variant,
    };
    let from = (log.queue(), position);
    out.transfers
        .push(partition, ResourceId(to.queue), from, kind);
    out.effects.add_outbox_destination(partition);
}

impl Measure for Topic {
    fn size(&self) -> StateSize {
        let Self {
            config: _,
            archive_from: _,
            due: _,
            log,
            deduplication,
            replays,
            fan_outs,
        } = self;
        log.size() + deduplication.size() + replays.size() + fan_outs.size()
    }
}
