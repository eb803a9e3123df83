//! What one node keeps on its disk: its identity, the log of all its partitions, payload blocks, and
//! checkpoints of metadata.
//!
//! After a restart a partition is rebuilt from its last checkpoint and the log entries after it. This crate
//! must not know Raft, AWS or the engine: to it an entry, a record and a row are bytes with a number or a
//! key. It is the only importer of raft-engine and sled.
//!
//! - [`identity`]: the data directory, the node that it belongs to, and its lock;
//! - [`private`]: which users of the machine may read it;
//! - [`log`]: one group-committed log for all partitions;
//! - [`blocks`]: immutable runs of records in segment files, written in the background;
//! - [`object`]: the layout of objects in tiered storage;
//! - [`checkpoint`]: two generations of metadata rows for each partition;
//! - [`seal`] and [`master`]: what is stored may be encrypted, under a key that a master key opens;
//! - [`offline`]: read-only access to the directory of a stopped node;
//! - [`space`]: how much disk space is left;
//! - [`Work`]: who writes, a thread or the caller;
//! - [`disk`]: the few file operations that log and blocks need, so that faults can be put below them;
//! - `fault` (feature `fault`): the disk that loses power, tears writes and flips bits.
//!
//! Rules that hold everywhere: what was acknowledged is on the disk; every record carries a checksum that
//! is checked on every read from the disk; a write or a sync that fails ends the process by way of
//! [`FatalHook`], because after a failed fsync nobody can say what the disk holds.

mod aside;
pub mod blocks;
pub mod checkpoint;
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
pub mod seal;
pub mod space;
mod system_error;
mod work;

pub use blocks::{
    BlockError, BlockId, BlockOptions, BlockRecords, BlockStats, BlockStore, PinGuard,
};
pub use checkpoint::{
    Checkpoint, CheckpointError, CheckpointMeta, CheckpointStore, Generation, SaveReport,
};
pub use fatal::{FatalHook, abort_process};
pub use identity::{DataDir, DataDirError, NodeFile};
pub use log::{Done, LogEntry, LogOpenError, LogOptions, LogStats, LogStore, NODE_STATE, StateKey};
pub use master::{LocalKey, MasterKey, MasterKeyError, MasterKeys, WrappedKey};
pub use seal::Seal;
pub use space::{Space, SpaceWatch};
pub use system_error::is_system_error;
pub use work::Work;
