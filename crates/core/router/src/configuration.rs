//! Reconciles a partition with the catalog: configures its queues, shards, tables and topics according to their catalog
//! rows, and drops deleted ones.

use std::collections::BTreeSet;

use futures::future::join_all;
use levada_replica::Group;
use levada_types::{PartitionId, ResourceId, boxed};

use crate::route::PendingChanges;
use crate::{RouteError, Router};

/// Maximum number of configuration commands that are proposed concurrently, so that they share a log entry and a sync.
const CONFIG_COMMANDS_IN_FLIGHT_MAX: usize = 64;

impl Router {
    /// On the leader: reconciles the partition with the catalog, either fully or only for the changed resources.
    /// Returns false if a configuration command failed.
    #[boxed]
    pub async fn reconcile_partition(&self, group: &Group, pending: &PendingChanges) -> bool {
        let ids = if pending.all {
            self.all_resource_ids(group)
        } else {
            pending.resource_ids.clone()
        };
        let mut done = true;
        let ids = Vec::from_iter(ids);
        for chunk in ids.chunks(CONFIG_COMMANDS_IN_FLIGHT_MAX) {
            let results =
                join_all(chunk.iter().map(|id| self.reconcile_resource(group, *id))).await;
            done &= !results.contains(&false);
        }
        done
    }

    /// The IDs of all resources in this partition, according to either the catalog or the partition itself.
    fn all_resource_ids(&self, group: &Group) -> BTreeSet<ResourceId> {
        let here = group.read(|partition| partition.resource_ids());
        let mut ids = self
            .catalog()
            .read(|catalog| catalog.resource_ids_in(group.id()));
        ids.extend(here);
        ids
    }

    async fn reconcile_resource(&self, group: &Group, id: ResourceId) -> bool {
        let current_version = group.read(|partition| partition.config_version_of(id));
        let correction = |catalog: &levada_engine::Catalog| {
            catalog.reconcile_command(id, group.id(), current_version)
        };
        match self.catalog().read(correction) {
            Some(command) => self.write(group.id(), command).await.is_ok(),
            None => true,
        }
    }

    /// Configures one resource in a partition from its catalog row, regardless of the version that the partition has.
    ///
    /// # Errors
    /// [`RouteError::NoSuchQueue`] if no resource has this ID.
    #[boxed]
    pub async fn configure_resource(
        &self,
        id: ResourceId,
        partition: PartitionId,
    ) -> Result<(), RouteError> {
        let command = self.catalog().read(|catalog| catalog.configuration(id));
        let command = command.ok_or(RouteError::NoSuchQueue)?;
        self.write(partition, command).await.map(|_| ())
    }
}
