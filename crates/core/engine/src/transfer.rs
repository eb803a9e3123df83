//! Exactly-once transfer of messages between partitions: dead letters, moved messages and published messages.
//!
//! The source numbers the items of each destination's outbox from 1. Its leader ships them (`Deliver`). The destination
//! applies them and records the highest number applied from that source, so a repeated shipment has no effect. The
//! source then drops the acknowledged items (`Delivered`). An item refers to a record in the log of the source queue or
//! topic, which `Log::pin` keeps live. A shipment contains a published message's record once, however many items refer
//! to it.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use levada_types::{PartitionId, ResourceId, Timestamp};
use sha2::{Digest, Sha256};

use crate::proto::{Deliver, Record, TransferItem};
use crate::size::{Measure, StateSize, allocation, release_unused, reserve_one};
use crate::snapshot::{Reader, RestoreError, Rows, Table, UnchangedRange, Writer, key_field};

/// A pending transfer of one message, without its payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboxItem {
    /// The item's sequence number for its destination partition. Numbers increase, and may have gaps.
    pub number: u64,
    /// The destination queue.
    pub to_queue: ResourceId,
    /// The queue or topic whose log holds the record.
    pub from_queue: ResourceId,
    /// The record's position in that log. `Partition::locate` finds the payload.
    pub position: u64,
    /// The reason for the transfer.
    pub kind: OutboxKind,
}

impl OutboxItem {
    /// The memory that the item owns.
    fn bytes(&self) -> u64 {
        match &self.kind {
            OutboxKind::DeadLetter { .. } => 0,
            OutboxKind::Move { message_id: bytes } | OutboxKind::Publish { suffix: bytes, .. } => {
                allocation(bytes.len())
            }
        }
    }
}

/// Why a message is shipped to another queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OutboxKind {
    /// The message reached its receive limit.
    DeadLetter {
        /// The message's receive count in the source queue.
        received_before: u32,
        /// The time of the message's first receive; 0 if the partition's format does not record it.
        first_received_at: Timestamp,
    },
    /// A move task moves the message, which gets a new ID at the destination.
    Move {
        /// The new message's id, 16 bytes.
        message_id: Bytes,
    },
    /// The message was published to a topic.
    Publish {
        /// Appended to the payload at the destination.
        suffix: Bytes,
        /// Whether the record is the first of the message's per-destination payloads. The topic's archive retains only
        /// the first.
        is_first_variant: bool,
    },
}

/// A batch of outbox items for one destination partition, which becomes one `Deliver` command.
#[derive(Debug, Default)]
pub struct Shipment {
    deliver: Deliver,
    /// The 1-based index of each published record in `deliver.shared`, by source log and position.
    shared: BTreeMap<(ResourceId, u64), u32>,
    payload_bytes: usize,
    destination_bytes: usize,
}

impl Shipment {
    /// An empty shipment from partition `source`.
    pub fn from(source: PartitionId) -> Self {
        Self {
            deliver: Deliver {
                source: source.0,
                ..Deliver::default()
            },
            ..Self::default()
        }
    }

    /// Whether the shipment already has the item's record, so that the caller need not read it.
    pub fn has_record(&self, item: &OutboxItem) -> bool {
        self.shared_index(item).is_some()
    }

    fn shared_index(&self, item: &OutboxItem) -> Option<u32> {
        let is_published = matches!(item.kind, OutboxKind::Publish { .. });
        let index = self.shared.get(&(item.from_queue, item.position));
        index.copied().filter(|_| is_published)
    }

    /// Adds the next item. `record` is the record at the item's position in the source log. It may be omitted if
    /// `has_record` returns true for the item.
    pub fn add(&mut self, item: OutboxItem, record: Option<Record>) {
        let index = self.shared_index(&item);
        let (from, number, queue) = (item.from_queue, item.number, item.to_queue.0);
        let mut transfer = TransferItem {
            number,
            queue,
            ..TransferItem::default()
        };
        let payload_bytes = record.as_ref().map_or(0, |record| record.payload.len());
        match item.kind {
            OutboxKind::Publish { suffix, .. } => {
                transfer.shared = match (index, record) {
                    (Some(index), _) => index,
                    (None, Some(record)) => self.add_shared_record((from, item.position), record),
                    (None, None) => 0,
                };
                transfer.suffix = suffix;
            }
            OutboxKind::DeadLetter {
                received_before,
                first_received_at,
            } => {
                self.payload_bytes += payload_bytes;
                // A message that is dead-lettered again carries its total receive count across all queues, and the time
                // of its very first receive.
                transfer.record = record.map(|record| Record {
                    dead_letter_source: from.0,
                    received_before: record.received_before.saturating_add(received_before),
                    first_received_at: match record.first_received_at {
                        0 => first_received_at.as_millis(),
                        before => before,
                    },
                    ..record
                });
            }
            OutboxKind::Move { message_id } => {
                self.payload_bytes += payload_bytes;
                if record
                    .as_ref()
                    .is_some_and(|record| !record.trace.is_empty())
                {
                    transfer.source = from.0;
                }
                transfer.record = record.map(|record| Record {
                    message_id,
                    dead_letter_source: 0,
                    received_before: 0,
                    first_received_at: 0,
                    ..record
                });
            }
        }
        self.destination_bytes += match transfer.shared.checked_sub(1) {
            Some(index) => {
                let shared = self.deliver.shared.get(index as usize);
                shared.map_or(0, |record| record.payload.len()) + transfer.suffix.len()
            }
            None => payload_bytes,
        };
        self.deliver.items.push(transfer);
    }

    fn add_shared_record(&mut self, from: (ResourceId, u64), record: Record) -> u32 {
        self.payload_bytes += record.payload.len();
        self.deliver.shared.push(record);
        // A command holds far fewer than 2^32 records.
        let index = self.deliver.shared.len() as u32;
        self.shared.insert(from, index);
        index
    }

    /// The payload bytes in the shipment.
    pub fn payload_bytes(&self) -> usize {
        self.payload_bytes
    }

    /// The payload bytes that the destination will store. A shared record counts once for each item that refers to it.
    pub fn destination_bytes(&self) -> usize {
        self.destination_bytes
    }

    /// The sequence number of the last outbox item in the shipment; 0 if it is empty.
    pub fn through(&self) -> u64 {
        self.deliver.items.last().map_or(0, |item| item.number)
    }

    /// Converts the shipment into a `Deliver` command.
    pub fn into_command(self) -> Deliver {
        self.deliver
    }
}

/// Builds a queue's copy of a published message.
pub(crate) fn queue_copy_of_published(record: &Record, queue: u64, suffix: &Bytes) -> Record {
    let payload = if suffix.is_empty() {
        record.payload.clone()
    } else {
        [&record.payload[..], suffix].concat().into()
    };
    Record {
        message_id: message_id_of_copy(&record.message_id, queue),
        payload,
        group: record.group.clone(),
        deduplication: record.deduplication.clone(),
        trace: record.trace.clone(),
        ..Record::default()
    }
}

/// The ID of a published message's copy in a queue. It has the form of a version 4 UUID, and is the same for every
/// retry.
fn message_id_of_copy(message_id: &[u8], queue: u64) -> Bytes {
    let hash = Sha256::new()
        .chain_update(message_id)
        .chain_update(queue.to_be_bytes())
        .finalize();
    let mut id: [u8; 16] = hash.first_chunk().copied().unwrap_or_default();
    id[6] = (id[6] & 0x0f) | 0x40;
    id[8] = (id[8] & 0x3f) | 0x80;
    Bytes::copy_from_slice(&id)
}

/// Hashes a position or other integer, so that consecutive values go to different partitions.
pub(crate) fn hash_u64(position: u64) -> u64 {
    // The finalizer of SplitMix64: every input bit affects every output bit.
    let mut x = position.wrapping_add(0x9e37_79b9_7f4a_7c15);
    x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

/// Hashes a message group's name.
pub(crate) fn hash_group(group: &str) -> u64 {
    // FNV-1a followed by `hash_u64` gives the same result on every platform and in every version.
    let fnv = group
        .bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        });
    hash_u64(fnv)
}

/// The partition of a FIFO queue that holds this message group. Sends and dead letters both use it, so that a group is
/// never in two partitions. `None` if `partitions` is empty.
pub fn partition_of_group(group: &str, partitions: &[u32]) -> Option<PartitionId> {
    partition_for_hash(hash_group(group), partitions)
}

/// Selects one of `partitions` by `partition_hash`. `None` if `partitions` is empty.
pub(crate) fn partition_for_hash(partition_hash: u64, partitions: &[u32]) -> Option<PartitionId> {
    let count = u64::try_from(partitions.len()).ok().filter(|n| *n > 0)?;
    partitions
        .get(usize::try_from(partition_hash % count).ok()?)
        .copied()
        .map(PartitionId)
}

/// The pending items for one destination partition.
#[derive(Default)]
struct Outbox {
    /// The last assigned item number.
    last: u64,
    /// The pending items, ordered by number.
    items: VecDeque<OutboxItem>,
    unchanged: UnchangedRange,
}

/// A partition's outboxes, and the high-water marks of its incoming transfers.
#[derive(Default)]
pub(crate) struct Transfers {
    outboxes: BTreeMap<PartitionId, Outbox>,
    /// The number of items in all outboxes.
    item_count: usize,
    /// The memory that those items own.
    item_bytes: u64,
    /// The highest item number that was applied from each source partition.
    inbox: BTreeMap<PartitionId, u64>,
}

impl Transfers {
    /// Adds an item to the outbox for partition `to`. The caller must pin its record in the log.
    pub(crate) fn push(
        &mut self,
        to: PartitionId,
        to_queue: ResourceId,
        (from_queue, position): (ResourceId, u64),
        mut kind: OutboxKind,
    ) {
        let outbox = self.outboxes.entry(to).or_default();
        outbox.last = outbox.last.saturating_add(1);
        let number = outbox.last;
        // A slice of the command would keep its whole log entry in memory.
        if let OutboxKind::Move { message_id: bytes } | OutboxKind::Publish { suffix: bytes, .. } =
            &mut kind
        {
            *bytes = Bytes::copy_from_slice(bytes);
        }
        let item = OutboxItem {
            number,
            to_queue,
            from_queue,
            position,
            kind,
        };
        self.item_bytes += item.bytes();
        reserve_one(&mut outbox.items);
        outbox.items.push_back(item);
        self.item_count += 1;
    }

    /// Removes and returns the items that destination `to` has applied. The caller unpins their records.
    pub(crate) fn remove_delivered(&mut self, to: PartitionId, through: u64) -> Vec<OutboxItem> {
        let Some(outbox) = self.outboxes.get_mut(&to) else {
            return Vec::new();
        };
        let done = outbox.items.partition_point(|item| item.number <= through);
        self.item_count -= done;
        let delivered: Vec<_> = outbox.items.drain(..done).collect();
        self.item_bytes -= delivered.iter().map(OutboxItem::bytes).sum::<u64>();
        release_unused(&mut outbox.items);
        delivered
    }

    /// Drops every item whose record is in the log of `queue`.
    pub(crate) fn drop_items_from(&mut self, queue: ResourceId) {
        self.drop_items_at(queue, &(0..u64::MAX));
    }

    /// The sequence number of the last item that was added to the outbox for partition `to`.
    pub(crate) fn last_item_number(&self, to: PartitionId) -> u64 {
        self.outboxes.get(&to).map_or(0, |outbox| outbox.last)
    }

    /// Drops the items whose records are at these positions.
    pub(crate) fn drop_items_at(&mut self, queue: ResourceId, positions: &Range<u64>) {
        for outbox in self.outboxes.values_mut() {
            let before = outbox.items.len();
            outbox.items.retain(|item| {
                let is_dropped = item.from_queue == queue && positions.contains(&item.position);
                self.item_bytes -= if is_dropped { item.bytes() } else { 0 };
                !is_dropped
            });
            release_unused(&mut outbox.items);
            self.item_count -= before - outbox.items.len();
            if outbox.items.len() < before {
                outbox.unchanged = UnchangedRange::default();
            }
        }
    }

    /// The number of pending items for all destinations.
    pub(crate) fn item_count(&self) -> usize {
        self.item_count
    }

    /// The destinations that have pending items.
    pub(crate) fn destinations(&self) -> Vec<PartitionId> {
        self.outboxes
            .iter()
            .filter(|(_, o)| !o.items.is_empty())
            .map(|(to, _)| *to)
            .collect()
    }

    /// The first `max` items for `to` whose numbers are above `after`.
    pub(crate) fn items(&self, to: PartitionId, after: u64, max: usize) -> Vec<OutboxItem> {
        let outbox = self.outboxes.get(&to);
        outbox.map_or_else(Vec::new, |outbox| {
            let first = outbox.items.partition_point(|item| item.number <= after);
            outbox.items.range(first..).take(max).cloned().collect()
        })
    }

    /// The number of pending outbox items for partition `to`.
    pub(crate) fn len(&self, to: PartitionId) -> usize {
        self.outboxes.get(&to).map_or(0, |o| o.items.len())
    }

    /// The log and position of every item's record.
    pub(crate) fn record_positions(&self) -> impl Iterator<Item = (ResourceId, u64)> + '_ {
        let items = self.outboxes.values().flat_map(|o| &o.items);
        items.map(|item| (item.from_queue, item.position))
    }

    /// For each destination, the number up to which all items have been removed from the outbox.
    pub(crate) fn acknowledged_through(&self) -> impl Iterator<Item = (PartitionId, u64)> + '_ {
        self.outboxes.iter().map(|(to, outbox)| {
            let first = outbox.items.front();
            (
                *to,
                first.map_or(outbox.last, |first| first.number.saturating_sub(1)),
            )
        })
    }

    /// The highest outbox item number that was applied from partition `source`.
    pub(crate) fn applied_from(&self, source: PartitionId) -> u64 {
        self.inbox.get(&source).copied().unwrap_or(0)
    }

    /// Records that item `number` from `source` was applied.
    pub(crate) fn set_applied(&mut self, source: PartitionId, number: u64) {
        self.inbox.insert(source, number);
    }

    pub(crate) fn encode(&self, rows: &mut Rows) {
        for (to, outbox) in &self.outboxes {
            rows.write((Table::Outbox, *to), |w| w.u64(outbox.last));
            let items = (&outbox.items, &outbox.unchanged);
            rows.put_deque(
                (Table::OutboxItem, *to),
                items,
                |item| item.number,
                write_item,
            );
        }
        for (source, mark) in &self.inbox {
            rows.write((Table::Inbox, *source), |w| w.u64(*mark));
        }
    }

    /// Reads one outbox, outbox item or inbox row. `key` excludes the table prefix.
    pub(crate) fn load(
        &mut self,
        table: Table,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), RestoreError> {
        let peer = PartitionId(u32::from_be_bytes(key_field(key, 0, "transfer")?));
        let mut r = Reader::new(value, "transfer");
        match table {
            Table::Outbox => self.outboxes.entry(peer).or_default().last = r.u64()?,
            Table::OutboxItem => {
                let number = u64::from_be_bytes(key_field(key, 4, "transfer")?);
                let item = decode_item(number, &mut r)?;
                let items = &mut self.outboxes.entry(peer).or_default().items;
                if items.back().is_some_and(|last| last.number >= number) {
                    return Err(RestoreError::Row("transfer"));
                }
                self.item_bytes += item.bytes();
                reserve_one(items);
                items.push_back(item);
                self.item_count += 1;
            }
            _ => self.set_applied(peer, r.u64()?),
        }
        Ok(())
    }
}

fn write_item(w: &mut Writer, item: &OutboxItem) {
    w.u64(item.to_queue.0);
    w.u64(item.from_queue.0);
    w.u64(item.position);
    match &item.kind {
        OutboxKind::DeadLetter {
            received_before,
            first_received_at,
        } => {
            let has_time = *first_received_at != Timestamp::ZERO;
            w.u64(if has_time { 3 } else { 0 });
            w.u64(u64::from(*received_before));
            if has_time {
                w.time(*first_received_at);
            }
        }
        OutboxKind::Move { message_id } => {
            w.u64(1);
            w.bytes(message_id);
        }
        OutboxKind::Publish {
            suffix,
            is_first_variant,
        } => {
            w.u64(2);
            w.u64(u64::from(*is_first_variant));
            w.bytes(suffix);
        }
    }
}

fn decode_item(number: u64, r: &mut Reader<'_>) -> Result<OutboxItem, RestoreError> {
    let (to_queue, from_queue, position) = (ResourceId(r.u64()?), ResourceId(r.u64()?), r.u64()?);
    let kind = match r.u64()? {
        0 => OutboxKind::DeadLetter {
            received_before: r.u32()?,
            first_received_at: Timestamp::ZERO,
        },
        3 => OutboxKind::DeadLetter {
            received_before: r.u32()?,
            first_received_at: r.time()?,
        },
        1 => OutboxKind::Move {
            message_id: Bytes::copy_from_slice(r.bytes()?),
        },
        2 => OutboxKind::Publish {
            is_first_variant: r.u64()? != 0,
            suffix: Bytes::copy_from_slice(r.bytes()?),
        },
        _ => return Err(RestoreError::Row("transfer")),
    };
    Ok(OutboxItem {
        number,
        to_queue,
        from_queue,
        position,
        kind,
    })
}

impl Measure for Outbox {
    fn size(&self) -> StateSize {
        let Self {
            items,
            last,
            unchanged,
        } = self;
        items.size()
            + StateSize::of_changes(unchanged.changed_count(
                items.front().map_or(0, |first| first.number)..last.saturating_add(1),
                items.len(),
            ))
    }
}

impl Measure for Transfers {
    fn size(&self) -> StateSize {
        let Self {
            item_count: _,
            outboxes,
            inbox,
            item_bytes,
        } = self;
        outboxes.size()
            + inbox.size()
            + StateSize::of_memory(*item_bytes)
            + outboxes.values().map(Measure::size).sum()
    }
}

#[cfg(test)]
mod tests;
