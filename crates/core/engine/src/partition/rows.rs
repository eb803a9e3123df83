//! Encodes a partition as snapshot rows, and restores it.

use bytes::Bytes;
use levada_types::rows::{Changes, Row};
use levada_types::{PartitionId, ResourceId};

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
    ChangedKeys, HEADER_KEY, PACKED_HEADER_KEY, Reader, RestoreError, Rows, Selection, Table,
    decode, key_field, pack_for_loading, single,
};
use crate::table::{self, SECTION_TABLE, SECTION_TABLE_ROWS};
use crate::tier::{SECTION_KEY, SECTION_OBJECTS};
use crate::topic::{self, Topic};

/// The section of a queue's first snapshot row, which stores its configuration.
const SECTION_CONFIG: u8 = 0x00;

impl Partition {
    /// The whole state as rows in key order. The bytes are identical on every replica that has applied the same
    /// entries. Payloads in sealed blocks are not included; see [`Self::blocks`].
    pub fn snapshot(&self) -> Vec<Row> {
        self.encode(Selection::Snapshot).finish()
    }

    /// The changes to the rows since the previous call, or since the partition was restored. The time that this takes
    /// depends on the changes, not on the size of the state.
    pub fn take_changes(&mut self) -> Changes {
        self.mark_saved();
        self.encode(Selection::Changed).into_changes()
    }

    /// Like [`Self::take_changes`], but retains none of the earlier rows.
    pub fn take_all_rows(&mut self) -> Changes {
        self.mark_saved();
        self.encode(Selection::All).into_changes()
    }

    fn encode(&self, selection: Selection) -> Rows {
        let mut rows = Rows::new(selection);
        rows.write(HEADER_KEY, |w| {
            w.u64(u64::from(self.format.number()));
            w.u64(u64::from(self.id.0));
            w.time(self.at);
            if self.implicit_queue_start > 0 {
                w.u64(self.implicit_queue_start);
            }
        });
        self.proposal_dedup.encode(&mut rows);
        self.transfers.encode(&mut rows);
        self.deletions.encode(&mut rows);
        self.transactions.encode(&mut rows);
        rows.put_map(Table::Dropped, &self.dropped, |rows, _, at| {
            rows.write((), |w| w.time(*at))
        });
        rows.within(Table::Queue, |rows| self.encode_resources(rows));
        let topics = rows.changed_keys(&self.topics.changes);
        rows.put_changed(Table::Topic, &self.topics, &topics, |rows, _, topic| {
            topic.encode(rows)
        });
        if let Some(catalog) = &self.catalog {
            rows.within(Table::Catalog, |rows| catalog.encode(rows));
        }
        rows
    }

    /// Encodes queues, shards and tables, whose IDs share one key space.
    fn encode_resources(&self, rows: &mut Rows) {
        let (queues, shards, tables) = (&self.queues, &self.shards, &self.tables);
        let changed = [&queues.changes, &shards.changes, &tables.changes]
            .map(|changes| rows.changed_keys(changes));
        let changed = ChangedKeys::union(&changed);
        rows.retain_unchanged(&changed);
        rows.visit_changed(queues, &changed, |rows, _, queue| {
            rows.put_message(single(SECTION_CONFIG), &queue.config);
            queue.log.encode(rows, 0);
            index!(&queue.index, encode(rows));
        });
        rows.visit_changed(shards, &changed, |rows, _, shard| shard.encode(rows));
        rows.visit_changed(tables, &changed, |rows, _, table| table.encode(rows));
    }

    /// Restores a partition from the rows of [`Self::snapshot`] or from packed rows, in key order. After packed rows,
    /// the next changes replace all rows.
    ///
    /// # Errors
    /// When the rows are not a snapshot of partition `id` that this version reads.
    pub fn restore(
        id: PartitionId,
        rows: impl IntoIterator<Item = Row>,
    ) -> Result<Self, RestoreError> {
        Self::restore_from(id, &mut rows.into_iter())
    }

    fn restore_from(
        id: PartitionId,
        rows: &mut dyn Iterator<Item = Row>,
    ) -> Result<Self, RestoreError> {
        let mut partition = Self::new(id);
        let (header_key, value) = rows.next().ok_or(RestoreError::Format)?;
        if *header_key != HEADER_KEY && *header_key != PACKED_HEADER_KEY {
            return Err(RestoreError::Format);
        }
        partition.load_header(&value)?;
        for (key, value) in pack_for_loading(rows) {
            let (table, key) = key.split_first().ok_or(RestoreError::Row("key"))?;
            partition.load_row(*table, key, &value)?;
        }
        partition.finish_load()?;
        if *header_key == HEADER_KEY {
            partition.mark_saved();
            partition.encode(Selection::None);
        }
        partition.measure();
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

    pub(super) fn load_row(
        &mut self,
        table: u8,
        key: &[u8],
        value: &Bytes,
    ) -> Result<(), RestoreError> {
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
        for table in self.tables.all_mut().values_mut() {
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
                if let Index::Standard(index) = &mut queue.index {
                    index.finish_load();
                }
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
