//! Tests that a replica detects that it or its leader has lost entries.

use levada_rpc::Fence;

use super::*;

async fn follower_with_ten_entries(path: &Path) -> Follower {
    let roster = |me| Roster::start(me, Bytes::new(), 1, Arc::default()).expect("a roster");
    let follower = Follower::start_with_roster(path, roster).await;
    let appended = follower.append(1, None, &ids(1, 0..=9), id(1, 9)).await;
    assert!(appended.is_ok());
    follower.wait_applied(9).await;
    follower
}

fn fence_reason(follower: &Follower) -> Option<Fence> {
    follower.replicas.peers.roster().fence_reason()
}

#[tokio::test(flavor = "multi_thread")]
async fn heartbeat_for_missing_entry_fences_the_follower() {
    let dir = tempfile::tempdir().unwrap();
    let follower = follower_with_ten_entries(dir.path()).await;
    let heartbeat = AppendEntriesRequest {
        vote: Vote::new_committed(1, LEADER),
        prev_log_id: Some(id(1, 10)),
        entries: Vec::new(),
        leader_commit: None,
    };
    let reply = follower.call(method::HEARTBEAT, encode_append(heartbeat, FOLLOWER));
    assert!(reply.await.is_err());
    let expected = Fence::Reverted(NodeId(LEADER));
    assert_eq!(fence_reason(&follower), Some(expected));
    follower.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_conflicting_with_a_committed_entry_is_not_installed() {
    let dir = tempfile::tempdir().unwrap();
    let follower = follower_with_ten_entries(dir.path()).await;
    let error = follower.install(2, id(2, 8)).await.unwrap_err();
    assert!(error.to_string().contains("lacks entries"), "{error}");
    follower.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn log_contains_is_unknown_only_for_purged_entries_of_earlier_terms() {
    let dir = tempfile::tempdir().unwrap();
    let follower = follower_with_ten_entries(dir.path()).await;
    let log = GroupLog::new(PARTITION, follower.stores.log.clone());
    let contains = |ids: [LogId; 3]| ids.map(|id| log.contains(&id).unwrap());
    let (yes, no) = (Some(true), Some(false));
    assert_eq!(contains([id(1, 9), id(2, 9), id(1, 10)]), [yes, no, no]);
    follower.install(2, id(2, 50)).await.unwrap();
    let purged = follower.group.raft().wait(Some(TIMEOUT));
    purged.purged(Some(id(2, 50)), "a purge").await.unwrap();
    assert_eq!(contains([id(2, 20), id(3, 20), id(1, 20)]), [yes, no, None]);
    follower.stop().await;
}
