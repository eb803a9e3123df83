//! Learns who leads the partitions of which this node has no copy: a long poll at each member returns which partitions
//! it leads, whenever that has changed. A node that has a copy of everything asks nobody.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use levada_rpc::{Class, RemoteError};
use levada_types::NodeId;
use prost::Message as _;

use crate::method::malformed;
use crate::{Router, method, proto};

/// After this time a member answers even if nothing has changed.
const ANSWER_AFTER: Duration = Duration::from_secs(5);
/// Time-out of a request; longer than [`ANSWER_AFTER`].
const ASK_TIMEOUT: Duration = Duration::from_secs(7);
/// Pause after an answer, which bounds how often a member that keeps changing is asked.
const PAUSE: Duration = Duration::from_millis(20);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Follows what the member at an address leads, until this node stops or the member leaves.
pub async fn follow_leaders(router: Router, address: String) {
    let mut partial = router.is_partial();
    let mut known = 0;
    loop {
        // The sender lives in `router`.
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

/// Answers which partitions this node leads.
pub(crate) async fn answer(router: &Router, body: Bytes) -> Result<Bytes, RemoteError> {
    let request = proto::LedRequest::decode(body).map_err(malformed)?;
    let mut led = router.led_changes();
    let changed = led.wait_for(|now| *now != request.known);
    // At the time-out the answer is the same as the last one.
    let _ = tokio::time::timeout(ANSWER_AFTER, changed).await;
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
