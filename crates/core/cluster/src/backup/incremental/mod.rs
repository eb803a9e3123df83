//! Incremental backups (ADR 24).
//!
//! A *backup set* is a directory or bucket prefix with the numbered backups of one cluster (`set`). Payloads are
//! immutable and are copied once. A partition's rows are serialized as an `image`. The backup command fetches only the
//! image's changed chunks (`client`), and appends a `delta` to the partition's `chain`. Payloads and deltas are stored
//! in `packs`.
//!
//! `node` runs on the nodes. The `writer` and `restore` run in the command, and block their thread.

mod chain;
mod client;
mod delta;
mod directory;
mod encryption;
mod image;
mod manifest;
mod node;
mod packs;
mod protocol;
mod restore;
mod set;
mod writer;

pub use client::NodeClient;
pub(crate) use node::{BackupRuns, handle_request};
pub use protocol::{Fetch, StartResponse};
pub use restore::{BackupListEntry, list, restore};
pub use set::{Store, is_backup_set};
pub use writer::{Context, Options, Summary, Writer};
