//! The bytes that each account stores, as last measured by this node.

mod block_sizes;
mod local;
mod stored_bytes;

pub(crate) use local::{LocalUsage, UsageByPartition};
pub use stored_bytes::StoredBytes;
