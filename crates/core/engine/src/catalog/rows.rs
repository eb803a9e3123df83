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
//! 'u' first   u64 big-endian  SubscriptionRows
//! 'v' kind, name              ValueRow
//! ```
//!
//! Indexes are rebuilt from the rows, which are read in key order, so topics precede their subscriptions.

use bytes::Bytes;
use levada_types::Timestamp;

use super::{Catalog, Name};
use crate::proto;
use crate::snapshot::{RestoreError, RowKey, Rows, decode};

impl RowKey for Name {
    fn append_to(&self, key: &mut Vec<u8>) {
        self.0.append_to(key);
    }
}

impl Catalog {
    /// Writes the catalog's changed rows.
    pub(crate) fn encode(&self, rows: &mut Rows) {
        rows.put_map(b'd', &self.deleted, |rows, name, deleted_at| {
            let mut components = name.0.splitn(3, '/').map(str::to_owned);
            let mut next_component = || components.next().unwrap_or_default();
            let row = proto::DeletedName {
                account: next_component(),
                region: next_component(),
                name: next_component(),
                deleted_at: deleted_at.as_millis(),
            };
            rows.put_message((), &row);
        });
        let head = proto::CatalogHead {
            next_queue: self.next_queue,
            next_move_task: self.next_move_task,
            values_version: self.values.version,
            ..self.members.head()
        };
        rows.put_message(b'h', &head);
        rows.put_map(b'm', &self.move_tasks, |rows, _, row| {
            rows.put_message((), row)
        });
        for row in self.members.rows() {
            rows.put_message((b'n', row.node), row);
        }
        rows.put_map(b'o', &self.topics.rows, |rows, _, topic| {
            rows.put_message((), &topic.row)
        });
        for row in self.members.placement().rows() {
            rows.put_message((b'p', row.partition), row);
        }
        rows.put_map(b'q', &self.queues, |rows, _, row| rows.put_message((), row));
        rows.put_map(b's', &self.streams.rows, |rows, _, row| {
            rows.put_message((), row)
        });
        rows.put_map(b't', &self.tables.rows, |rows, _, row| {
            rows.put_message((), row)
        });
        rows.put_map(b'u', &self.topics.subscriptions, |rows, _, subscription| {
            rows.put_message(
                (),
                &proto::SubscriptionRows {
                    rows: vec![subscription.to_row()],
                },
            );
        });
        rows.within(b'v', |rows| self.values.encode(rows));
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
