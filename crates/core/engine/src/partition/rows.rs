//! Encodes a partition as snapshot rows, and restores it.

use bytes::Bytes;
use levada_types::{PartitionId, ResourceId};
use prost::Message;

use super::Partition;
use super::queue::{Index, Queue, index};
use super::topics::Kind;
use crate::blobs::SECTION_VERSION;
use crate::format::Format;
use crate::log::{SECTION_BLOCKS, SECTION_HEADER, SECTION_TAIL, SECTION_TIMES};
use crate::proto::{QueueConfig, ShardConfig, TableConfig, TopicConfig};
use crate::shard::queue::SECTION_EXPIRED;
use crate::shard::savings::SECTION_SAVINGS;
use crate::shard::{SECTION_SHARD, SECTION_SHARD_STATE, Shard};
use crate::snapshot::{
    Reader, RestoreError, Rows, Table, Writer, decode, join_continuations, key_field,
};
use crate::table::{self, SECTION_TABLE, SECTION_TABLE_ROWS};
use crate::tier::{SECTION_KEY, SECTION_OBJECTS};
use crate::topic::{self, Topic};

/// The section of a queue's first snapshot row, which stores its configuration.
const SECTION_CONFIG: u8 = 0x00;

impl Partition {
    /// The whole state as rows in key order. The bytes are identical on every replica that has applied the same
    /// entries. Payloads in sealed blocks are not included; see [`Self::blocks`].
    pub fn snapshot(&self) -> Vec<(Bytes, Bytes)> {
        let mut rows = Rows::new(self.format);
        let mut header = Writer::default();
        header.u64(u64::from(self.format.number()));
        header.u64(u64::from(self.id.0));
        header.time(self.at);
        if self.implicit_queue_start > 0 {
            header.u64(self.implicit_queue_start);
        }
        rows.put(Table::Header, &[], header.finish());
        self.proposal_dedup.encode(&mut rows);
        self.transfers.encode(&mut rows);
        self.deletions.encode(&mut rows);
        for (queue, at) in &self.dropped {
            let mut w = Writer::default();
            w.time(*at);
            rows.put(Table::Dropped, &queue.0.to_be_bytes(), w.finish());
        }
        for (id, queue) in &self.queues {
            let mut rows = rows.queue(*id);
            rows.put(SECTION_CONFIG, 0, queue.config.encode_to_vec());
            queue.log.encode(&mut rows);
            index!(&queue.index, encode(&mut rows));
        }
        for (id, shard) in &self.shards {
            shard.encode(&mut rows.queue(*id));
        }
        self.transactions.encode(&mut rows);
        for (id, table) in &self.tables {
            table.encode(&mut rows.queue(*id));
        }
        for (id, topic) in &self.topics {
            topic.encode(&mut rows.topic(*id));
        }
        if let Some(catalog) = &self.catalog {
            catalog.encode(&mut rows);
        }
        rows.finish()
    }

    /// Restores a partition from the rows of [`Self::snapshot`], in key order.
    ///
    /// # Errors
    /// When the rows are not a snapshot of partition `id` that this version reads.
    pub fn restore(
        id: PartitionId,
        rows: impl IntoIterator<Item = (Bytes, Bytes)>,
    ) -> Result<Self, RestoreError> {
        let mut partition = Self::new(id);
        let mut rows = rows.into_iter();
        let (key, value) = rows.next().ok_or(RestoreError::Format)?;
        if *key != [Table::Header as u8] {
            return Err(RestoreError::Format);
        }
        partition.load_header(&value)?;
        for (key, value) in join_continuations(rows) {
            let (table, key) = key.split_first().ok_or(RestoreError::Row("key"))?;
            partition.load_row(*table, key, &value)?;
        }
        partition.finish_load()?;
        Ok(partition)
    }

    fn load_header(&mut self, value: &[u8]) -> Result<(), RestoreError> {
        let mut r = Reader::new(value, "header");
        self.format = Format::from_number(r.u64()?).ok_or(RestoreError::Format)?;
        let id = r.u32()?;
        if id != self.id.0 {
            return Err(RestoreError::OtherPartition(id));
        }
        self.at = r.time()?;
        self.implicit_queue_start = if r.is_empty() { 0 } else { r.u64()? };
        Ok(())
    }

    fn load_row(&mut self, table: u8, key: &[u8], value: &Bytes) -> Result<(), RestoreError> {
        const TABLES: [Table; 11] = [
            Table::Proposer,
            Table::Outcome,
            Table::Dropped,
            Table::Outbox,
            Table::OutboxItem,
            Table::Inbox,
            Table::Transaction,
            Table::Deletion,
            Table::Queue,
            Table::Topic,
            Table::Catalog,
        ];
        let table = TABLES
            .into_iter()
            .find(|t| *t as u8 == table)
            .ok_or(RestoreError::Format)?;
        match table {
            Table::Header => Err(RestoreError::Format),
            Table::Proposer | Table::Outcome => self.proposal_dedup.load(table, key, value),
            Table::Dropped => {
                let id = ResourceId(u64::from_be_bytes(key_field(key, 0, "dropped queue")?));
                let at = Reader::new(value, "dropped queue").time()?;
                self.dropped.insert(id, at);
                self.dropped_order.insert((at, id));
                Ok(())
            }
            Table::Outbox | Table::OutboxItem | Table::Inbox => {
                self.transfers.load(table, key, value)
            }
            Table::Transaction => self.transactions.load(key, value),
            Table::Deletion => self.deletions.load(self.id, key, value),
            Table::Queue => self.load_queue_row(key, value),
            Table::Topic => self.load_topic_row(key, value),
            Table::Catalog => match &mut self.catalog {
                Some(catalog) => catalog.load(key, value),
                None => Err(RestoreError::Row("catalog")),
            },
        }
    }

    fn load_queue_row(&mut self, key: &[u8], value: &Bytes) -> Result<(), RestoreError> {
        let id = ResourceId(u64::from_be_bytes(key_field(key, 0, "queue")?));
        let [section] = key_field(key, 8, "queue")?;
        let suffix = u64::from_be_bytes(key_field(key, 9, "queue")?);
        if section == SECTION_CONFIG {
            let config: QueueConfig = decode(value, "queue")?;
            if config.queue != id.0 {
                return Err(RestoreError::Row("queue"));
            }
            self.queues.insert(id, Queue::new(config, self.format));
            return Ok(());
        }
        if section == SECTION_SHARD {
            let config: ShardConfig = decode(value, "shard")?;
            if config.log != id.0 || self.queues.contains_key(&id) {
                return Err(RestoreError::Row("shard"));
            }
            self.shards.insert(id, Shard::new(config));
            return Ok(());
        }
        if section == SECTION_TABLE {
            let config: TableConfig = decode(value, "table")?;
            let is_other = self.queues.contains_key(&id) || self.shards.contains_key(&id);
            if config.table != id.0 || is_other {
                return Err(RestoreError::Row("table"));
            }
            self.tables.insert(id, table::Table::new(config));
            return Ok(());
        }
        if let Some(table) = self.tables.get_mut(&id) {
            return match section {
                SECTION_TABLE_ROWS => table.load(value),
                SECTION_VERSION.. => table.blobs.load(section, suffix, value),
                _ => Err(RestoreError::Row("table")),
            };
        }
        if let Some(shard) = self.shards.get_mut(&id) {
            return match section {
                SECTION_SHARD_STATE => shard.load_state(value),
                SECTION_SAVINGS => shard.savings.load(value),
                SECTION_KEY..=SECTION_OBJECTS => {
                    let end = shard.log.next_position();
                    shard.tier.load((self.id, id), end, section, value)
                }
                SECTION_EXPIRED.. => shard.load_queues(section, value),
                _ => shard.log.load(section, suffix, value),
            };
        }
        let queue = self.queues.get_mut(&id).ok_or(RestoreError::Row("queue"))?;
        match section {
            SECTION_HEADER | SECTION_BLOCKS | SECTION_TIMES | SECTION_TAIL => {
                queue.log.load(section, suffix, value)
            }
            _ => index!(&mut queue.index, load(section, value)),
        }
    }

    fn load_topic_row(&mut self, key: &[u8], value: &Bytes) -> Result<(), RestoreError> {
        let id = ResourceId(u64::from_be_bytes(key_field(key, 0, "topic")?));
        let [section] = key_field(key, 8, "topic")?;
        let suffix = u64::from_be_bytes(key_field(key, 9, "topic")?);
        if section == topic::SECTION_CONFIG {
            let config: TopicConfig = decode(value, "topic")?;
            if config.topic != id.0 || self.is_other_resource_kind(id, Kind::Topic) {
                return Err(RestoreError::Row("topic"));
            }
            self.topics.insert(id, Topic::new(config));
            return Ok(());
        }
        let topic = self.topics.get_mut(&id).ok_or(RestoreError::Row("topic"))?;
        topic.load(section, suffix, value)
    }

    /// Rebuilds the derived state after the last row.
    fn finish_load(&mut self) -> Result<(), RestoreError> {
        for (from, position) in self.transfers.record_positions() {
            let log = match self.queues.get_mut(&from) {
                Some(queue) => &mut queue.log,
                None => {
                    let topic = self.topics.get_mut(&from);
                    &mut topic.ok_or(RestoreError::Row("transfer"))?.log
                }
            };
            log.pin(position);
        }
        for table in self.tables.values_mut() {
            table.blobs.log.finish_load()?;
        }
        let ids: Vec<ResourceId> = self.topics.keys().copied().collect();
        for id in ids {
            if let Some(topic) = self.topics.get_mut(&id) {
                topic.finish_load()?;
            }
            self.reschedule(id);
        }
        let ids: Vec<ResourceId> = self.queues.keys().copied().collect();
        for id in ids {
            if let Some(queue) = self.queues.get_mut(&id) {
                queue.log.finish_load()?;
            }
            self.reschedule(id);
        }
        let ids: Vec<ResourceId> = self.shards.keys().copied().collect();
        for id in ids {
            if let Some(shard) = self.shards.get_mut(&id) {
                shard.log.finish_load()?;
            }
            self.index_stream_queues(id);
            self.reschedule(id);
        }
        Ok(())
    }
}
