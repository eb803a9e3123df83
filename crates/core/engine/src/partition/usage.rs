//! Reads from which storage usage and message rates are computed.

use levada_types::ResourceId;

use super::Partition;
use crate::log::Footprint;

impl Partition {
    /// The storage footprint of each queue, shard, topic and blob store.
    pub fn footprints(&self) -> impl Iterator<Item = Footprint<'_>> {
        let queues = self.queues.values().map(|queue| &queue.log);
        queues
            .chain(self.shards.values().map(|shard| &shard.log))
            .chain(self.topics.values().map(|topic| &topic.log))
            .chain(self.tables.values().map(|table| &table.blobs.log))
            .map(Footprint)
    }

    /// The bytes that compression saves on a shard's unexpired records, including tiered ones.
    pub fn saved_bytes(&self, log: ResourceId) -> u64 {
        self.shards
            .get(&log)
            .map_or(0, |shard| shard.savings.total())
    }

    /// The storage footprint of one queue.
    pub fn queue_footprint(&self, queue: ResourceId) -> Option<Footprint<'_>> {
        self.queues.get(&queue).map(|queue| Footprint(&queue.log))
    }

    /// The number of records that each queue and topic has ever stored here.
    pub fn records_appended(&self) -> impl Iterator<Item = (ResourceId, u64)> + '_ {
        let queues = self
            .queues
            .iter()
            .map(|(id, queue)| (*id, queue.log.appended_count()));
        queues.chain(
            self.topics
                .iter()
                .map(|(id, topic)| (*id, topic.log.appended_count())),
        )
    }

    /// The hash key and the size of each item of a table.
    pub fn item_sizes(&self, table: ResourceId) -> impl Iterator<Item = (&[u8], u64)> {
        let table = self.tables.get(&table);
        table.into_iter().flat_map(|table| table.item_sizes())
    }
}
