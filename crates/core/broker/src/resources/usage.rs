//! The cluster-wide usage of accounts, on which quotas are enforced.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use levada_router::{Hooks, method};
use levada_rpc::Class;
use levada_types::boxed;

use crate::broker::Broker;
use crate::peers::reachable_peers;
use crate::state::usage::{LocalUsage, StoredBytes, UsageByPartition};

/// How long a peer may take to measure its partitions.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

impl Broker {
    /// Measures the bytes that each account stores, by querying the leaders of all partitions.
    #[boxed]
    pub async fn stored_bytes(&self) -> StoredBytes {
        let requests = reachable_peers(&self.router)
            .into_iter()
            .map(|peer| async move {
                let call = peer.call(
                    Class::Request,
                    method::STORED_BYTES,
                    0,
                    Bytes::new(),
                    PEER_TIMEOUT,
                );
                serde_json::from_slice::<UsageByPartition>(&call.await.ok()?).ok()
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
            .filter(|route| !usage.has_measurement(route.partition()))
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
}

pub(super) fn register_hooks(hooks: &mut Hooks, usage: &Arc<LocalUsage>) {
    hooks.register_handler(method::STORED_BYTES, usage, |router, usage, _| async move {
        let measured = usage.measure(&router).await.unwrap_or_default();
        let encoded = serde_json::to_vec(&measured);
        encoded.map(Bytes::from).map_err(method::malformed)
    });
}
