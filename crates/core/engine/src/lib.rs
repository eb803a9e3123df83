//! The deterministic state machine of a partition.
//!
//! This crate uses no clocks, randomness, tokio, files, sockets or AWS wire formats. The same commands with the same
//! timestamps produce the same bytes on every replica and in every replay.
//!
//! [`Partition::apply`] is the only entry point for commands. It returns one [`proto::Outcome`] per command, and
//! reports follow-up work for the leader in [`Effects`]. [`Partition::snapshot`] and [`Partition::restore`] convert the
//! whole state to and from rows, and [`Partition::take_changes`] returns those that have changed. Payloads that no longer fit in memory are emitted as blocks, which the replica stores.

mod blobs;
pub mod catalog;
mod command_context;
mod compatibility;
pub mod config;
mod desired_config;
mod effects;
mod encoded_command;
mod fifo;
mod format;
mod hold;
mod log;
mod partition;
mod proposal_dedup;
mod rank;
mod shard;
mod size;
mod snapshot;
mod solo;
mod standard;
mod table;
#[cfg(test)]
mod testing;
mod tier;
mod topic;
mod trace;
mod transfer;
mod view;

pub use blobs::{RETIRED_PREFIX, retired_key};
pub use catalog::{
    CHANGE_FEED_REGION, Catalog, IAM_KIND_PREFIX, LOG_GROUP_REGION_SUFFIX, MetadataUsage,
    Subscription, SubscriptionCounts, UsageGrowth, Value, log_subscriptions_max,
};
pub use compatibility::{UnsupportedEntry, read_proposal};
pub use config::{
    QUEUE_PARTITIONS_DEFAULT, queue_config_of, replaced_shards, shard_config_of, table_config_of,
    topic_config_of,
};
pub use effects::{BlockRef, Effects, SealedBlock};
pub use encoded_command::{EncodedCommand, Growth};
pub use format::{FORMAT, FORMAT_MEMORY, FORMAT_MIN, FORMAT_PAGES};
pub use log::Footprint;
pub use partition::{Inconsistency, Partition, Tail};
pub use size::{StateKind, StateSize};
pub use snapshot::{RestoreError, to_packed_rows};
pub use tier::{ObjectKey, TierUsage};
pub use topic::fan_out::FanOut;
pub use trace::{Arrival, ArrivalCause};
pub use transfer::{OutboxItem, OutboxKind, Shipment, partition_of_group};
pub use view::{Counts, Location, LogSlice, MessageView, QueueView, Selection, ShardView};

pub mod proto {
    //! The commands of the log, compiled from `command.proto` and its imports in
    //! `proto/levada/v1/`.
    #![allow(missing_docs, unreachable_pub, clippy::all)]
    include!("../generated/levada.v1.rs");
}
