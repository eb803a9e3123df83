//! Small values that every node has at hand, by kind and name. Unlike what the shelf has, they are read without asking anybody.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use levada_engine::proto::{CatalogRefusal, SetValues, ValueWrite, catalog};
use levada_router::{CatalogRounds, Change, RouteError, method, unexpected};
use levada_rpc::Class;
use levada_types::boxed;

use crate::broker::Broker;

/// How long a member may take to hear of a change. Who is cut off hears of it later.
const SPREAD_MAX: Duration = Duration::from_secs(2);

/// The cluster's membership according to the local catalog.
#[derive(Clone, Copy, Debug, Default)]
pub struct MembershipView {
    /// Increases with every change of the members.
    pub version: u64,
    /// Whether this node is one of them.
    pub is_member: bool,
}

impl Broker {
    /// Rises with each change of the catalog, whatever it is about.
    #[inline]
    pub fn catalog_generation(&self) -> u64 {
        self.router.catalog().generation()
    }

    /// Resolves when that is not `than` any more.
    #[boxed]
    pub async fn catalog_changed(&self, than: u64) {
        self.router.catalog_changed(than).await;
    }

    /// Rounds of work that one node does for the whole cluster.
    pub fn catalog_rounds(&self) -> CatalogRounds {
        self.router.catalog_rounds()
    }

    /// Rises with each change of a value.
    pub fn values_version(&self) -> u64 {
        self.router
            .catalog()
            .read(|catalog| catalog.values_version())
    }

    /// Waits until the cluster has been created with its format and initial values.
    #[boxed]
    pub async fn wait_created(&self) {
        loop {
            let generation = self.catalog_generation();
            if self.router.is_created() {
                return;
            }
            self.catalog_changed(generation).await;
        }
    }

    /// Whether every member knows of values. After an upgrade it takes an hour.
    pub fn has_values(&self) -> bool {
        self.format() >= levada_engine::VALUES_FORMAT
    }

    /// Whether the cluster has nothing that anybody made, as this node's copy of the catalog has it.
    pub fn is_blank(&self) -> bool {
        self.router.catalog().read(|catalog| {
            catalog.values_version() == 0
                && catalog.queues().next().is_none()
                && catalog.topics().next().is_none()
                && catalog.streams().next().is_none()
                && catalog.tables().next().is_none()
        })
    }

    /// A value and its version, as this node's copy of the catalog has them.
    pub fn value(&self, kind: &str, name: &str) -> Option<(Bytes, u64)> {
        self.router.catalog().read(|catalog| {
            let value = catalog.value(kind, name)?;
            Some((value.bytes.clone(), value.version))
        })
    }

    /// Up to `max` values of a kind whose name begins with `prefix`, by name, from the first one behind `after`.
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

    /// Whether at least `count` values of a kind have a name that begins with `prefix`. It copies none of them.
    pub fn has_value_count(&self, kind: &str, prefix: &str, count: usize) -> bool {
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

    /// Whether every other member, silent ones included, confirms within `timeout` that its catalog is current.
    #[boxed]
    pub async fn confirm_catalog_everywhere(&self, timeout: Duration) -> bool {
        let mut others = self.router.members().all();
        others.remove(&self.router.node());
        let confirmations = others.into_keys().map(|node| async move {
            let Some(peer) = self.router.members().peer(node) else {
                return false;
            };
            let call = peer.call(Class::Request, method::SPARE, 0, Bytes::new(), timeout);
            call.await.is_ok()
        });
        !join_all(confirmations).await.contains(&false)
    }

    /// Makes all changes of values, or none. When this answers, every member that can be reached knows of them.
    ///
    /// # Errors
    /// The catalog has no leader, or the account has reached its metadata quota.
    #[boxed]
    pub async fn set_values(&self, writes: Vec<ValueWrite>) -> Change<()> {
        if !self.has_values() {
            return Err(RouteError::Unavailable);
        }
        // Without an owner, a value would escape the metadata quota.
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
                self.router.spread_catalog(SPREAD_MAX).await;
                Ok(Ok(()))
            }
            Err(refusal @ (CatalogRefusal::Changed | CatalogRefusal::ValuesFull)) => {
                Ok(Err(refusal))
            }
            other => unexpected(other),
        }
    }
}
