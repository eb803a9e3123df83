//! Keeps the data directory readable by version 0.4.0 until the cluster's upgrade is final (ADR 93).

use std::sync::Arc;
use std::time::Duration;

use levada_cluster::Bootstrap;
use levada_engine::{FORMAT_PAGES, to_packed_rows};
use levada_router::Router;
use levada_storage::CheckpointStore;

/// Interval at which the cluster's format is checked.
const FORMAT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Delay after a failure to end the rollback.
const RETRY_DELAY: Duration = Duration::from_secs(30);

fn is_upgrade_final(router: &Router) -> bool {
    router.catalog().group().read(|catalog| catalog.format()) >= FORMAT_PAGES
}

/// Starts copying checkpoints for a rollback, unless none is possible. Must precede the first checkpoint.
pub(crate) async fn prepare_rollback(
    router: &Router,
    bootstrap: &Bootstrap,
    checkpoints: Arc<CheckpointStore>,
) {
    if !bootstrap.allows_rollback() || is_upgrade_final(router) {
        return;
    }
    let copied = router
        .records()
        .blocking
        .run(move || Ok(checkpoints.keep_rollback_copy(to_packed_rows)?));
    if let Err(error) = copied.await.flatten() {
        tracing::error!(%error, "failed to write the checkpoints that a rollback needs; the next checkpoint will retry");
    }
}

/// Waits until the upgrade is final, then makes earlier versions reject the directory, and deletes their checkpoints.
pub(crate) async fn end_rollback_when_final(
    router: Router,
    bootstrap: Arc<Bootstrap>,
    checkpoints: Arc<CheckpointStore>,
) {
    while bootstrap.allows_rollback() && !is_upgrade_final(&router) {
        tokio::time::sleep(FORMAT_CHECK_INTERVAL).await;
    }
    loop {
        let (bootstrap, checkpoints) = (bootstrap.clone(), checkpoints.clone());
        let ended = router.records().blocking.run(move || {
            bootstrap.end_rollback().map_err(std::io::Error::other)?;
            Ok(checkpoints.delete_rollback_copy()?)
        });
        let Err(error) = ended.await.flatten() else {
            return;
        };
        tracing::warn!(%error, "failed to delete the checkpoints of the previous version; will retry");
        tokio::time::sleep(RETRY_DELAY).await;
    }
}
