//! Key-value tables that users cannot see. The checkpoints and the shared store are defined here, because several
//! services use them.

mod checkpoints;
mod shared_store;
mod table;

pub use table::{InternalTable, InternalWrite, Precondition, PutResult};
