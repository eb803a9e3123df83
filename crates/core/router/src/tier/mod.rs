//! Access to tiered storage: the injected object store, whole objects, and cached reads of records (ADR 65).
//!
//! The broker's tiering worker decides what to upload and delete.

mod cache;
mod directory;
mod objects;
mod reader;
mod section;
mod store;

pub use directory::DirectoryIdentity;
pub use objects::{TRANSFER_TIMEOUT, pack, unpack, upload, verify};
pub use reader::{ReadStats, Tier, TierOptions};
pub use store::{StoreError, TierError, TierStore, request};
