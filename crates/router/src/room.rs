//! Refuses sends early when this node's disk is nearly full or falls behind, so that receives and deletes, which free
//! space, still work.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use levada_storage::Space;
use levada_storage::space::SpaceWatch;

use crate::{RouteError, Router};

/// Below this much free space, in bytes, sends are refused.
pub const FREE_SPACE_RESERVE_BYTES: u64 = 256 * 1024 * 1024;
/// Sends are refused while more bytes of messages than this wait to be written to this node's disk. Only the node that
/// takes the send checks: the members do about the same work, so its disk stands for all.
const UNWRITTEN_BYTES_MAX: u64 = 512 * 1024 * 1024;
/// How often free space is looked at.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Asks how much room the file system of a directory has.
pub type AskSpace = dyn Fn(&Path) -> io::Result<Space> + Send + Sync;

impl Router {
    /// Refuses a send while the disk is nearly full or falls behind.
    ///
    /// # Errors
    /// [`RouteError::DiskFull`] or [`RouteError::Overloaded`].
    pub fn refuse_when_full(&self) -> Result<(), RouteError> {
        if self.shared.disk_full.load(Ordering::Relaxed) {
            return Err(RouteError::DiskFull);
        }
        let unwritten = &self.records().blocks.stats().unwritten_bytes;
        if unwritten.load(Ordering::Relaxed) > UNWRITTEN_BYTES_MAX {
            return Err(RouteError::Overloaded);
        }
        Ok(())
    }
}

/// Runs until the node goes down.
pub async fn watch_space(router: Router, dir: PathBuf, ask: Arc<AskSpace>) {
    let mut space = SpaceWatch::new(FREE_SPACE_RESERVE_BYTES);
    loop {
        match ask(&dir).map(|found| space.judge(found)) {
            Ok(room) => {
                let was = router.shared.disk_full.swap(!room, Ordering::Relaxed);
                if was == room {
                    if room {
                        tracing::info!("disk space is available again; accepting sends");
                    } else {
                        tracing::error!(
                            "the disk is nearly full; sends are rejected until space is freed"
                        );
                    }
                }
            }
            Err(error) => tracing::warn!(%error, "failed to determine free disk space"),
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}
