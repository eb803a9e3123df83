//! Snapshot encoding of the catalog. A key is a one-byte prefix and an ID or name; a value is a protobuf message.
//!
//! ```text
//! 'd' name                    DeletedName
//! 'h'                         CatalogHead
//! 'm' task    u64 big-endian  MoveTaskRow
//! 'n' node    u64 big-endian  MemberRow
//! 'o' topic   u64 big-endian  TopicRow
//! 'p' partition u32 big-endian PartitionRow
//! 'q' queue   u64 big-endian  QueueRow
//! 's' stream  u64 big-endian  StreamRow
//! 't' table   u64 big-endian  TableRow
//! 'u' first   u64 big-endian  SubscriptionRows, batched to reduce the overhead per row
//! 'v' kind 0 name             ValueRow
//! ```
//!
//! Indexes are rebuilt from the rows, which are read in key order, so topics precede their subscriptions.

use bytes::Bytes;
use levada_types::Timestamp;
use prost::Message;

use super::{Catalog, Name};
use crate::proto;
use crate::snapshot::{ROW_BYTES, RestoreError, Rows, Table, decode};

impl Catalog {
    /// Writes the catalog's state as snapshot rows of `Table::Catalog`.
    pub(crate) fn encode(&self, rows: &mut Rows) {
        for (kind, name, row) in self.values.rows() {
            let key = [b"v", kind.as_bytes(), b"\0", name.as_bytes()].concat();
            rows.put(Table::Catalog, &key, row.clone());
        }
        let mut put = |key: &[u8], value: Vec<u8>| rows.put(Table::Catalog, key, value);
        for (name, deleted_at) in &self.deleted {
            let mut components = name.0.splitn(3, '/').map(str::to_owned);
            let mut next_component = || components.next().unwrap_or_default();
            let (account, region, queue) = (next_component(), next_component(), next_component());
            let deleted_at = deleted_at.as_millis();
            let row = proto::DeletedName {
                account,
                region,
                name: queue,
                deleted_at,
            };
            put(&[b"d", name.0.as_bytes()].concat(), row.encode_to_vec());
        }
        let head = proto::CatalogHead {
            next_queue: self.next_queue,
            next_move_task: self.next_move_task,
            values_version: self.values.version,
            ..self.members.head()
        };
        put(b"h", head.encode_to_vec());
        let key = |prefix: &[u8], id: &u64| [prefix, &id.to_be_bytes()].concat();
        self.move_tasks
            .iter()
            .for_each(|(id, row)| put(&key(b"m", id), row.encode_to_vec()));
        self.members
            .rows()
            .for_each(|row| put(&key(b"n", &row.node), row.encode_to_vec()));
        self.members.placement().rows().for_each(|row| {
            let key = [b"p".as_slice(), &row.partition.to_be_bytes()].concat();
            put(&key, row.encode_to_vec());
        });
        self.queues
            .iter()
            .for_each(|(id, row)| put(&key(b"q", id), row.encode_to_vec()));
        self.streams
            .rows
            .iter()
            .for_each(|(id, row)| put(&key(b"s", id), row.encode_to_vec()));
        self.tables
            .rows
            .iter()
            .for_each(|(id, row)| put(&key(b"t", id), row.encode_to_vec()));
        self.topics
            .rows
            .iter()
            .for_each(|(id, topic)| put(&key(b"o", id), topic.row.encode_to_vec()));
        let mut some = proto::SubscriptionRows::default();
        let mut bytes = 0;
        for (id, row) in &self.topics.subscriptions {
            let row = row.to_row();
            bytes += row.encoded_len();
            some.rows.push(row);
            if bytes >= ROW_BYTES || Some(id) == self.topics.subscriptions.keys().next_back() {
                let first = some.rows.first().map_or(0, |row| row.subscription);
                put(&key(b"u", &first), some.encode_to_vec());
                some.rows.clear();
                bytes = 0;
            }
        }
    }

    /// Loads one snapshot row into the catalog. `key` excludes the table prefix.
    pub(crate) fn load(&mut self, key: &[u8], value: &Bytes) -> Result<(), RestoreError> {
        match key.first() {
            Some(b'd') => {
                let row: proto::DeletedName = decode(value, "deleted queue name")?;
                let name = Name::new(&row.account, &row.region, &row.name);
                let at = Timestamp::from_millis(row.deleted_at);
                self.deleted_by_time.insert((at, name.clone()));
                self.deleted.insert(name, at);
            }
            Some(b'h') => {
                let head: proto::CatalogHead = decode(value, "catalog head")?;
                self.next_queue = head.next_queue.max(1);
                self.next_move_task = head.next_move_task.max(1);
                self.values.version = head.values_version;
                self.members.load_head(head);
            }
            Some(b'm') => {
                let row: proto::MoveTaskRow = decode(value, "move task")?;
                let tasks = self.move_tasks_by_source.entry(row.source).or_default();
                if let Err(index) = tasks.binary_search(&row.task) {
                    tasks.insert(index, row.task);
                }
                self.move_tasks.insert(row.task, row);
            }
            Some(b'n') => {
                let row: proto::MemberRow = decode(value, "member")?;
                self.members.load_row(row);
            }
            Some(b'p') => {
                let row: proto::PartitionRow = decode(value, "partition")?;
                self.members.load_placement_row(row);
            }
            Some(b'q') => {
                let row: proto::QueueRow = decode(value, "queue")?;
                self.index(&row);
                self.add_queue_to_resource_counts(&row);
                let queue = row.queue;
                self.queues.insert(queue, row);
                self.add_loaded_row_to_usage(queue);
            }
            Some(b's') => {
                let row: proto::StreamRow = decode(value, "stream")?;
                let stream = row.stream;
                self.streams.insert(row);
                self.adjust_shard_counts(stream, true);
                self.add_loaded_row_to_usage(stream);
            }
            Some(b't') => self.load_table(decode(value, "table")?),
            Some(b'o') => self.load_topic(decode(value, "topic")?),
            Some(b'u') => {
                let some: proto::SubscriptionRows = decode(value, "subscription")?;
                for row in &some.rows {
                    self.load_subscription(row)?;
                    self.add_loaded_row_to_usage(row.subscription);
                }
            }
            Some(b'v') => self.insert_value(decode(value, "value")?),
            _ => return Err(RestoreError::Row("catalog row of an unknown kind")),
        }
        Ok(())
    }
}
