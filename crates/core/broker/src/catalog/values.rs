//! Small values in the catalog, addressed by kind and name. Unlike the shared store, they are replicated to every node
//! and read locally.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use levada_engine::proto::{CatalogError, SetValues, ValueWrite, catalog};
use levada_router::{CatalogLeaderLoop, CatalogResult, RouteError, method, unexpected_outcome};
use levada_rpc::Class;
use levada_types::boxed;

use crate::broker::CatalogValues;

/// How long a write waits for members to apply the change. An unreachable member catches up later.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(2);

/// The cluster's membership according to the local catalog.
#[derive(Clone, Copy, Debug, Default)]
pub struct MembershipView {
    /// Increases with every membership change.
    pub version: u64,
    /// Whether this node is a member.
    pub is_member: bool,
}

const MIGRATION_POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(20);

impl CatalogValues {
    /// A counter that increases with every change of the local catalog.
    #[inline]
    pub fn generation(&self) -> u64 {
        self.router.catalog().generation()
    }

    /// Waits until [`Self::generation`] differs from `generation`.
    #[boxed]
    pub async fn changed(&self, generation: u64) {
        self.router.catalog_changed(generation).await;
    }

    /// Drives a loop that does cluster-wide work only while this node leads the catalog.
    pub fn leader_loop(&self) -> CatalogLeaderLoop {
        self.router.catalog_leader_loop()
    }

    /// A counter that increases whenever a catalog value is written or deleted.
    pub fn values_version(&self) -> u64 {
        self.router
            .catalog()
            .read(|catalog| catalog.values_version())
    }

    /// Waits until the cluster has been created with its initial values, and data of an old format has been migrated.
    #[boxed]
    pub async fn wait_cluster_created(&self) {
        loop {
            let generation = self.generation();
            if self.router.is_cluster_created() {
                break;
            }
            self.changed(generation).await;
        }
        // A new format does not change the catalog's generation.
        while self.format() < levada_engine::FORMAT_MIN {
            tokio::time::sleep(MIGRATION_POLL_INTERVAL).await;
        }
    }

    /// Whether the local catalog is empty: it has no resources, and no value has ever been written.
    pub fn is_empty(&self) -> bool {
        self.router.catalog().read(|catalog| {
            catalog.values_version() == 0
                && catalog.queues().next().is_none()
                && catalog.topics().next().is_none()
                && catalog.streams().next().is_none()
                && catalog.tables().next().is_none()
        })
    }

    /// Reads a value and its version from the local catalog.
    pub fn value(&self, kind: &str, name: &str) -> Option<(Bytes, u64)> {
        self.router.catalog().read(|catalog| {
            let value = catalog.value(kind, name)?;
            Some((value.bytes.clone(), value.version))
        })
    }

    /// Lists up to `max` values of a kind whose names start with `prefix` and follow `after`, ordered by name.
    pub fn values(
        &self,
        kind: &str,
        prefix: &str,
        after: Option<&str>,
        max: usize,
    ) -> Vec<(String, Bytes)> {
        self.router.catalog().read(|catalog| {
            let page = catalog.values(kind, prefix, after, max);
            let owned = |(name, value): (&str, &levada_engine::Value)| {
                (name.to_owned(), value.bytes.clone())
            };
            page.into_iter().map(owned).collect()
        })
    }

    /// Whether at least `count` values of a kind have a name that starts with `prefix`.
    pub fn has_at_least_values(&self, kind: &str, prefix: &str, count: usize) -> bool {
        self.router
            .catalog()
            .read(|catalog| catalog.values(kind, prefix, None, count).len() >= count)
    }

    /// Reads the membership from the local catalog.
    pub fn membership_view(&self) -> MembershipView {
        self.router.catalog().read(|catalog| MembershipView {
            version: catalog.members_version(),
            is_member: catalog.member(self.router.node()).is_some(),
        })
    }

    /// Whether every other member, including unresponsive ones, confirms within `timeout` that its catalog is current.
    #[boxed]
    pub async fn confirm_everywhere(&self, timeout: Duration) -> bool {
        let mut others = self.router.members().all();
        others.remove(&self.router.node());
        let confirmations = others.into_keys().map(|node| async move {
            let Some(peer) = self.router.members().peer(node) else {
                return false;
            };
            let call = peer.call(
                Class::Request,
                method::CATCH_UP_CATALOG,
                0,
                Bytes::new(),
                timeout,
            );
            call.await.is_ok()
        });
        !join_all(confirmations).await.contains(&false)
    }

    /// Applies all writes or none. When this returns, every reachable member has applied them.
    ///
    /// # Errors
    /// The catalog has no leader, or the account has reached its metadata quota.
    #[boxed]
    pub async fn set_values(&self, writes: Vec<ValueWrite>) -> CatalogResult<()> {
        // A value that belongs to no account would not count against any metadata quota.
        let lacks_owner = |write: &&ValueWrite| {
            write.value.is_some() && write.owner().is_none() && !write.is_cluster_value()
        };
        if let Some(write) = writes.iter().find(lacks_owner) {
            tracing::error!(
                kind = write.kind,
                "the name of a catalog value must start with an account ID"
            );
            return Err(RouteError::Unavailable);
        }
        let change = catalog::Kind::SetValues(SetValues { writes });
        match self.change_catalog(change).await? {
            Ok(levada_engine::proto::catalog_outcome::Kind::Done(_)) => {
                self.router.propagate_catalog(PROPAGATION_TIMEOUT).await;
                Ok(Ok(()))
            }
            Err(error @ (CatalogError::Changed | CatalogError::ValuesFull)) => Ok(Err(error)),
            other => unexpected_outcome(other),
        }
    }
}
