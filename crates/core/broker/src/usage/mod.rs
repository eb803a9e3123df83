//! The cluster-wide usage of accounts, on which quotas are enforced: stored bytes, and reports of traffic between nodes.

mod block_sizes;
pub(crate) mod local;
mod stored_bytes;

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use levada_router::method;
use levada_rpc::{Class, Peer};
use levada_types::{NodeId, boxed};

pub use self::stored_bytes::StoredBytes;
use crate::Broker;
use local::{ByPartition, TrafficListener};

/// How long a peer may take to measure its partitions or to accept a report.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

impl Broker {
    /// Measures every partition on its leader.
    #[boxed]
    pub async fn stored_bytes(&self) -> StoredBytes {
        let requests = self.reachable_peers().into_iter().map(|peer| async move {
            let call = peer.call(
                Class::Request,
                method::STORED_BYTES,
                0,
                Bytes::new(),
                PEER_TIMEOUT,
            );
            serde_json::from_slice::<ByPartition>(&call.await.ok()?).ok()
        });
        let responses = join_all(requests).await;
        let usage = &self.state.usage;
        let local = usage.measure(&self.router).await;
        let has_caught_up = local.is_some();
        let mut measured = local.unwrap_or_default();
        measured.extend(responses.into_iter().flatten().flatten());
        let routes = self.router.routes();
        let unmeasured = routes
            .iter()
            .filter(|route| !measured.contains_key(&route.partition().0));
        let unknown = unmeasured
            .clone()
            .filter(|route| !usage.is_known(route.partition()))
            .count();
        StoredBytes {
            unmeasured_partitions: unmeasured.count(),
            unknown_partitions: has_caught_up.then_some(unknown),
            ..usage.merge(measured)
        }
    }

    /// The number of nodes in the cluster.
    pub fn member_count(&self) -> usize {
        self.router.members().count()
    }

    /// Sends an opaque report to every reachable peer, at most once and without waiting.
    pub fn report_traffic(&self, report: &Bytes) {
        for peer in self.reachable_peers() {
            let report = report.clone();
            self.router.spawn(async move {
                // A lost report only makes the peer admit more requests.
                let _ = peer
                    .call(Class::Request, method::TRAFFIC, 0, report, PEER_TIMEOUT)
                    .await;
            });
        }
    }

    /// Passes the reports of peers to `listener`, which must not own the broker. Only the first call has an effect.
    pub fn on_traffic_report(&self, listener: TrafficListener) {
        let _ = self.state.usage.listener.set(listener);
    }

    fn reachable_peers(&self) -> Vec<Peer> {
        let router = &self.router;
        let is_reachable = |node: &NodeId| *node != router.node() && router.is_healthy(Some(*node));
        let nodes = router.members().all().into_keys().filter(is_reachable);
        nodes
            .filter_map(|node| router.members().peer(node))
            .collect()
    }
}
