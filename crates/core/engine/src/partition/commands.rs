//! Applies each kind of command.

use std::collections::btree_map::Entry;

use levada_types::{PartitionId, ResourceId, Timestamp};

use super::Partition;
use super::queue::{Index, Queue};
use super::topics::Kind;
use crate::command_context::DeadLetter;
use crate::effects::Effects;
use crate::format::Format;
use crate::proto::{
    self, ChangeVisibility, ChangeVisibilityOutcome, Claimed, Delete, DeleteOutcome, Deliver,
    Delivered, Done, Misconfigured, MoveOut, MoveOutOutcome, QueueConfig, Receive, ReceiveOutcome,
    Send, SendOutcome, command, outcome,
};
use crate::shard::Shard;
use crate::transfer::{OutboxKind, partition_for_hash, queue_copy_of_published};

impl Partition {
    /// Applies one command.
    pub(super) fn apply_command(
        &mut self,
        command: command::Kind,
        effects: &mut Effects,
    ) -> outcome::Kind {
        match command {
            command::Kind::Send(c) => self.send(c, effects),
            command::Kind::Fence(c) => self.fence(&c),
            command::Kind::FencedSend(c) => self.fenced_send(c, effects),
            command::Kind::Receive(c) => self.receive(&c, effects),
            command::Kind::Delete(c) => self.delete(&c, effects),
            command::Kind::ChangeVisibility(c) => self.change_visibility(&c, effects),
            command::Kind::Purge(c) => self
                .with_queue(c.queue, 0, |queue, at| queue.purge(at, effects))
                .map(|()| done_outcome()),
            command::Kind::ConfigureQueue(c) => self.configure_queue(c.config, effects),
            command::Kind::DropResource(c) => {
                Ok(self.drop_resource(ResourceId(c.resource), effects))
            }
            // `apply` has already advanced the time.
            command::Kind::Tick(_) => Ok(done_outcome()),
            command::Kind::Deliver(c) => self.deliver(c, effects),
            command::Kind::Delivered(c) => Ok(self.delivered(&c, effects)),
            command::Kind::MoveOut(c) => self.move_out(c, effects),
            command::Kind::RemoveMessages(c) => self.remove_messages(c, effects),
            command::Kind::Catalog(c) => self.apply_catalog(*c, effects),
            command::Kind::PutRecords(c) => self.put_records(c, effects),
            command::Kind::ConfigureShard(c) => self.configure_shard(c.config, effects),
            command::Kind::ConfigureTable(c) => self.configure_table(c.config),
            command::Kind::WriteItems(c) => self.write_items(c, effects),
            command::Kind::WriteBlobs(c) => self.write_blobs(c, effects),
            command::Kind::RestoreRecords(c) => self.restore_records(&c, effects),
            command::Kind::ConfigureTopic(c) => self.configure_topic(c.config, effects),
            command::Kind::Publish(c) => self.publish(c, effects),
            command::Kind::ContinueFanOut(c) => self.continue_fan_out(c, effects),
            command::Kind::Replay(c) => self.replay(c, effects),
            command::Kind::RaiseFormat(c) => Ok(self.raise_format(c.format)),
            command::Kind::StartUpload(c) => self.start_upload(&c),
            command::Kind::CompleteUpload(c) => self.complete_upload(c, effects),
            command::Kind::CompleteDeletion(c) => {
                self.deletions.complete(c);
                Ok(done_outcome())
            }
            command::Kind::UncountReceives(c) => self.uncount_receives(&c, effects),
            command::Kind::ResolveClaims(c) => Ok(self.resolve_claims(&c, effects)),
            command::Kind::SealTails(c) => {
                self.seal_tails(c, effects);
                Ok(done_outcome())
            }
        }
        .unwrap_or_else(outcome::Kind::Misconfigured)
    }

    /// Upgrades the partition to a later data format, and updates the copy of the format that each queue caches.
    fn raise_format(&mut self, number: u32) -> outcome::Kind {
        if let Some(format) =
            Format::from_number(u64::from(number)).filter(|format| *format > self.format)
        {
            self.format = format;
            self.queues
                .all_mut()
                .values_mut()
                .for_each(|queue| queue.format = format);
        }
        done_outcome()
    }

    /// Runs `f` on a queue whose configuration version is at least `version`, then updates the queue's next deadline.
    fn with_queue<T>(
        &mut self,
        queue: u64,
        version: u64,
        f: impl FnOnce(&mut Queue, Timestamp) -> T,
    ) -> Result<T, Misconfigured> {
        let id = ResourceId(queue);
        if version <= 1 {
            self.create_if_implicit(id);
        }
        match self.queues.get_mut(&id) {
            Some(q) if q.config.version >= version => {
                let result = f(q, self.at);
                self.reschedule(id);
                Ok(result)
            }
            Some(q) => Err(Misconfigured {
                queue,
                have_version: q.config.version,
                dropped: false,
            }),
            None => Err(self.misconfigured(queue)),
        }
    }

    /// The outcome of a command for a queue that the partition does not have.
    pub(super) fn misconfigured(&self, queue: u64) -> Misconfigured {
        let dropped = self.dropped.contains_key(&ResourceId(queue));
        Misconfigured {
            queue,
            have_version: 0,
            dropped,
        }
    }

    fn send(&mut self, c: Send, effects: &mut Effects) -> Result<outcome::Kind, Misconfigured> {
        let sent = self.with_queue(c.queue, c.config_version, |queue, at| {
            c.messages
                .into_iter()
                .map(|message| queue.send(at, effects, message))
                .collect()
        })?;
        Ok(outcome::Kind::Send(SendOutcome { sent }))
    }

    fn fence(&mut self, c: &proto::Fence) -> Result<outcome::Kind, Misconfigured> {
        let sent = self.with_queue(c.queue, c.config_version, |queue, at| {
            let Index::Fifo(fifo) = &mut queue.index else {
                return Vec::new();
            };
            let found = c
                .ids
                .iter()
                .map(|id| fifo.fence(at, &queue.config, id, c.token));
            found.map(Option::unwrap_or_default).collect()
        })?;
        Ok(outcome::Kind::Send(SendOutcome { sent }))
    }

    /// Sends to a FIFO queue unless the fencing token is stale. Stores all messages or none, which preserves their
    /// order when the sender retries.
    fn fenced_send(
        &mut self,
        c: proto::FencedSend,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let send = c.send.unwrap_or_default();
        if let Some(queue) = self.queues.get(&ResourceId(send.queue))
            && queue.config.version >= send.config_version
            && !queue.config.deduplicate_by_group
            && let Index::Fifo(fifo) = &queue.index
        {
            let fence = fifo.highest_fence(&send.messages);
            if c.token <= fence {
                return Ok(outcome::Kind::StaleToken(proto::StaleToken { fence }));
            }
        }
        self.send(send, effects)
    }

    fn receive(
        &mut self,
        c: &Receive,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        if let Some(queue) = self.stream_queue(c.queue) {
            return Ok(self.receive_from_stream(queue, c, effects));
        }
        let (outcome, dead) = self.with_queue(c.queue, c.config_version, |queue, at| {
            let received = queue.receive(at, effects, c);
            let claimed = received.claimed.into_iter().map(|claim| Claimed {
                position: claim.position,
                receive_count: claim.receive_count,
                first_received_at: claim.first_received_at.as_millis(),
                record: queue.log.record(claim.position),
                hold: claim.hold,
                ..Claimed::default()
            });
            let claimed = claimed.collect();
            (
                ReceiveOutcome {
                    claimed,
                    over_limit: received.over_limit,
                    queue: c.queue,
                },
                received.dead,
            )
        })?;
        self.send_dead_letters(ResourceId(c.queue), &dead, effects);
        Ok(outcome::Kind::Receive(outcome))
    }

    /// Puts dead letters into the outboxes of the redrive target's partitions.
    fn send_dead_letters(
        &mut self,
        source: ResourceId,
        dead: &[DeadLetter],
        effects: &mut Effects,
    ) {
        if dead.is_empty() {
            return;
        }
        let Some(queue) = self.queues.get_mut(&source) else {
            return;
        };
        let Some(redrive) = &queue.config.redrive else {
            return;
        };
        for dead_letter in dead {
            // `CommandContext::receive_count_max` returns a limit only if the redrive target has partitions.
            let Some(to) =
                partition_for_hash(dead_letter.partition_hash, &redrive.target_partitions)
            else {
                return;
            };
            queue.log.pin(dead_letter.position);
            let kind = OutboxKind::DeadLetter {
                received_before: dead_letter.receive_count,
                first_received_at: if self.format.requeues_at_back() {
                    dead_letter.first_received_at
                } else {
                    Timestamp::ZERO
                },
            };
            let target = ResourceId(redrive.target_queue);
            self.transfers
                .push(to, target, (source, dead_letter.position), kind);
            effects.add_outbox_destination(to);
        }
    }

    fn delete(
        &mut self,
        c: &Delete,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        if let Some(queue) = self.stream_queue(c.queue) {
            return Ok(self.acknowledge(queue, c));
        }
        let results = self.with_queue(c.queue, 0, |queue, at| {
            c.receipts
                .iter()
                .map(|r| queue.delete(at, effects, r).into())
                .collect()
        })?;
        Ok(outcome::Kind::Delete(DeleteOutcome { results }))
    }

    fn change_visibility(
        &mut self,
        c: &ChangeVisibility,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        if let Some(queue) = self.stream_queue(c.queue) {
            return Ok(self.change_stream_visibility(queue, c, effects));
        }
        let results = self.with_queue(c.queue, 0, |queue, at| {
            c.changes
                .iter()
                .map(|n| queue.change_visibility(at, effects, n).into())
                .collect()
        })?;
        Ok(outcome::Kind::ChangeVisibility(ChangeVisibilityOutcome {
            results,
        }))
    }

    fn resolve_claims(&mut self, c: &proto::ResolveClaims, effects: &mut Effects) -> outcome::Kind {
        let id = ResourceId(c.queue);
        if let Some(queue) = self.stream_queue(c.queue) {
            self.resolve_stream_claims(queue, c, effects);
        } else if let Some(queue) = self.queues.get_mut(&id) {
            queue.resolve(self.at, effects, &c.claims);
            self.reschedule(id);
        }
        done_outcome()
    }

    fn configure_queue(
        &mut self,
        config: Option<QueueConfig>,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let Some(config) = config else {
            return Ok(done_outcome());
        };
        let id = ResourceId(config.queue);
        if self.is_other_resource_kind(id, Kind::Queue) || self.dropped.contains_key(&id) {
            return Err(self.misconfigured(id.0));
        }
        match self.queues.get_mut(&id) {
            None => {
                self.queues.insert(id, Queue::new(config, self.format));
            }
            Some(queue)
                if config.version > queue.config.version && config.fifo == queue.config.fifo =>
            {
                let claimable = queue.view().claimable_now();
                queue.config = config;
                // With a shorter retention, messages may expire now.
                queue.advance_time(self.at, effects);
                if !claimable && queue.view().claimable_now() {
                    // A higher in-flight limit may unblock a waiting receiver.
                    effects.add_wake(id, 1);
                }
                self.reschedule(id);
            }
            Some(_) => {}
        }
        Ok(done_outcome())
    }

    fn put_records(
        &mut self,
        c: proto::PutRecords,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let id = ResourceId(c.log);
        let Some(shard) = self.shards.get_mut(&id) else {
            return Err(self.misconfigured(c.log));
        };
        let put = shard.put(self.at, c.records, c.batches, effects);
        self.reschedule(id);
        Ok(outcome::Kind::PutRecords(put))
    }

    fn configure_shard(
        &mut self,
        config: Option<proto::ShardConfig>,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let Some(config) = config else {
            return Ok(done_outcome());
        };
        let id = ResourceId(config.log);
        if self.is_other_resource_kind(id, Kind::Shard) || self.dropped.contains_key(&id) {
            return Err(self.misconfigured(id.0));
        }
        let shard = match self.shards.entry(id) {
            Entry::Occupied(shard) => {
                let shard = shard.into_mut();
                shard.configure(self.at, config, effects);
                shard.expire_objects(self.at, &mut self.deletions);
                shard
            }
            Entry::Vacant(entry) => entry.insert(Shard::new(config)),
        };
        let next_position = shard.view().next;
        self.index_stream_queues(id);
        self.reschedule(id);
        Ok(outcome::Kind::ConfigureShard(
            proto::ConfigureShardOutcome { next_position },
        ))
    }

    /// Drops a queue, shard, table or topic with all its data and outbox items.
    pub(super) fn drop_resource(&mut self, id: ResourceId, effects: &mut Effects) -> outcome::Kind {
        if let Some(mut shard) = self.shards.remove(&id) {
            if let Some(due) = shard.due {
                self.due.remove(&(due, id));
            }
            shard.tier.expire(u64::MAX, self.at, &mut self.deletions);
            shard.log.drop_all(effects);
            self.index_stream_queues(id);
        }
        if let Some(table) = self.tables.remove(&id) {
            table.blobs.log.drop_all(effects);
        }
        if let Some(topic) = self.topics.remove(&id) {
            if let Some(due) = topic.due {
                self.due.remove(&(due, id));
            }
            topic.log.drop_all(effects);
            self.transfers.drop_items_from(id);
        }
        if let Some(queue) = self.queues.remove(&id) {
            if let Some(due) = queue.due {
                self.due.remove(&(due, id));
            }
            queue.log.drop_all(effects);
            self.transfers.drop_items_from(id);
        }
        if !self.dropped.contains_key(&id) {
            self.dropped.insert(id, self.at);
            self.dropped_order.insert((self.at, id));
        }
        done_outcome()
    }

    /// Enqueues the messages from another partition's outbox, skipping duplicates and those for a dropped queue. Stops
    /// at a message for an unknown queue: earlier messages stay enqueued, and the source resends the rest.
    fn deliver(
        &mut self,
        c: Deliver,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let source = PartitionId(c.source);
        for item in c.items {
            if item.number <= self.transfers.applied_from(source) {
                continue;
            }
            let dropped = self.dropped.contains_key(&ResourceId(item.queue));
            let index = item.shared.checked_sub(1).map(|index| index as usize);
            let shared = index.and_then(|index| c.shared.get(index));
            if let Some(record) = shared.filter(|_| !dropped) {
                let record = queue_copy_of_published(record, item.queue, &item.suffix);
                self.with_queue(item.queue, 0, |q, at| q.add_published(at, effects, record))?;
            } else if let Some(record) = item.record.filter(|_| !dropped) {
                self.with_queue(item.queue, 0, |queue, at| {
                    queue.deliver(at, effects, record, ResourceId(item.source))
                })?;
            }
            self.transfers.set_applied(source, item.number);
        }
        Ok(done_outcome())
    }

    /// Releases the outbox items that a destination has applied.
    fn delivered(&mut self, c: &Delivered, effects: &mut Effects) -> outcome::Kind {
        let destination = PartitionId(c.destination);
        for item in self.transfers.remove_delivered(destination, c.through) {
            let from = item.from_queue;
            if let Some(queue) = self.queues.get_mut(&from) {
                queue.log.release_pin(item.position, effects);
            } else if let Some(topic) = self.topics.get_mut(&from) {
                let is_first_variant = match item.kind {
                    OutboxKind::Publish {
                        is_first_variant, ..
                    } => is_first_variant,
                    OutboxKind::DeadLetter { .. } | OutboxKind::Move { .. } => false,
                };
                topic.release_pin(item.position, is_first_variant, effects);
            }
            self.reschedule(from);
        }
        done_outcome()
    }

    /// Moves messages into outboxes for transfer to other queues. Each move gives the receipt generation of the claim
    /// that it ends, or 0 for a ready message. A message that is in any other state is skipped.
    fn move_out(
        &mut self,
        c: MoveOut,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let source = ResourceId(c.queue);
        let taken: Vec<_> = self.with_queue(c.queue, 0, |queue, at| {
            let taken = c
                .moves
                .into_iter()
                .filter(|m| queue.take(at, effects, m.position, m.generation));
            let taken: Vec<_> = taken.collect();
            for m in &taken {
                queue.log.pin(m.position);
            }
            taken
        })?;
        // The cast cannot overflow, because the size of a log entry limits the count.
        let moved = taken.len() as u32;
        for m in taken {
            let to = PartitionId(m.to_partition);
            let kind = OutboxKind::Move {
                message_id: m.new_message_id,
            };
            self.transfers
                .push(to, ResourceId(m.to_queue), (source, m.position), kind);
            effects.add_outbox_destination(to);
        }
        Ok(outcome::Kind::MoveOut(MoveOutOutcome { moved }))
    }

    /// Deletes ready messages or moves them into outboxes. Skips messages that are not ready.
    fn remove_messages(
        &mut self,
        c: proto::RemoveMessages,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let mut removals = c.removals;
        self.with_queue(c.queue, 0, |queue, _| {
            removals.retain(|removal| queue.remove_ready(&removal.group, removal.position));
            for removal in &removals {
                match removal.to_queue {
                    0 => queue.log.mark_dead(removal.position, effects),
                    _ => queue.log.pin(removal.position),
                }
            }
        })?;
        // The cast cannot overflow, because the size of a log entry limits the count.
        let moved = removals.len() as u32;
        for removal in removals.into_iter().filter(|r| r.to_queue != 0) {
            let to = PartitionId(removal.to_partition);
            let from = (ResourceId(c.queue), removal.position);
            let kind = OutboxKind::Move {
                message_id: removal.new_message_id,
            };
            self.transfers
                .push(to, ResourceId(removal.to_queue), from, kind);
            effects.add_outbox_destination(to);
        }
        Ok(outcome::Kind::MoveOut(MoveOutOutcome { moved }))
    }

    fn apply_catalog(
        &mut self,
        c: proto::Catalog,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let Some(catalog) = &mut self.catalog else {
            return Err(Misconfigured::default());
        };
        let outcome = catalog.apply(self.at, self.format, c, effects);
        Ok(outcome::Kind::Catalog(Box::new(outcome)))
    }
}

fn done_outcome() -> outcome::Kind {
    outcome::Kind::Done(Done {})
}
