//! Samples the other members' clocks, to adjust this node's cluster time and to learn whose clock is skewed.
//! The same probes feed the failure detector in [`crate::health`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use levada_replica::ClockSample;
use levada_router::{DiskHealth, Router, method, proto};
use levada_rpc::Class;
use levada_types::{NodeId, Timestamp};
use prost::Message as _;
use tokio::time::Instant;

use crate::Cluster;
use crate::health::Health;
use crate::isolation::ISOLATION_CONFIRMATION_DELAY;

/// The interval at which all members' clocks are sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest sampling interval, used until a majority has confirmed this node's cluster time.
const SAMPLE_INTERVAL_MIN: Duration = Duration::from_millis(25);
/// Timeout of a request for one member's clock.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(2);
/// Sampling stops for the current cycle if the local wall clock jumps by more than this.
const CLOCK_JUMP_MAX: Duration = Duration::from_secs(1);

/// Periodically compares this node's clock with the other members' clocks, until the node stops.
pub async fn compare_clocks(cluster: Cluster) {
    let Cluster { router, state } = cluster;
    let clock = router.replicas().clock();
    loop {
        let was_skewed = clock.is_skewed();
        sample_member_clocks(&router, &state.health).await;
        match (was_skewed, clock.is_skewed()) {
            (false, true) => tracing::error!(
                offset_ms = clock.offset_ms(),
                "this node's clock disagrees with the majority; ignoring it and transferring leadership. Check NTP"
            ),
            (true, false) => tracing::info!("this node's clock agrees with the majority again"),
            _ => {}
        }
        tokio::time::sleep(SAMPLE_INTERVAL_MIN).await;
        // If the skew status has just changed, sample again immediately: the samples may predate a jump of all clocks.
        if clock.verified_now().is_some() && clock.is_skewed() == was_skewed {
            let interval = match state.health.has_unconfirmed_suspect() {
                true => ISOLATION_CONFIRMATION_DELAY,
                false => SAMPLE_INTERVAL,
            };
            // The next cycle starts after the interval, or as soon as the wall clock jumps.
            let _ = tokio::time::timeout(interval, clock.wait_for_jump()).await;
        }
    }
}

/// Samples every member's clock once. Cluster time is adjusted after each response, so that an unresponsive member
/// causes no delay.
async fn sample_member_clocks(router: &Router, health: &Health) {
    let clock = router.replicas().clock();
    let mut others = router.members().all();
    others.remove(&router.node());
    // While a single node adds a second member, ignore that member's clock. Otherwise the node would have no clock
    // majority while the member is down, and could not cancel the addition.
    if others.len() == 1 && router.catalog().group().status().voters == [router.node()].into() {
        others.clear();
    }
    let members = others.len() + 1;
    let (wall_at_start, started) = (clock.wall() - Timestamp::ZERO, Instant::now());
    let mut requests: FuturesUnordered<_> =
        others.keys().map(|n| sample_clock(router, *n)).collect();
    let (mut samples, mut skewed) = (Vec::new(), BTreeSet::new());
    let mut gossip = BTreeMap::new();
    // After a replacement, one node may respond for two entries of an outdated member list.
    let mut responders = BTreeSet::from([router.node()]);
    clock.adjust(members, &samples);
    while let Some(response) = requests.next().await {
        // If the local clock has jumped, the earlier samples are not comparable with it, and could form a false
        // majority.
        if (clock.wall() - Timestamp::ZERO).abs_diff(wall_at_start + started.elapsed())
            > CLOCK_JUMP_MAX
        {
            return;
        }
        if let Some((reply, sample)) = response
            && responders.insert(NodeId(reply.node))
        {
            skewed.extend(reply.clock_skewed.then_some(NodeId(reply.node)));
            // A member whose disk hangs stores nothing, so it counts as unreachable.
            if !reply.disk_stalled {
                gossip.insert(NodeId(reply.node), reply.health.unwrap_or_default());
            }
            samples.push(sample);
            clock.adjust(members, &samples);
        }
    }
    skewed.extend(clock.is_skewed().then_some(router.node()));
    router.members().set_skewed(skewed);
    health.record_probes(router, &gossip);
}

/// Reads one member's clock. Uses the `MEMBER_REPORT` request, because each node includes its wall clock in that
/// response.
async fn sample_clock(router: &Router, node: NodeId) -> Option<(proto::ReportReply, ClockSample)> {
    let peer = router.members().peer(node)?;
    let body = proto::ReportRequest { clock_only: true }.encode_to_vec();
    let sent = Instant::now();
    let reply = peer.call(
        Class::Raft,
        method::MEMBER_REPORT,
        0,
        body.into(),
        SAMPLE_TIMEOUT,
    );
    let reply = proto::ReportReply::decode(reply.await.ok()?).ok()?;
    let disk = match (reply.disk_stalled, reply.disk_slow) {
        (true, _) => DiskHealth::Stalled,
        (false, true) => DiskHealth::Slow,
        (false, false) => DiskHealth::Healthy,
    };
    router.members().set_disk(node, disk);
    let sample = ClockSample {
        wall: Timestamp::from_millis(reply.now_ms),
        cluster_time: reply.cluster_time_ms.map(Timestamp::from_millis),
        sent,
        received: Instant::now(),
    };
    Some((reply, sample))
}
