//! Discovers the leaders of partitions that have no replica on this node. A long poll to each member returns the
//! partitions that the member leads whenever that set changes. A node with a replica of every partition sends no polls.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use levada_rpc::{Class, RemoteError};
use levada_types::NodeId;
use prost::Message as _;

use crate::method::malformed;
use crate::{Router, method, proto};

/// After this time a member responds even if nothing has changed.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a request; longer than [`LONG_POLL_TIMEOUT`].
const RPC_TIMEOUT: Duration = Duration::from_secs(7);
/// Delay after a response, which limits the polling rate when a member's leadership changes frequently.
const POLL_DELAY: Duration = Duration::from_millis(20);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Tracks which partitions the member at `address` leads, until this node stops or the member leaves.
pub async fn poll_peer_leadership(router: Router, address: String) {
    let mut needs_gossip = router.needs_leader_gossip();
    let mut known_version = 0;
    loop {
        // Cannot fail: `router` owns the sender.
        let _ = needs_gossip.wait_for(|needs_gossip| *needs_gossip).await;
        let body = proto::LeadershipRequest { known_version }
            .encode_to_vec()
            .into();
        let peer = router.members().peers().get(&address);
        let reply = peer
            .call(
                Class::Request,
                method::POLL_LEADERSHIP,
                0,
                body,
                RPC_TIMEOUT,
            )
            .await;
        match reply.map(proto::LeadershipReply::decode) {
            Ok(Ok(reply)) => {
                known_version = reply.version;
                record_leaders(&router, &reply);
                tokio::time::sleep(POLL_DELAY).await;
            }
            _ => {
                known_version = 0;
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

fn record_leaders(router: &Router, reply: &proto::LeadershipReply) {
    let node = NodeId(reply.node);
    let leadership: BTreeMap<u32, &proto::Leadership> = reply
        .leader_partitions
        .iter()
        .map(|l| (l.partition, l))
        .collect();
    for route in router.routes() {
        match leadership.get(&route.partition().0) {
            Some(leadership) => route.tracker.set_leader(node, leadership.term),
            None => route.tracker.clear_leader(node),
        };
        if let Some(leadership) = leadership
            .get(&route.partition().0)
            .filter(|_| route.group().is_none())
        {
            router
                .loads()
                .set_reported(route.partition(), leadership.bytes_per_s);
        }
    }
}

/// Responds with the partitions that this node leads.
pub(crate) async fn handle_leadership_request(
    router: &Router,
    body: Bytes,
) -> Result<Bytes, RemoteError> {
    let request = proto::LeadershipRequest::decode(body).map_err(malformed)?;
    let mut leadership = router.leadership_changes();
    let changed = leadership.wait_for(|version| *version != request.known_version);
    // After a timeout, the unchanged list is returned.
    let _ = tokio::time::timeout(LONG_POLL_TIMEOUT, changed).await;
    let version = *router.leadership_changes().borrow();
    let local_groups = router.local_groups();
    let leadership = local_groups
        .iter()
        .filter(|group| group.leader() == Some(router.node()))
        .map(|group| proto::Leadership {
            partition: group.id().0,
            term: group.status().term,
            bytes_per_s: router.loads().bytes_per_s(group.id()),
        });
    let reply = proto::LeadershipReply {
        node: router.node().0,
        version,
        leader_partitions: leadership.collect(),
    };
    Ok(reply.encode_to_vec().into())
}
