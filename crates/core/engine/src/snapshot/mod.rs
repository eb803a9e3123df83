//! A partition's state as rows: their keys and values, and which of them have changed.
//!
//! A key is one byte of [`Table`] followed by big-endian numbers, so that rows sort numerically. The keys of a queue,
//! shard, table or topic continue with its ID and a *section*:
//!
//! ```text
//! single value    table (1), ID (8), section (1), suffix (8)
//! list entry      table (1), ID (8), section (1), 0xff or 0xfe, the entry's own key
//! ```
//!
//! Sections below 0x40 belong to the partition and the log, 0x40-0x7f to `StandardQueue`, 0x80-0xbf to `FifoQueue`, and
//! higher ones to stream queues. A value is a sequence of LEB128 varints and length-prefixed bytes, or one protobuf
//! message. The rows depend only on the state, and a change to one entry changes only its own row.

mod key;
mod packed;
mod rows;
mod tracked;
mod value;

use thiserror::Error;

pub(crate) use key::{RowKey, key_field, list, list_of_bytes, single};
pub use packed::to_packed_rows;
pub(crate) use packed::{HEADER_KEY, PACKED_HEADER_KEY, pack_for_loading};
pub(crate) use rows::{Rows, Selection};
pub(crate) use tracked::{ChangeLog, ChangedKeys, TrackedMap, UnchangedRange};
pub(crate) use value::{Reader, Writer, decode};

/// The first byte of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Table {
    /// One row: the format version, the partition ID and the last timestamp.
    Header = 0x01,
    /// The deduplication state of a proposer, keyed by its ID.
    Proposer = 0x02,
    /// The cached outcomes of a proposal, keyed by proposer ID and sequence number.
    Outcome = 0x03,
    /// The time at which a queue was dropped, keyed by queue ID.
    Dropped = 0x04,
    /// The last assigned item number of an outbox, keyed by destination partition.
    Outbox = 0x05,
    /// An outbox item, keyed by destination partition and item number.
    OutboxItem = 0x06,
    /// The highest applied outbox item number, keyed by source partition.
    Inbox = 0x07,
    /// A recently completed table transaction, keyed by its idempotency token.
    Transaction = 0x08,
    /// Objects to delete from tiered storage, keyed by due time, first object ID and shard.
    Deletion = 0x09,
    /// The state of queues, shards and tables, by ID, section and suffix.
    Queue = 0x10,
    /// The state of topics, by ID, section and suffix.
    Topic = 0x11,
    /// Catalog rows. The catalog defines the rest of the key.
    Catalog = 0x20,
}

/// The rows are not a snapshot of this partition that this version can read.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RestoreError {
    /// The header row is missing, or has an unsupported format.
    #[error("the snapshot's format is invalid or is not supported by this version of Levada")]
    Format,
    /// The rows belong to another partition.
    #[error("the snapshot belongs to a different partition ({0})")]
    OtherPartition(u32),
    /// A row's value is invalid for its key.
    #[error("the snapshot contains an invalid record ({0})")]
    Row(&'static str),
    /// A row has fields that this version does not know.
    #[error(
        "the snapshot contains a record ({0}) from a newer version of Levada; upgrade this node to at least the version that the other nodes run"
    )]
    Newer(&'static str),
}
