//! Key-value tables that users cannot see, and the two that several services share.

mod checkpoints;
mod shared_store;
mod table;

pub use table::{Before, InternalTable, InternalWrite, PutResult};
