//! Reconciles a partition with the catalog: configures its queues, shards, tables and topics according to their catalog
//! rows, and drops deleted ones.

use std::collections::BTreeSet;

use futures::future::join_all;
use levada_replica::Group;
use levada_types::{LogId, PartitionId, QueueId, boxed};

use crate::partition::Pending;
use crate::{RouteError, Router};

/// Corrections that are proposed concurrently, so that they share a log entry and a sync.
const CORRECTIONS_IN_FLIGHT_MAX: usize = 64;

impl Router {
    /// On the leader: reconciles the partition with the catalog, either fully or only for the changed resources.
    /// Returns false if a correction failed.
    #[boxed]
    pub async fn bring_up(&self, group: &Group, pending: &Pending) -> bool {
        let numbers = if pending.all {
            self.all_numbers(group)
        } else {
            pending.numbers.clone()
        };
        let mut done = true;
        let numbers = Vec::from_iter(numbers);
        for chunk in numbers.chunks(CORRECTIONS_IN_FLIGHT_MAX) {
            let results = join_all(
                chunk
                    .iter()
                    .map(|number| self.bring_number_up(group, *number)),
            )
            .await;
            done &= !results.contains(&false);
        }
        done
    }

    /// The IDs of all resources in this partition, according to either the catalog or the partition itself.
    fn all_numbers(&self, group: &Group) -> BTreeSet<LogId> {
        let here = group.read(|partition| partition.numbers());
        let mut numbers = self
            .catalog()
            .read(|catalog| catalog.numbers_in(group.id()));
        numbers.extend(here);
        numbers
    }

    async fn bring_number_up(&self, group: &Group, number: LogId) -> bool {
        let have = group.read(|partition| partition.version_of(number));
        let lacks =
            |catalog: &levada_engine::Catalog| catalog.command_towards(number, group.id(), have);
        match self.catalog().read(lacks) {
            Some(command) => self.write(group.id(), command).await.is_ok(),
            None => true,
        }
    }

    /// Configures one resource in a partition from its catalog row, regardless of the version that the partition has.
    ///
    /// # Errors
    /// [`RouteError::NoSuchQueue`] if no resource has this ID.
    #[boxed]
    pub async fn configure(
        &self,
        number: QueueId,
        partition: PartitionId,
    ) -> Result<(), RouteError> {
        let command = self.catalog().read(|catalog| catalog.configuration(number));
        let command = command.ok_or(RouteError::NoSuchQueue)?;
        self.write(partition, command).await.map(|_| ())
    }
}
