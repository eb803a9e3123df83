//! Makes a partition agree with the catalog: the queues, shards, tables and topics in it, all known by number, are
//! configured as their rows say, and deleted ones are dropped.

use std::collections::BTreeSet;

use futures::future::join_all;
use levada_replica::Group;
use levada_types::{LogId, PartitionId, QueueId, boxed};

use crate::partition::Pending;
use crate::{RouteError, Router};

/// Corrections that are proposed concurrently, so that they share a log entry and a sync.
const CORRECTIONS_IN_FLIGHT_MAX: usize = 64;

impl Router {
    /// At the leader: compares the partition with the catalog, in full or where the catalog has changed, and corrects
    /// it. Returns false if a correction failed.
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

    /// The numbers of all that has a part in this partition, by the catalog or by the partition itself.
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

    /// Configures one number in a partition as the catalog says, whatever version the partition has.
    ///
    /// # Errors
    /// [`RouteError::NoSuchQueue`] if nothing has the number.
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
