//! A checkpoint that fails is reported, retains the log, and does not stop the replica.

use super::*;

/// Makes every checkpoint fail, or succeed again, by occupying the name of the temporary manifest.
fn block_checkpoints(path: &Path, is_blocked: bool) {
    let temporary = path.join("checkpoints/pages/manifest.tmp");
    let result = if is_blocked {
        std::fs::create_dir(temporary)
    } else {
        std::fs::remove_dir(temporary)
    };
    result.expect("the directory is writable");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_checkpoint_and_snapshot_leave_the_replica_running() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let path = dir.path().join("data");
    let follower = Follower::start(&path).await;
    let response = follower.append(1, None, &ids(1, 0..=20), id(1, 20)).await;
    assert_eq!(response, Ok(Some(id(1, 20))));
    follower.wait_applied(20).await;

    block_checkpoints(&path, true);
    assert!(follower.group.purge_applied().await.is_err());
    assert!(follower.install(1, id(1, 100)).await.is_err());
    assert!(follower.group.checkpoint_failure().is_some());
    assert_eq!(follower.stores.log.bounds(PARTITION), Some((1, 21)));
    let response = follower
        .append(1, Some(id(1, 20)), &ids(1, 21..=30), id(1, 30))
        .await;
    assert_eq!(response, Ok(Some(id(1, 30))));
    follower.wait_applied(30).await;

    block_checkpoints(&path, false);
    follower.group.purge_applied().await.expect("a checkpoint");
    follower.wait_purged(30).await;
    assert_eq!(follower.group.checkpoint_failure(), None);
    follower.install(1, id(1, 100)).await.expect("installed");
    follower.wait_applied(100).await;
    follower.stop().await;
}
