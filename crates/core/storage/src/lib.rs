//! A node's on-disk storage: its identity, the log of all its partitions, payload blocks, and metadata checkpoints.
//!
//! After a restart, a partition is rebuilt from its last checkpoint and the log entries after it. This crate must not
//! depend on Raft, AWS or the engine: entries, records and rows are opaque bytes with a number or a key. It is the only
//! crate that depends on raft-engine and sled.
//!
//! - [`identity`]: the data directory, the node that it belongs to, and its lock;
//! - [`private`]: file permissions;
//! - [`log`]: one group-committed log for all partitions;
//! - [`blocks`]: immutable sequences of records in segment files, written in the background;
//! - [`object`]: the layout of objects in tiered storage;
//! - [`checkpoint`]: each partition's state, as immutable pages;
//! - [`cipher`] and [`master`]: optional encryption at rest, with a data key wrapped by a master key;
//! - [`offline`]: read-only access to the directory of a stopped node;
//! - [`space`]: free disk space;
//! - [`WorkMode`]: whether a background thread or the caller writes;
//! - [`disk`]: the file operations of the three stores, as a trait for fault injection;
//! - `fault` (feature `fault`): a disk that loses power, tears writes and flips bits.
//!
//! Invariants: every acknowledged write is on disk; every record has a checksum that is verified on every disk read; a
//! failed write or sync of the log or the blocks aborts the process through [`FatalHook`], because the file's contents
//! are unknown after a failed fsync. A failed checkpoint only discards its new files.

pub mod blocks;
pub mod checkpoint;
pub mod cipher;
pub mod disk;
mod encrypt;
mod fatal;
#[cfg(any(test, feature = "fault"))]
pub mod fault;
pub mod identity;
pub mod log;
pub mod master;
pub mod object;
pub mod offline;
pub mod private;
mod set_aside;
pub mod space;
mod system_error;
mod work;

pub use blocks::{
    BlockError, BlockId, BlockOptions, BlockRecords, BlockStats, BlockStore, PinGuard,
};
pub use checkpoint::{
    Checkpoint, CheckpointError, CheckpointMeta, CheckpointOptions, CheckpointStore,
};
pub use cipher::Cipher;
pub use fatal::{FatalHook, abort_process};
pub use identity::{DataDir, DataDirError, NodeFile};
pub use log::{Done, LogEntry, LogOpenError, LogOptions, LogStats, LogStore, NODE_STATE, StateKey};
pub use master::{LocalKey, MasterKey, MasterKeyError, MasterKeys, WrappedKey};
pub use space::{Space, SpaceWatch};
pub use system_error::is_damage;
pub use work::WorkMode;
