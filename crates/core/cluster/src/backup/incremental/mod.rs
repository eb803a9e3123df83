//! Backup sets (ADR 24).
//!
//! A *backup set* is a directory or bucket prefix with the numbered backups of one cluster (`set`). Payloads are
//! immutable and are copied once. An `image` lists a partition's pages and payloads. The backup command fetches only
//! those that it lacks (`client`), and appends a `delta` to the partition's `chain`. Payloads and deltas are stored in
//! `packs`. A full backup is a set of one (`full`).
//!
//! `node` runs on the nodes. The `writer` and `restore` run in the command, and block their thread.

mod chain;
mod client;
mod delta;
mod directory;
mod encryption;
mod full;
mod image;
mod manifest;
mod node;
mod packs;
mod protocol;
mod restore;
mod set;
mod writer;

pub use client::NodeClient;
pub use full::{FULL_BACKUP_MANIFEST, INCOMPLETE_FILE};
pub(crate) use node::{BackupRuns, handle_request};
pub use protocol::{Fetch, StartResponse};
pub use restore::{BackupListEntry, list, restore};
pub use set::{Store, is_backup_set};
pub use writer::{Context, Options, Summary, Writer};
