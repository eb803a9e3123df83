//! The state of tiered storage on each node, for metrics, `levada tiering` and `levada doctor`.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use levada_router::method;
use levada_rpc::Class;
use levada_types::{NodeId, boxed};
use serde::{Deserialize, Serialize};

use crate::broker::Broker;

/// The name under which [`crate::run_tiering`] is supervised.
pub const TIERING_TASK: &str = "tiering";

const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a damaged object is reported after a read last failed on it.
const DAMAGE_REPORT_DURATION: Duration = Duration::from_secs(3_600);

/// The state of tiered storage on one node. Object counts cover the partitions that it leads, and counters reset at a
/// restart.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TieringStatus {
    /// The store's URL; `None` if tiered storage is not configured.
    pub url: Option<String>,
    /// The term of the prefix's owner record, if the node holds it; otherwise 0.
    pub owner_term: u64,
    /// Why uploads or deletions are failing.
    pub error: Option<String>,
    /// The error of a recent read of a missing, truncated or corrupt object.
    pub damage: Option<String>,
    /// The size of the local blocks that tiering applies to.
    pub local_bytes: u64,
    /// The configured limit of `local_bytes`.
    pub local_bytes_limit: Option<u64>,
    /// The number of objects with unexpired records.
    pub objects: u64,
    /// The total size of `objects`.
    pub object_bytes: u64,
    /// The number of objects that belong to the cluster that this one was recovered from.
    pub inherited_objects: u64,
    /// The number of objects that are queued for deletion.
    pub pending_deletes: u64,
    /// The current size of the read cache.
    pub cache_bytes: u64,
    /// The size of the completed uploads.
    pub uploaded_bytes: u64,
    /// Bytes downloaded for readers, backups and the scrubber.
    pub downloaded_bytes: u64,
    /// The number of failed checks of the store.
    pub check_errors: u64,
    /// The number of failed uploads.
    pub upload_errors: u64,
    /// The number of failed batches of deletions.
    pub delete_errors: u64,
    /// The number of failed reads from the object store.
    pub read_errors: u64,
    /// Reads that found an object missing, truncated or corrupt.
    pub damaged_reads: u64,
}

impl Broker {
    /// The state of tiered storage on this node.
    pub fn tiering_status(&self) -> TieringStatus {
        let (state, tier) = (&self.state.tiering, &self.router.records().tier);
        let options = tier.options.as_ref();
        let damage = tier
            .last_damage()
            .filter(|(at, _)| at.elapsed() < DAMAGE_REPORT_DURATION);
        let failures = self.supervisor().failures().remove(TIERING_TASK);
        let has_panicked = failures.is_some_and(|failures| failures.is_recent());
        let mut status = TieringStatus {
            url: options.map(|options| options.store.location().to_owned()),
            error: [&state.checks, &state.uploads, &state.deletes]
                .iter()
                .find_map(|health| health.error())
                .or_else(|| {
                    has_panicked.then(|| "its task panicked; see the node's log".to_owned())
                }),
            owner_term: state.owner_term.load(Relaxed),
            damage: damage.map(|(_, error)| error.to_string()),
            local_bytes: state.local_bytes.load(Relaxed),
            local_bytes_limit: options.and_then(|options| options.local_bytes),
            cache_bytes: tier.cache_bytes() as u64,
            uploaded_bytes: state.uploaded_bytes.load(Relaxed),
            downloaded_bytes: tier.stats.downloaded_bytes.load(Relaxed),
            check_errors: state.checks.errors.load(Relaxed),
            upload_errors: state.uploads.errors.load(Relaxed),
            delete_errors: state.deletes.errors.load(Relaxed),
            read_errors: tier.stats.errors.load(Relaxed),
            damaged_reads: tier.stats.damaged.load(Relaxed),
            ..TieringStatus::default()
        };
        let cluster = self.cluster();
        for group in self
            .router
            .local_groups()
            .iter()
            .filter(|group| group.is_leader())
        {
            let usage = group.read(|p| p.tier_usage(cluster));
            status.objects += usage.objects;
            status.object_bytes += usage.bytes;
            status.inherited_objects += usage.inherited;
            status.pending_deletes += usage.pending_deletes;
        }
        status
    }

    /// The state of tiered storage on every member; `None` for one that is unreachable.
    #[boxed]
    pub async fn members_tiering_status(&self) -> Vec<(NodeId, Option<TieringStatus>)> {
        let nodes = self.router.members().all().into_keys();
        join_all(nodes.map(|node| async move { (node, self.member_tiering_status(node).await) }))
            .await
    }

    async fn member_tiering_status(&self, node: NodeId) -> Option<TieringStatus> {
        if node == self.router.node() {
            return Some(self.tiering_status());
        }
        let peer = self
            .router
            .members()
            .peer(node)
            .filter(|_| self.router.is_healthy(Some(node)))?;
        let response = peer
            .call(
                Class::Request,
                method::TIER_STATUS,
                0,
                Bytes::new(),
                PEER_TIMEOUT,
            )
            .await;
        serde_json::from_slice(&response.ok()?).ok()
    }
}
