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
const ASK_TIMEOUT: Duration = Duration::from_secs(7);
/// Delay after a response, which limits the polling rate when a member's leadership changes frequently.
const PAUSE: Duration = Duration::from_millis(20);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Tracks which partitions the member at `address` leads, until this node stops or the member leaves.
pub async fn follow_leaders(router: Router, address: String) {
    let mut partial = router.is_partial();
    let mut known = 0;
    loop {
        // Cannot fail: `router` owns the sender.
        let _ = partial.wait_for(|partial| *partial).await;
        let body = proto::LedRequest { known }.encode_to_vec().into();
        let peer = router.members().peers().get(&address);
        let reply = peer
            .call(Class::Request, method::LED, 0, body, ASK_TIMEOUT)
            .await;
        match reply.map(proto::LedReply::decode) {
            Ok(Ok(reply)) => {
                known = reply.now;
                apply(&router, &reply);
                tokio::time::sleep(PAUSE).await;
            }
            _ => {
                known = 0;
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }
}

fn apply(router: &Router, reply: &proto::LedReply) {
    let node = NodeId(reply.node);
    let led: BTreeMap<u32, &proto::Led> = reply.led.iter().map(|l| (l.partition, l)).collect();
    for route in router.routes() {
        match led.get(&route.partition().0) {
            Some(led) => route.location.set_leader(node, led.term),
            None => route.location.clear_leader(node),
        };
        if let Some(led) = led
            .get(&route.partition().0)
            .filter(|_| route.group().is_none())
        {
            router
                .loads()
                .set_reported(route.partition(), led.bytes_per_s);
        }
    }
}

/// Responds with the partitions that this node leads.
pub(crate) async fn handle_leadership_request(
    router: &Router,
    body: Bytes,
) -> Result<Bytes, RemoteError> {
    let request = proto::LedRequest::decode(body).map_err(malformed)?;
    let mut led = router.led_changes();
    let changed = led.wait_for(|now| *now != request.known);
    // After a timeout, the unchanged list is returned.
    let _ = tokio::time::timeout(LONG_POLL_TIMEOUT, changed).await;
    let now = *router.led_changes().borrow();
    let hosted = router.hosted();
    let led = hosted
        .iter()
        .filter(|group| group.leader() == Some(router.node()))
        .map(|group| proto::Led {
            partition: group.id().0,
            term: group.status().term,
            bytes_per_s: router.loads().of(group.id()),
        });
    let reply = proto::LedReply {
        node: router.node().0,
        now,
        led: led.collect(),
    };
    Ok(reply.encode_to_vec().into())
}
