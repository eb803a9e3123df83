//! The blocks that reads have failed to load from any replica. The scrubber verifies them, and reports the result.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use levada_storage::blocks::BlockId;
use tokio::sync::Notify;

/// Further blocks are ignored until a read fails on them again.
const BLOCKS_MAX: usize = 256;

/// A bounded set of blocks that wait for the scrubber.
#[derive(Default)]
pub(crate) struct FailedReads {
    blocks: Mutex<BTreeSet<BlockId>>,
    added: Notify,
}

impl FailedReads {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<BlockId>> {
        self.blocks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, id: BlockId) {
        let mut blocks = self.lock();
        if blocks.len() < BLOCKS_MAX && blocks.insert(id) {
            self.added.notify_one();
        }
    }

    /// Removes a block, and waits if there is none. Cancel safe.
    pub(crate) async fn take(&self) -> BlockId {
        loop {
            if let Some(id) = self.lock().pop_first() {
                return id;
            }
            self.added.notified().await;
        }
    }
}
