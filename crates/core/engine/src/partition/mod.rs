//! The state of a partition: queues, shards, tables, topics, transfers, cached outcomes and, in partition 0, the
//! catalog.
//!
//! `apply` is deterministic and never fails: an invalid command returns an error outcome. The replica calls it for each
//! committed entry, and calls the methods in `reads.rs` on the leader.

mod blobs;
mod commands;
mod compaction;
mod implicit;
mod queue;
mod reads;
mod recovery;
mod rows;
mod size;
mod stream_queue;
mod tables;
mod tiering;
mod topics;
mod usage;

use std::collections::{BTreeMap, BTreeSet};

use levada_types::{PartitionId, ResourceId, Timestamp};

use crate::catalog::Catalog;
use crate::effects::Effects;
use crate::format::Format;
use crate::proposal_dedup::{ProposalDedup, ProposalStatus};
use crate::proto::{Outcome, Proposal, command, outcome};
use crate::shard::Shard;
use crate::size::Resources;
use crate::snapshot::TrackedMap;
use crate::table::{Table, Transactions};
use crate::tier::Deletions;
use crate::topic::Topic;
use crate::transfer::Transfers;
use queue::Queue;
pub use recovery::Inconsistency;
pub use size::Tail;

/// How long a dropped queue's tombstone is retained, so that a late configure command cannot recreate the queue. It
/// exceeds the longest delay of such a command.
const TOMBSTONE_RETENTION_MS: u64 = 24 * 3_600 * 1_000;
/// Maximum number of tombstones of dropped queues. Beyond it, the oldest is evicted.
const TOMBSTONES_MAX: usize = 65_536;

/// The replicated state of one partition.
pub struct Partition {
    id: PartitionId,
    /// The timestamp of the last command. It never decreases.
    at: Timestamp,
    format: Format,
    queues: Resources<Queue>,
    /// The first log position of the next on-demand delivery queue (see `implicit.rs`); 0 until one has been removed.
    implicit_queue_start: u64,
    /// Stream shards. Queues, shards, tables and topics share one ID space.
    shards: Resources<Shard>,
    /// Tables and blob stores.
    tables: Resources<Table>,
    /// Topic partitions.
    topics: Resources<Topic>,
    transactions: Transactions,
    /// For each stream queue (a queue that reads a stream), its shards in this partition. Mirrors `Shard::queues`.
    stream_queues: BTreeMap<u64, BTreeSet<ResourceId>>,
    /// Queues, shards and topics by their next deadline, such as a visibility timeout. Mirrors the `due` field of each.
    due: BTreeSet<(Timestamp, ResourceId)>,
    dropped: TrackedMap<ResourceId, Timestamp>,
    /// The entries of `dropped`, ordered by time for expiry.
    dropped_order: BTreeSet<(Timestamp, ResourceId)>,
    transfers: Transfers,
    deletions: Deletions,
    proposal_dedup: ProposalDedup,
    /// The catalog; `None` except in partition 0.
    catalog: Option<Catalog>,
}

impl Partition {
    /// An empty partition. Partition 0 also holds the catalog.
    pub fn new(id: PartitionId) -> Self {
        Self {
            id,
            at: Timestamp::ZERO,
            format: Format::FIRST,
            queues: Resources::default(),
            implicit_queue_start: 0,
            shards: Resources::default(),
            tables: Resources::default(),
            topics: Resources::default(),
            transactions: Transactions::default(),
            stream_queues: BTreeMap::new(),
            due: BTreeSet::new(),
            dropped: TrackedMap::default(),
            dropped_order: BTreeSet::new(),
            transfers: Transfers::default(),
            deletions: Deletions::default(),
            proposal_dedup: ProposalDedup::default(),
            catalog: (id == PartitionId::CATALOG).then(Catalog::default),
        }
    }

    /// Applies one log entry at time `at`, or at the previous timestamp if that is later. First processes expired
    /// visibility timeouts, delays and retention periods, then applies each command in order. Returns one outcome per
    /// command, or none for a duplicate proposal whose outcomes the proposer has already acknowledged.
    pub fn apply(
        &mut self,
        at: Timestamp,
        proposal: Proposal,
        effects: &mut Effects,
    ) -> Vec<Outcome> {
        self.at = self.at.max(at);
        self.advance_time(effects);
        let outcomes = self.apply_proposal(proposal, effects);
        self.measure();
        outcomes
    }

    fn apply_proposal(&mut self, proposal: Proposal, effects: &mut Effects) -> Vec<Outcome> {
        let Proposal {
            origin,
            sequence,
            acknowledged_through,
            commands,
        } = proposal;
        let is_deduplicated = origin != 0 && sequence != 0;
        if is_deduplicated {
            let seen = self
                .proposal_dedup
                .lookup(self.at, origin, sequence, acknowledged_through);
            if let ProposalStatus::Duplicate(mut outcomes) = seen {
                for (command, outcome) in commands.iter().zip(&mut outcomes) {
                    self.reattach_records(command.kind.as_ref(), outcome);
                }
                return outcomes;
            }
        }
        let outcomes: Vec<Outcome> = commands
            .into_iter()
            .map(|c| Outcome {
                kind: c.kind.map(|kind| self.apply_command(kind, effects)),
            })
            .collect();
        if is_deduplicated {
            self.proposal_dedup
                .cache_outcomes(origin, sequence, &outcomes);
        }
        outcomes
    }

    /// Adds the records that are still in memory to a cached receive outcome.
    fn reattach_records(&self, command: Option<&command::Kind>, outcome: &mut Outcome) {
        let Some(command::Kind::Receive(receive)) = command else {
            return;
        };
        let Some(outcome::Kind::Receive(received)) = &mut outcome.kind else {
            return;
        };
        for claimed in &mut received.claimed {
            let log = match claimed.log {
                0 => self.queues.get(&ResourceId(receive.queue)).map(|q| &q.log),
                shard => self.shards.get(&ResourceId(shard)).map(|s| &s.log),
            };
            claimed.record = log.and_then(|log| log.record(claimed.position));
        }
    }

    /// Processes expired visibility timeouts, delays and retention periods, and evicts expired proposers, transaction
    /// tokens and tombstones.
    fn advance_time(&mut self, effects: &mut Effects) {
        self.proposal_dedup.advance_time(self.at);
        self.transactions.advance_time(self.at);
        while let Some((at, queue)) = self.dropped_order.first().copied() {
            let old = at.plus_millis(TOMBSTONE_RETENTION_MS) <= self.at;
            if !old && self.dropped.len() <= TOMBSTONES_MAX {
                break;
            }
            self.dropped_order.pop_first();
            self.dropped.remove(&queue);
        }
        if self.due.first().is_none_or(|(at, _)| *at > self.at) {
            return;
        }
        // Each log is advanced only once, even if it is immediately due again.
        let due: Vec<ResourceId> = self
            .due
            .iter()
            .take_while(|(at, _)| *at <= self.at)
            .map(|(_, q)| *q)
            .collect();
        for log in due {
            if let Some(queue) = self.queues.get_mut(&log) {
                queue.advance_time(self.at, effects);
            } else if let Some(shard) = self.shards.get_mut(&log) {
                shard.advance_time(self.at, effects);
                shard.expire_objects(self.at, &mut self.deletions);
            } else if let Some(topic) = self.topics.get_mut(&log) {
                topic.advance_time(self.at, effects);
            }
            self.reschedule(log);
        }
    }

    /// Updates the next deadline of a queue, shard or topic that has changed. Removes an on-demand delivery queue that
    /// has become empty.
    fn reschedule(&mut self, log: ResourceId) {
        self.remove_implicit_queue_if_empty(log);
        let (after, before) = if let Some(queue) = self.queues.get_mut(&log) {
            (queue.next_due(), &mut queue.due)
        } else if let Some(shard) = self.shards.get_mut(&log) {
            (shard.next_due(), &mut shard.due)
        } else if let Some(topic) = self.topics.get_mut(&log) {
            (topic.next_due(), &mut topic.due)
        } else {
            return;
        };
        if after == *before {
            return;
        }
        if let Some(before) = std::mem::replace(before, after) {
            self.due.remove(&(before, log));
        }
        if let Some(after) = after {
            self.due.insert((after, log));
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    //! Access to a partition's queues, for the unit tests of other modules.

    use super::queue::Index;
    use super::{Partition, ResourceId};
    use crate::log::Log;
    use crate::standard::StandardQueue;

    /// The index and the log of a standard queue.
    pub(crate) fn standard_queue(
        partition: &Partition,
        queue: ResourceId,
    ) -> (&StandardQueue, &Log) {
        match &partition.queues[&queue] {
            super::Queue {
                index: Index::Standard(index),
                log,
                ..
            } => (index, log),
            _ => panic!("{queue} is not a standard queue"),
        }
    }
}
