//! Adds partitions to a standard queue or topic. Partitions are never removed or reordered, so messages and receipt
//! handles stay valid.

use levada_types::ResourceId;

use super::{Catalog, Name, is_fifo};
use crate::effects::Effects;
use crate::proto::{AddPartitions, CatalogError};

impl Catalog {
    /// The partitions of a queue or topic, if more can be added. A FIFO queue or topic cannot grow, because its message
    /// groups would map to different partitions.
    pub fn growable_partitions(&self, id: ResourceId) -> Option<&[u32]> {
        match self.queue(id) {
            Some(row) => (!is_fifo(row) && row.subscription == 0).then_some(&row.partitions),
            None => self
                .topic(id.0)
                .filter(|row| !row.name.ends_with(".fifo"))
                .map(|row| &row.partitions[..]),
        }
    }

    pub(super) fn add_partitions(
        &mut self,
        command: AddPartitions,
        effects: &mut Effects,
    ) -> Result<(), CatalogError> {
        let id = ResourceId(command.id);
        let current = self
            .growable_partitions(id)
            .ok_or(CatalogError::NoSuchQueue)?;
        if current.len() != command.if_partition_count as usize {
            return Err(CatalogError::Changed);
        }
        let mut added = command.partitions;
        added.sort_unstable();
        added.dedup();
        added.retain(|partition| !current.contains(partition));
        self.adjust_resource_counts(&added, true);
        effects.catalog_queues.push(id);
        if let Some(row) = self.queues.get_mut(&id.0) {
            row.partitions.extend(added);
            row.version += 1;
            let name = Name::from_row(row);
            self.bump_redrive_source_versions(&name, effects);
        } else if let Some(topic) = self.topics.rows.get_mut(&id.0) {
            topic.row.partitions.extend(added);
            topic.row.version += 1;
        }
        Ok(())
    }
}
