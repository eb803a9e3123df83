//! Tests of the watchdog that aborts the process when a Raft task exits.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};

use super::{Follower, TIMEOUT};
use crate::{Group, Host};

#[tokio::test]
async fn unexpected_raft_exit_aborts_the_process() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let follower = Follower::start(directory.path()).await;
    follower.group.raft().shutdown().await.expect("Raft stops");
    let aborted = async {
        while !follower.has_aborted.load(Ordering::SeqCst) {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(TIMEOUT, aborted).await.expect("an abort");
}

#[test]
fn runtime_shutdown_does_not_abort_the_process() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let runtime = Runtime::new().expect("a runtime");
    let follower = runtime.block_on(Follower::start(directory.path()));
    let aborted = follower.has_aborted.clone();
    let host = Host {
        end_process: Arc::new(move || aborted.store(true, Ordering::SeqCst)),
        ..Host::default()
    };
    let handle = runtime.handle().clone();
    drop(runtime);
    // Simulates a worker thread that still polls the watchdog after another thread has cancelled the Raft task.
    handle.block_on(Group::abort_on_unexpected_exit(
        follower.group.clone(),
        host,
    ));
    assert!(!follower.has_aborted.load(Ordering::SeqCst));
}
