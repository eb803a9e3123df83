//! `--tiering`: the stream's blocks move to an unreliable object store.
//!
//! The stream's own invariants detect lost and skipped records. This module adds the invariants of objects.

pub(crate) mod references;
pub(crate) mod scenario;
pub(crate) mod store;
