//! The size of a partition's state, and the command that reduces it by sealing tails.

use std::collections::BTreeSet;

use levada_types::rows::Row;
use levada_types::{PartitionId, ResourceId, Timestamp};

use super::Partition;
use crate::effects::Effects;
use crate::proto::{IndexConfig, SealTails};
use crate::size::{Measure as _, StateKind, StateSize, tree_bytes};
use crate::snapshot::{Table, pack_for_loading};

/// [`Partition::measure_rows`] discards what it has loaded after this many bytes of rows.
const MEASURED_PART_BYTES: usize = 1 << 20;
/// The length of a resource's key prefix: the table and the ID.
const RESOURCE_KEY_BYTES: usize = 9;
/// The leading rows of a resource that its other rows depend on: the configuration, and at most two headers.
const HEAD_ROWS: usize = 3;

/// The records of a log that are still in memory.
#[derive(Clone, Copy, Debug)]
pub struct Tail {
    /// The queue, shard, topic or blob store.
    pub log: ResourceId,
    /// The memory that sealing would free.
    pub bytes: u64,
    /// When the oldest record was appended, rounded down; zero if that is unknown.
    pub since: Timestamp,
}

impl Partition {
    pub(super) fn measure(&mut self) {
        self.queues.measure();
        self.shards.measure();
        self.tables.measure();
        self.topics.measure();
    }

    pub(super) fn mark_saved(&mut self) {
        self.queues.mark_saved();
        self.shards.mark_saved();
        self.tables.mark_saved();
        self.topics.mark_saved();
    }

    /// The size of the whole state.
    pub fn size(&self) -> StateSize {
        self.sizes().into_iter().sum()
    }

    /// The size of each of [`StateKind::ALL`].
    pub fn sizes(&self) -> [StateSize; StateKind::ALL.len()] {
        let Self {
            id: _,
            at: _,
            format: _,
            implicit_queue_start: _,
            queues,
            shards,
            tables,
            topics,
            transactions,
            stream_queues,
            due,
            dropped,
            dropped_order,
            transfers,
            deletions,
            proposal_dedup,
            catalog,
        } = self;
        let shard_sets = stream_queues.len() as u64 * tree_bytes::<ResourceId, ()>(1);
        let stream_queues = stream_queues.size() + StateSize::of_memory(shard_sets);
        StateKind::ALL.map(|kind| match kind {
            StateKind::Catalog => catalog.iter().map(|catalog| catalog.size()).sum(),
            StateKind::Queues => queues.total() + due.size(),
            StateKind::Streams => shards.total() + stream_queues + deletions.size(),
            StateKind::Topics => topics.total(),
            StateKind::Tables => tables.total(),
            StateKind::Transfers => transfers.size(),
            StateKind::Tokens => {
                transactions.size() + proposal_dedup.size() + dropped.size() + dropped_order.size()
            }
        })
    }

    /// The size of each queue, shard, table and topic.
    pub fn resource_sizes(&self) -> impl Iterator<Item = (ResourceId, StateSize)> + '_ {
        (self.queues.sizes().iter())
            .chain(self.shards.sizes())
            .chain(self.tables.sizes())
            .chain(self.topics.sizes())
            .map(|(id, size)| (*id, *size))
    }

    /// The memory of a table with its indexes; 0 if the table is not in this partition.
    pub fn table_memory(&self, table: ResourceId) -> u64 {
        self.tables
            .sizes()
            .get(&table)
            .map_or(0, |size| size.memory)
    }

    /// An estimate of the memory that new indexes of a table would take.
    pub fn index_memory(&self, table: ResourceId, indexes: &[IndexConfig]) -> u64 {
        self.tables.get(&table).map_or(0, |table| {
            indexes.iter().map(|index| table.index_memory(index)).sum()
        })
    }

    /// The tails that take at least `bytes_min` bytes.
    pub fn tails(&self, bytes_min: u64) -> Vec<Tail> {
        let large = self
            .resource_sizes()
            .filter(|(_, size)| size.tails >= bytes_min);
        large
            .filter_map(|(log, size)| {
                Some(Tail {
                    log,
                    bytes: size.tails,
                    since: self.resource_log(log)?.tail_since(),
                })
            })
            .collect()
    }

    pub(super) fn seal_tails(&mut self, command: SealTails, effects: &mut Effects) {
        for id in BTreeSet::from_iter(command.logs)
            .into_iter()
            .map(ResourceId)
        {
            let log = (self.queues.get_mut(&id).map(|queue| &mut queue.log))
                .or_else(|| self.shards.get_mut(&id).map(|shard| &mut shard.log))
                .or_else(|| self.topics.get_mut(&id).map(|topic| &mut topic.log))
                .or_else(|| self.tables.get_mut(&id).map(|table| &mut table.blobs.log));
            if let Some(log) = log {
                log.release_tail(effects);
            }
        }
    }

    /// Estimates the size that [`Self::restore`] would give these rows, without holding more than a part of them.
    pub fn measure_rows(id: PartitionId, rows: &mut dyn Iterator<Item = Row>) -> StateSize {
        let (mut total, mut part, mut part_bytes) = (StateSize::default(), Self::new(id), 0);
        let mut head: Vec<Row> = Vec::new();
        // A row that refers to an entry of a discarded part fails to load, and is not counted.
        let load = |part: &mut Self, (key, value): &Row| {
            if let Some((table, key)) = key.split_first() {
                let _ = part.load_row(*table, key, value);
            }
        };
        for row in pack_for_loading(rows) {
            let resource = row.0.get(..RESOURCE_KEY_BYTES);
            if head.first().map(|(key, _)| key.get(..RESOURCE_KEY_BYTES)) != Some(resource) {
                head.clear();
            }
            let is_catalog = row.0.first() == Some(&(Table::Catalog as u8));
            // The catalog's rows depend on each other, and a head must be complete.
            if part_bytes >= MEASURED_PART_BYTES
                && !is_catalog
                && head.len().is_multiple_of(HEAD_ROWS)
            {
                part.measure();
                total = total + part.size();
                (part, part_bytes) = (Self::new(id), 0);
                head.iter().for_each(|row| load(&mut part, row));
                part.measure();
                total = total - part.size();
            }
            load(&mut part, &row);
            part_bytes += row.1.len();
            if head.len() < HEAD_ROWS {
                head.push(row);
            }
        }
        part.measure();
        total + part.size()
    }
}
