//! Cheap read-only queries of a partition, served by its leader.

use levada_types::{PartitionId, ResourceId, Timestamp};

use super::Partition;
use super::queue::Index;
use crate::catalog::Catalog;
use crate::effects::BlockRef;
use crate::log::Log;
use crate::transfer::OutboxItem;
use crate::view::{Location, LogSlice, MessageView, QueueView, Selection, ShardView};

impl Partition {
    /// The partition's ID.
    pub fn id(&self) -> PartitionId {
        self.id
    }

    /// The timestamp of the last applied entry.
    pub fn last_applied_at(&self) -> Timestamp {
        self.at
    }

    /// The partition's current data format version.
    pub fn format(&self) -> u32 {
        self.format.number()
    }

    /// The state of a queue in this partition; `None` if the queue is not stored here.
    pub fn queue(&self, queue: ResourceId) -> Option<QueueView> {
        self.queues.get(&queue).map(|q| q.view())
    }

    /// Like `queue`, but also finds a stream queue, its dead-letter queue, or a subscription's delivery queue that is
    /// not created yet.
    pub fn view_any_queue(&self, queue: ResourceId) -> Option<QueueView> {
        let on_stream = self.stream_queue(queue.0);
        let view = on_stream.map(|found| self.view_stream_queue(found));
        view.or_else(|| self.queue(queue))
            .or_else(|| Some(self.new_implicit_queue(queue)?.view()))
    }

    /// Whether the partition dropped this queue within the last day.
    pub fn was_dropped(&self, queue: ResourceId) -> bool {
        self.dropped.contains_key(&queue)
    }

    /// The state of a shard; `None` if it is not in this partition.
    pub fn shard(&self, log: ResourceId) -> Option<ShardView> {
        self.shards.get(&log).map(|shard| shard.view())
    }

    /// The IDs of all shards in this partition, in order.
    pub fn shards(&self) -> impl Iterator<Item = ResourceId> + '_ {
        self.shards.keys().copied()
    }

    /// For each stream queue and each local shard that it reads: the queue's ID, and the number of the shard's records
    /// that expired before the queue acknowledged them.
    pub fn expired_in_stream_queues(&self) -> impl Iterator<Item = (ResourceId, u64)> + '_ {
        let queues = self.shards.values().flat_map(|shard| &shard.queues);
        queues.map(|(number, queue)| (ResourceId(*number), queue.expired_count()))
    }

    /// The state of a topic's message archive, which is read like a shard; `None` if the topic is not stored here.
    pub fn archive(&self, topic: ResourceId) -> Option<ShardView> {
        self.topics.get(&topic).map(|topic| topic.view())
    }

    /// The state of a log that can be read by position: a shard or a topic's archive.
    pub fn shard_or_archive(&self, log: ResourceId) -> Option<ShardView> {
        self.shard(log).or_else(|| self.archive(log))
    }

    fn shard_or_archive_log(&self, log: ResourceId) -> Option<&Log> {
        let shard = self.shards.get(&log).map(|shard| &shard.log);
        shard.or_else(|| Some(&self.topics.get(&log)?.log))
    }

    pub(super) fn resource_log(&self, log: ResourceId) -> Option<&Log> {
        let queue = self.queues.get(&log).map(|queue| &queue.log);
        queue
            .or_else(|| self.shard_or_archive_log(log))
            .or_else(|| Some(&self.tables.get(&log)?.blobs.log))
    }

    /// Finds the records of a shard or topic archive from `position` on. Returns the block or tiered object that stores
    /// them or, if they are in memory, up to `max` records totaling at most `bytes_max` (a larger first record is still
    /// returned). `position` must not be before the trim horizon.
    pub fn shard_slice(
        &self,
        log: ResourceId,
        position: u64,
        max: usize,
        bytes_max: usize,
    ) -> Option<LogSlice> {
        let shard = self.shards.get(&log);
        if let Some(object) = shard.and_then(|shard| shard.tier.objects.at_or_after(position)) {
            return Some(LogSlice::Object(object));
        }
        Some(
            self.shard_or_archive_log(log)?
                .slice(position, max, bytes_max),
        )
    }

    /// The block after this one in its queue, shard or archive.
    pub fn block_after(&self, block: BlockRef) -> Option<BlockRef> {
        self.resource_log(block.queue)?.block_after(block.first)
    }

    /// Bounds for the position of the first record of a shard or an archive that arrived at `at` or later; see
    /// `Log::position_bounds_at`.
    pub fn position_bounds_at(&self, log: ResourceId, at: Timestamp) -> Option<(u64, u64)> {
        Some(self.shard_or_archive_log(log)?.position_bounds_at(at))
    }

    /// The IDs of all queues in this partition, in order.
    pub fn queues(&self) -> impl Iterator<Item = ResourceId> + '_ {
        self.queues.keys().copied()
    }

    /// The next time at which a visibility timeout, delay or retention period expires. Any proposal applied at that
    /// time, such as a `Tick`, processes the expiry, which may have no visible effect.
    pub fn next_due(&self) -> Option<Timestamp> {
        self.due.first().map(|(at, _)| *at)
    }

    /// The location of a message's payload; `None` if it is known to be deleted, or is in a [`Self::tiered_object`].
    pub fn locate(&self, queue: ResourceId, position: u64) -> Option<Location> {
        self.resource_log(queue)?.locate(position)
    }

    /// Positions of up to `max` ready messages, in the order in which they should be moved.
    pub fn peek_ready(&self, queue: ResourceId, max: usize) -> Vec<u64> {
        self.queues
            .get(&queue)
            .map_or_else(Vec::new, |q| q.peek_ready(max))
    }

    /// Up to `max` ready messages of a queue, starting at `from`. They are in position order, which approximates send
    /// order and not delivery order. Empty if the queue is not stored here. Reads only the index; see `locate` for
    /// payloads.
    pub fn waiting(&self, queue: ResourceId, from: u64, max: usize) -> Vec<MessageView> {
        self.queues
            .get(&queue)
            .map_or_else(Vec::new, |queue| queue.waiting(from, max))
    }

    /// Up to `max` messages of a queue whose state matches `selection`, in position order, starting at `from`.
    pub fn select(
        &self,
        queue: ResourceId,
        selection: Selection,
        from: u64,
        max: usize,
    ) -> Vec<MessageView> {
        self.queues
            .get(&queue)
            .map_or_else(Vec::new, |queue| queue.select(selection, from, max))
    }

    /// The position of the first in-flight message of a FIFO group.
    pub fn first_in_flight(&self, queue: ResourceId, group: &str) -> Option<u64> {
        match &self.queues.get(&queue)?.index {
            Index::Fifo(fifo) => fifo.first_in_flight(group),
            Index::Standard(_) => None,
        }
    }

    /// Every sealed block with a live record, in order.
    pub fn blocks(&self) -> Vec<BlockRef> {
        let mut blocks: Vec<BlockRef> = self
            .queues
            .values()
            .map(|queue| &queue.log)
            .chain(self.shards.values().map(|shard| &shard.log))
            .chain(self.topics.values().map(|topic| &topic.log))
            .chain(self.tables.values().map(|table| &table.blobs.log))
            .flat_map(|log| log.blocks())
            .collect();
        blocks.sort_unstable();
        blocks
    }

    /// The destination partitions that have pending outbox items.
    pub fn outbox_destinations(&self) -> Vec<PartitionId> {
        self.transfers.destinations()
    }

    /// The first `max` outbox items for a partition, in order.
    pub fn outbox(&self, to: PartitionId, max: usize) -> Vec<OutboxItem> {
        self.transfers.items(to, 0, max)
    }

    /// The first `max` outbox items for a partition whose numbers are above `after`.
    pub fn outbox_after(&self, to: PartitionId, after: u64, max: usize) -> Vec<OutboxItem> {
        self.transfers.items(to, after, max)
    }

    /// The number of pending outbox items for all partitions.
    pub fn outbox_item_count(&self) -> usize {
        self.transfers.item_count()
    }

    /// The number of pending outbox items for one partition.
    pub fn outbox_len(&self, to: PartitionId) -> usize {
        self.transfers.len(to)
    }

    /// The catalog, in partition 0.
    pub fn catalog(&self) -> Option<&Catalog> {
        self.catalog.as_ref()
    }
}
