//! Tests which vote requests a follower grants while its leader's lease is valid.

use super::*;

/// Whether a follower of the leader of term 2 grants another node's request, which is changed by `edit`.
async fn is_granted(edit: impl FnOnce(&mut proto::VoteRequest)) -> bool {
    let dir = tempfile::tempdir().unwrap();
    let follower = Follower::start(dir.path()).await;
    let appended = follower.append(2, None, &ids(1, 0..=1), id(1, 1)).await;
    assert!(appended.is_ok());
    follower.wait_applied(1).await;
    let mut request = proto::VoteRequest {
        vote: Some(codec::vote_to_proto(&Vote::new(3, 3))),
        last: Some(codec::log_id_to_proto(&id(1, 1))),
        to: FOLLOWER,
        ..Default::default()
    };
    follower.group.leader_changed(None).await;
    edit(&mut request);
    let reply = follower.call(method::VOTE, request.encode_to_vec()).await;
    follower.stop().await;
    proto::VoteReply::decode(reply.unwrap()).unwrap().granted
}

fn transfer_from(term: u64) -> impl FnOnce(&mut proto::VoteRequest) {
    move |request| {
        request.leadership_transfer = true;
        request.transfer_from = Some(codec::vote_to_proto(&Vote::new_committed(term, LEADER)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_transfer_from_the_current_leader_overrides_its_lease() {
    assert!(is_granted(transfer_from(2)).await);
    assert!(!is_granted(transfer_from(1)).await);
}
