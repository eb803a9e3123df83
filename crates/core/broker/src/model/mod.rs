//! Queues, streams, tables and topics as immutable values, parsed from their catalog rows.

mod queue;
mod stream;
mod table;
mod topic;

pub(crate) use queue::PartitionSet;
pub use queue::{Queue, QueueCounts, QueueSettings, ReceiveOptions, Received, ReceivedMessage};
pub use stream::{Stream, decode_hash_key};
pub(crate) use stream::{is_open, log_id};
pub use table::Table;
pub(crate) use table::{INTERNAL_PREFIX, is_internal};
pub use topic::Topic;
