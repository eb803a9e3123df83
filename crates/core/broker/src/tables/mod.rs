//! Tables: their rows in the catalog, and writes to and reads from the partitions that hold them.
//!
//! All tables of an account in a region share one partition, which is chosen when the first is created, so a
//! transaction over any of them is one command. The leader serves reads after confirming its leadership, so every read
//! is strongly consistent.

mod blob_rpc;
mod blobs;
mod lifecycle;
mod read;
mod write;

use std::sync::Arc;

use levada_router::{Hooks, method};

use crate::state::State;

pub use blobs::{BLOB_CHUNK_BYTES_MAX, BlobStore};

/// Registers the handlers of peer requests.
pub(crate) fn register_hooks(hooks: &mut Hooks, state: &Arc<State>) {
    for method in [
        method::LIST_BLOBS,
        method::READ_CHUNK,
        method::MEASURE_BLOBS,
    ] {
        hooks.register_handler(method, state, |router, _, request| async move {
            blob_rpc::handle_request(&router, request).await
        });
    }
    for method in [method::READ_ITEMS, method::QUERY_TABLE, method::TABLE_SIZE] {
        hooks.register_handler(method, state, |router, _, peer_request| async move {
            read::handle_request(&router, peer_request).await
        });
    }
}
