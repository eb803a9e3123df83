//! Reads the records of a shard or a topic's archive through the local replica: from memory, blocks and tiered objects.

use std::time::Duration;

use bytes::Bytes;
use levada_engine::proto::{Record, TieredObject};
use levada_engine::{LogSlice, Partition};
use levada_replica::{Group, block_id};
use levada_router::compression::Decompressor;
use levada_router::{BlockRead, Records, RouteError};
use levada_types::{ResourceId, Timestamp};
use prost::Message as _;
use tokio::time::Instant;

/// Minimum size that a record counts towards the byte limit of a response.
const RECORD_BYTES_MIN: usize = 32;
/// How long a read waits for the object store. It is below the timeout of a request to the leader, so that the caller
/// receives the store's error instead of a generic timeout.
pub(super) const OBJECT_READ_TIMEOUT: Duration = Duration::from_secs(4);

/// The result of reading records from a shard.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ShardRead {
    /// The records, in order. In each, `group` is the partition key, `payload` the data and `sent_at` the arrival time.
    pub records: Vec<Record>,
    /// The position at which the next read starts.
    pub next: u64,
    /// How far `next` is behind the shard's end, in milliseconds.
    pub behind_ms: u64,
    /// The shard is closed, and all its records have been read.
    pub at_end: bool,
    /// The shard's read limits are exhausted, so nothing was read.
    pub throttled: bool,
}

/// Reads from the local replica. Returns `None` if it does not have the shard.
pub(super) async fn read_local(
    reader: &Records,
    group: &Group,
    log: ResourceId,
    from: u64,
    records_max: usize,
    bytes_max: usize,
) -> Result<Option<ShardRead>, RouteError> {
    let Some(view) = group.read(|p| p.shard_or_archive(log)) else {
        return Ok(None);
    };
    let mut next = from.max(view.horizon);
    let mut records: Vec<Record> = Vec::new();
    let mut bytes = 0;
    let mut is_full = false;
    let mut ahead: Option<BlockRead> = None;
    let mut deadline = None;
    let mut decompressor = Decompressor::default();
    'read: while !is_full && next < view.next {
        let (max, bytes_left) = (records_max - records.len(), bytes_max.saturating_sub(bytes));
        if max == 0 {
            break;
        }
        let slice = group.read(|p| p.shard_slice(log, next, max, bytes_left));
        let encoded = match slice {
            Some(LogSlice::Tail(encoded)) => encoded,
            Some(LogSlice::Block(block)) => {
                let id = block_id(group.id(), block);
                let this = ahead.take().filter(|read| read.id == id);
                let this = this.unwrap_or_else(|| reader.start_read(id));
                // Read ahead: a reader that has needed more than one block will need the next one too, in this call or
                // the next.
                if !records.is_empty() {
                    let next_block = group.read(|p| p.block_after(block));
                    ahead = next_block.map(|block| reader.start_read(block_id(group.id(), block)));
                }
                let read = reader.read_block_from(group, this, next).await;
                if read.is_none() && group.read(|p| p.tiered_object(log, next).is_some()) {
                    // The block was tiered during the read.
                    continue;
                }
                read.ok_or_else(|| RouteError::Unreadable(format!("shard {log}, position {next}")))?
            }
            Some(LogSlice::Object(object)) => {
                // Read ahead in proportion to the bytes that this call has already read.
                let ahead_bytes = if records_max > 1 { 2 * bytes + 1 } else { 0 };
                let deadline =
                    *deadline.get_or_insert_with(|| Instant::now() + OBJECT_READ_TIMEOUT);
                match read_object(reader, group, object, (next, max), ahead_bytes, deadline).await {
                    Ok(Some(encoded)) => encoded,
                    Ok(None) => continue,
                    // The reader receives the records before the failure now, and the error with its next call.
                    Err(_) if !records.is_empty() => break,
                    Err(error) => return Err(error),
                }
            }
            None => Vec::new(),
        };
        if encoded.is_empty() {
            // No later record is retained, which can happen in a topic's archive.
            next = view.next;
        }
        for (index, stored) in encoded.iter().enumerate() {
            let record = decode(stored.clone())?;
            let size = uncompressed_size(stored, &record).max(RECORD_BYTES_MIN);
            is_full =
                records.len() == records_max || (bytes + size > bytes_max && !records.is_empty());
            if is_full {
                break;
            }
            let position = record.position;
            if let Some(last) = decompressor.position_to_load(log, &record) {
                let deadline =
                    *deadline.get_or_insert_with(|| Instant::now() + OBJECT_READ_TIMEOUT);
                let nearby = encoded.get(index + (last - position) as usize);
                match last_of_batch(reader, group, log, last, nearby, deadline).await {
                    Ok(Some(last)) => decompressor.load(log, &last).map_err(unreadable)?,
                    Ok(None) => {
                        next = last + 1;
                        break;
                    }
                    Err(_) if !records.is_empty() => break 'read,
                    Err(error) => return Err(error),
                }
            }
            records.push(decompressor.restore(log, record).map_err(unreadable)?);
            next = position + 1;
            bytes += size;
        }
    }
    let behind_ms = match records.last() {
        Some(last) if next < view.next => group
            .now()
            .millis_since(Timestamp::from_millis(last.sent_at)),
        _ => 0,
    };
    Ok(Some(ShardRead {
        records,
        next,
        behind_ms,
        at_end: view.closed && next >= view.next,
        throttled: false,
    }))
}

/// The approximate size of a stored record after it is decompressed.
fn uncompressed_size(stored: &Bytes, record: &Record) -> usize {
    record.compressed.map_or(stored.len(), |slice| {
        stored.len() - record.payload.len() + slice.length as usize
    })
}

/// Returns the record at `position`, which stores a compressed batch. It is usually `nearby`, which was read already.
/// Returns `None` if the shard no longer has it, because it has expired or a recovery has discarded its block.
async fn last_of_batch(
    reader: &Records,
    group: &Group,
    log: ResourceId,
    position: u64,
    nearby: Option<&Bytes>,
    deadline: Instant,
) -> Result<Option<Record>, RouteError> {
    let nearby = nearby.cloned().map(decode).transpose()?;
    if let Some(record) = nearby.filter(|record| record.position == position) {
        return Ok(Some(record));
    }
    let record = record_at(reader, group, log, position, deadline).await?;
    let is_stored = |p: &Partition| {
        p.locate(log, position).is_some() || p.tiered_object(log, position).is_some()
    };
    if record.is_none() && group.read(is_stored) {
        return Err(unreadable(format!("shard {log}, position {position}")));
    }
    Ok(record)
}

/// Reads up to `max` encoded records of an object from `position` on. Returns `None` if the object expired during the read.
async fn read_object(
    records: &Records,
    group: &Group,
    object: TieredObject,
    (position, max): (u64, usize),
    ahead_bytes: usize,
    deadline: Instant,
) -> Result<Option<Vec<Bytes>>, RouteError> {
    let tier = records.tier.clone();
    match tier
        .read(group, object, position, ahead_bytes, deadline)
        .await
    {
        Ok(chunk) => {
            let start = chunk.partition_point(|(at, _)| *at < position);
            let requested = chunk[start..].iter().take(max);
            Ok(Some(requested.map(|(_, record)| record.clone()).collect()))
        }
        Err(_)
            if group.read(|p| {
                p.tiered_object(ResourceId(object.log), object.first)
                    .is_none()
            }) =>
        {
            Ok(None)
        }
        Err(error) => {
            // Only the leader counts the error, because a follower retries the failed read at the leader.
            if group.is_leader() {
                records.tier.count_error(&error);
            }
            Err(RouteError::TierUnreadable(error.to_string()))
        }
    }
}

/// Reads one local or tiered record, without decompressing it. Returns `None` if it has expired or its block is unreadable.
pub(super) async fn record_at(
    records: &Records,
    group: &Group,
    log: ResourceId,
    position: u64,
    deadline: Instant,
) -> Result<Option<Record>, RouteError> {
    if let Some(record) = records.record(group, log, position).await {
        return Ok(Some(record));
    }
    let Some(object) = group.read(|p| p.tiered_object(log, position)) else {
        return Ok(None);
    };
    let read = read_object(records, group, object, (position, 1), 0, deadline).await?;
    read.into_iter().flatten().next().map(decode).transpose()
}

/// The position of the first record that arrived at `at` or later. The time index narrows it to a minute, and a binary
/// search does the rest.
pub(super) async fn first_position_since(
    records: &Records,
    group: &Group,
    log: ResourceId,
    at: Timestamp,
) -> Result<u64, RouteError> {
    let Some((mut first, mut upper)) = group.read(|p| p.position_bounds_at(log, at)) else {
        return Ok(1);
    };
    let just_before = Timestamp::from_millis(at.as_millis().saturating_sub(1));
    if group
        .read(|p| p.position_bounds_at(log, just_before))
        .is_some_and(|(_, end)| end <= first)
    {
        // `at` is the start of an interval of the time index, so the index gives the exact position.
        return Ok(first);
    }
    let deadline = Instant::now() + OBJECT_READ_TIMEOUT;
    while first < upper {
        let middle = first + (upper - first) / 2;
        let record = record_at(records, group, log, middle, deadline).await?;
        // An unreadable record is treated as having arrived at or after `at`, so that the reader encounters the error
        // instead of skipping it.
        if record.is_some_and(|record| record.sent_at < at.as_millis()) {
            first = middle + 1;
        } else {
            upper = middle;
        }
    }
    Ok(first)
}

pub(super) fn decode(encoded: Bytes) -> Result<Record, RouteError> {
    Record::decode(encoded).map_err(unreadable)
}

fn unreadable(cause: impl ToString) -> RouteError {
    RouteError::Unreadable(cause.to_string())
}
