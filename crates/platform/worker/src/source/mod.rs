//! The two places from which workers read records: queues and shards.

pub(crate) mod internal_queue;
pub(crate) mod queue;
pub(crate) mod shard;
