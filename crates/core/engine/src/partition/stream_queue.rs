//! Applies commands to stream queues. A stream queue has state in each shard that it reads, and this module dispatches
//! to the shards in this partition.

use levada_types::ResourceId;

use super::Partition;
use crate::effects::Effects;
use crate::proto::{
    self, ChangeVisibility, ChangeVisibilityOutcome, Claimed, Delete, DeleteOutcome, DeleteResult,
    Misconfigured, Receive, ReceiveOutcome, VisibilityResult, outcome,
};
use crate::shard::Shard;
use crate::shard::queue::{ShardQueue, Side};
use crate::view::{Counts, QueueView};

/// A stream queue, or its dead-letter queue.
#[derive(Clone, Copy, Debug)]
pub(super) struct StreamQueue {
    number: u64,
    side: Side,
}

impl Partition {
    /// The stream queue or dead-letter queue with this ID, if a shard in this partition has it.
    pub(super) fn stream_queue(&self, id: u64) -> Option<StreamQueue> {
        let has = |number| self.stream_queues.contains_key(&number);
        let live = has(id).then_some(StreamQueue {
            number: id,
            side: Side::Live,
        });
        live.or_else(|| {
            let number = id.checked_sub(1).filter(|number| has(*number))?;
            let side = Side::Dead;
            Some(StreamQueue { number, side })
        })
    }

    fn shard_queues(&self, queue: StreamQueue) -> impl Iterator<Item = (&Shard, &ShardQueue)> {
        let logs = self.stream_queues.get(&queue.number).into_iter().flatten();
        logs.filter_map(move |log| {
            let shard = self.shards.get(log)?;
            Some((shard, shard.queues.get(&queue.number)?))
        })
    }

    /// The queue's state, summed over the shards in this partition.
    pub(super) fn view_stream_queue(&self, queue: StreamQueue) -> QueueView {
        let mut counts = Counts::default();
        let mut config_version = u64::MAX;
        for (shard, shard_queue) in self.shard_queues(queue) {
            let more = shard_queue.counts(queue.side);
            counts.ready = counts.ready.saturating_add(more.ready);
            counts.in_flight += more.in_flight;
            config_version = config_version.min(shard.config.version);
        }
        QueueView {
            config_version,
            fifo: false,
            counts,
            oldest_ready_at: None,
            accepted: 0,
            // The in-flight limit applies per shard, and a receive reports it.
            at_in_flight_limit: false,
            claimable: counts.ready > 0,
        }
    }

    /// Receives a stream queue's messages from each of its shards in turn. The command's timestamp selects the first
    /// shard, so that no shard starves the others.
    pub(super) fn receive_from_stream(
        &mut self,
        queue: StreamQueue,
        c: &Receive,
        effects: &mut Effects,
    ) -> outcome::Kind {
        let at = self.at;
        let mut logs = self.shard_logs(queue);
        let first = at.as_millis() % logs.len().max(1) as u64;
        logs.rotate_left(first as usize);
        let mut received = ReceiveOutcome {
            queue: c.queue,
            ..ReceiveOutcome::default()
        };
        for log in logs {
            // The cast cannot overflow: a receive returns at most 10 messages.
            let found = received.claimed.len() as u32;
            let messages_max = c.messages_max.saturating_sub(found);
            let Some(shard) = self.shards.get_mut(&log).filter(|_| messages_max > 0) else {
                continue;
            };
            let Some(shard_queue) = shard.queues.get_mut(&queue.number) else {
                continue;
            };
            let receive = Receive {
                messages_max,
                ..c.clone()
            };
            match shard_queue.receive((at, self.format), queue.side, &receive, effects) {
                Some(claims) => received.claimed.extend(claims.iter().map(|claim| {
                    Claimed {
                        position: claim.position,
                        receive_count: claim.receive_count,
                        first_received_at: claim.first_received_at.as_millis(),
                        // The leader attaches a compressed record after it has decompressed it.
                        record: shard
                            .log
                            .record(claim.position)
                            .filter(|record| record.compressed.is_none()),
                        generation: claim.generation,
                        log: log.0,
                        hold: claim.hold,
                    }
                })),
                None => received.over_limit = true,
            }
            self.reschedule(log);
        }
        received.over_limit &= received.claimed.is_empty();
        outcome::Kind::Receive(received)
    }

    pub(super) fn acknowledge(&mut self, queue: StreamQueue, c: &Delete) -> outcome::Kind {
        let results = c.receipts.iter().map(|receipt| {
            let result = self.with_shard(queue, receipt.log, |shard| {
                let exists = shard.is_readable(receipt.position);
                let shard_queue = shard.queues.get_mut(&queue.number)?;
                Some(shard_queue.acknowledge(queue.side, receipt, exists))
            });
            result.unwrap_or(DeleteResult::NotFound).into()
        });
        let results = results.collect();
        outcome::Kind::Delete(DeleteOutcome { results })
    }

    pub(super) fn change_stream_visibility(
        &mut self,
        queue: StreamQueue,
        c: &ChangeVisibility,
        effects: &mut Effects,
    ) -> outcome::Kind {
        let at = self.at;
        let results = c.changes.iter().map(|change| {
            let log = change.receipt.map_or(0, |receipt| receipt.log);
            let result = self.with_shard(queue, log, |shard| {
                let shard_queue = shard.queues.get_mut(&queue.number)?;
                Some(shard_queue.change_visibility(at, queue.side, change, effects))
            });
            result.unwrap_or(VisibilityResult::NotFound).into()
        });
        let results = results.collect();
        outcome::Kind::ChangeVisibility(ChangeVisibilityOutcome { results })
    }

    pub(super) fn restore_records(
        &mut self,
        c: &proto::RestoreRecords,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let queue = self.stream_queue(c.queue);
        let queue = queue.filter(|queue| queue.side == Side::Live);
        let queue = queue.ok_or_else(|| self.misconfigured(c.queue))?;
        let results = c.receipts.iter().map(|receipt| {
            let result = self.with_shard(queue, receipt.log, |shard| {
                let shard_queue = shard.queues.get_mut(&queue.number)?;
                Some(shard_queue.restore_dead_letter(receipt, effects))
            });
            result.unwrap_or(DeleteResult::NotFound).into()
        });
        let results = results.collect();
        Ok(outcome::Kind::Delete(DeleteOutcome { results }))
    }

    pub(super) fn uncount_receives(
        &mut self,
        c: &proto::UncountReceives,
        effects: &mut Effects,
    ) -> Result<outcome::Kind, Misconfigured> {
        let queue = self
            .stream_queue(c.queue)
            .ok_or_else(|| self.misconfigured(c.queue))?;
        for receipt in &c.receipts {
            self.with_shard(queue, receipt.log, |shard| {
                shard
                    .queues
                    .get_mut(&queue.number)?
                    .undo_receive(queue.side, receipt, effects);
                Some(())
            });
        }
        Ok(outcome::Kind::Done(proto::Done {}))
    }

    pub(super) fn resolve_stream_claims(
        &mut self,
        queue: StreamQueue,
        c: &proto::ResolveClaims,
        effects: &mut Effects,
    ) {
        let (at, number) = (self.at, queue.number);
        for change in &c.claims {
            let log = change.receipt.map_or(0, |receipt| receipt.log);
            self.with_shard(queue, log, |shard| {
                shard
                    .queues
                    .get_mut(&number)?
                    .resolve(at, queue.side, change, effects);
                shard.advance_queues(at, effects);
                Some(())
            });
        }
    }

    fn with_shard<T>(
        &mut self,
        queue: StreamQueue,
        log: u64,
        run: impl FnOnce(&mut Shard) -> Option<T>,
    ) -> Option<T> {
        let log = ResourceId(log);
        let logs = self.stream_queues.get(&queue.number)?;
        let result = run(self.shards.get_mut(&log).filter(|_| logs.contains(&log))?);
        self.reschedule(log);
        result
    }

    fn shard_logs(&self, queue: StreamQueue) -> Vec<ResourceId> {
        let logs = self.stream_queues.get(&queue.number);
        logs.into_iter().flatten().copied().collect()
    }

    /// Updates `stream_queues` after a shard was created, changed or dropped.
    pub(super) fn index_stream_queues(&mut self, log: ResourceId) {
        let shard = self.shards.get(&log);
        let has = |number: &u64| shard.is_some_and(|shard| shard.queues.contains_key(number));
        self.stream_queues.retain(|number, logs| {
            if !has(number) {
                logs.remove(&log);
            }
            !logs.is_empty()
        });
        for number in shard.into_iter().flat_map(|shard| shard.queues.keys()) {
            self.stream_queues.entry(*number).or_default().insert(log);
        }
    }
}
