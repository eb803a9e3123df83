//! Makes partitions that were captured at different times consistent, before a new cluster starts on them.
//!
//! A running cluster assumes that no partition ever moves back in time. These functions reestablish the invariants that
//! depend on that. They run offline, on the only replica, so they bypass the log.

use std::collections::BTreeMap;

use levada_types::{PartitionId, ResourceId, Timestamp};

use super::Partition;
use crate::{BlockRef, Catalog, Effects, SealedBlock};

/// After a restore, resource IDs and the log positions of queues, topics and lost shards restart at the current time in
/// milliseconds multiplied by this factor. No counter advances that fast, so the result exceeds every value that the
/// lost cluster used, even after an earlier restore.
const POSITIONS_PER_MS: u64 = 1_000;

/// An inconsistency in a partition that an operator should know about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inconsistency {
    /// Another partition had delivered messages that this one lacks.
    TransfersLost {
        /// The partition that sent the messages.
        source: PartitionId,
        /// An upper bound of the number of messages.
        count: u64,
    },
    /// This partition has messages that the source has no record of sending, and may send again.
    TransfersRepeated {
        /// The partition that sent the messages.
        source: PartitionId,
        /// An upper bound of the number of messages.
        count: u64,
    },
    /// A resource is newer than the catalog. Its name and account are unknown, so it was dropped.
    Orphaned(ResourceId),
    /// A resource was deleted or reconfigured after the catalog was captured, and was reverted to the catalog's
    /// configuration.
    Reverted(ResourceId),
}

impl Partition {
    /// Reconciles all partitions of a cluster with each other and with the catalog. `is_cut` means that they come from
    /// a point-in-time consistent backup (ADR 16).
    pub fn reconcile(partitions: &mut [Self], is_cut: bool) -> Vec<(PartitionId, Inconsistency)> {
        let mut found = reconcile_transfers(partitions);
        let Some(mut catalog) = partitions.iter_mut().find_map(|p| p.catalog.take()) else {
            return found;
        };
        let now = partitions.iter().map(|p| p.at).max().unwrap_or_default();
        // In a consistent backup, a missing shard had not been created yet, so it starts at position 1. Otherwise it
        // may have been lost, so it starts beyond any position that a consumer's checkpoint can refer to.
        let missing_start = match is_cut {
            true => 1,
            false => now.as_millis().saturating_mul(POSITIONS_PER_MS),
        };
        let highest = partitions
            .iter()
            .filter_map(Self::highest_resource_id)
            .max();
        for partition in partitions.iter_mut() {
            for (id, shard) in partition.shards.iter() {
                catalog.clamp_queue_start_positions(*id, shard.log.next_position());
            }
            let conformed = partition.reconcile_with_catalog(&catalog, missing_start);
            found.extend(conformed.into_iter().map(|each| (partition.id, each)));
        }
        // Reserves the IDs of orphaned resources, so that a new resource cannot inherit their tombstones or pending
        // transfers.
        catalog.reserve_ids_through(highest.unwrap_or(ResourceId(0)));
        if let Some(owner) = partitions.iter_mut().find(|p| p.id == PartitionId::CATALOG) {
            owner.catalog = Some(catalog);
        }
        found
    }

    /// Ensures that the new cluster reuses no sequence number or receipt handle of the lost one, which ran until `now` at most.
    /// Returns the blocks that the caller must store.
    pub fn start_epoch(partitions: &mut [Self], now: Timestamp) -> Vec<(PartitionId, SealedBlock)> {
        let now = partitions
            .iter()
            .map(|p| p.at.plus_millis(1))
            .fold(now, Ord::max);
        let first = now.as_millis().saturating_mul(POSITIONS_PER_MS);
        let (mut sealed, mut shard_ends) = (Vec::new(), BTreeMap::new());
        for partition in partitions.iter_mut() {
            let mut effects = Effects::default();
            let queues = partition
                .queues
                .all_mut()
                .values_mut()
                .map(|queue| &mut queue.log);
            for log in queues.chain(
                partition
                    .topics
                    .all_mut()
                    .values_mut()
                    .map(|topic| &mut topic.log),
            ) {
                log.skip_to(first, &mut effects);
            }
            sealed.extend(
                effects
                    .sealed
                    .into_iter()
                    .map(|block| (partition.id, block)),
            );
            shard_ends.extend(
                partition
                    .shards
                    .iter()
                    .map(|(id, shard)| (id.0, shard.log.next_position())),
            );
        }
        if let Some(catalog) = partitions.iter_mut().find_map(|p| p.catalog.as_mut()) {
            catalog.start_epoch(now, &shard_ends);
            // A recreated queue must not accept the receipt handles of one that was created after the backup.
            catalog.reserve_ids_through(ResourceId(first));
        }
        sealed
    }

    /// Removes an unreadable block and its messages, which would otherwise block readers, transfers and snapshots.
    /// Returns the number of records.
    pub fn discard_block(&mut self, block: BlockRef) -> u64 {
        let id = block.queue;
        if let Some(table) = self.tables.get_mut(&id) {
            return table.blobs.discard_block(block.first);
        }
        let log = self
            .queues
            .get_mut(&id)
            .map(|queue| &mut queue.log)
            .or(self.shards.get_mut(&id).map(|shard| &mut shard.log))
            .or(self.topics.get_mut(&id).map(|topic| &mut topic.log));
        let Some((positions, records)) = log.and_then(|log| log.discard_block(block.first)) else {
            return 0;
        };
        self.transfers.drop_items_at(id, &positions);
        if let Some(topic) = self.topics.get_mut(&id) {
            topic
                .fan_outs
                .all_mut()
                .retain(|position, _| !positions.contains(position));
        }
        if let Some(queue) = self.queues.get_mut(&id) {
            queue.discard(self.at, &mut Effects::default(), &positions);
        }
        self.reschedule(id);
        records
    }

    /// Deletes the messages and blobs that are missing from a block because it was compacted after this state was
    /// captured, as on a node with a full disk. Returns the number of deleted blobs. They count as lost, because they
    /// may have been overwritten rather than deleted.
    pub fn adopt_compacted_block(
        &mut self,
        block: BlockRef,
        records: &[(u64, bytes::Bytes)],
    ) -> u64 {
        let present: Vec<_> = records.iter().map(|(position, _)| *position).collect();
        if let Some(table) = self.tables.get_mut(&block.queue) {
            return table.blobs.adopt_compacted_block(block.first, &present);
        }
        let Some(queue) = self.queues.get_mut(&block.queue) else {
            return 0;
        };
        for deleted in queue.log.retain_in_block(block.first, &present) {
            self.transfers.drop_items_at(block.queue, &deleted);
            queue.discard(self.at, &mut Effects::default(), &deleted);
        }
        self.reschedule(block.queue);
        0
    }

    /// The highest resource id that the partition refers to.
    fn highest_resource_id(&self) -> Option<ResourceId> {
        let destinations = self.outbox_destinations().into_iter();
        let items = destinations.flat_map(|to| self.outbox(to, usize::MAX));
        let ids = self
            .resource_ids()
            .into_iter()
            .chain(self.dropped.keys().copied());
        ids.chain(items.map(|item| item.to_queue))
            .map(ResourceId::assigned)
            .max()
    }

    /// Creates, reconfigures and drops resources to match the catalog. A missing open shard is created starting at
    /// `missing_start`.
    fn reconcile_with_catalog(
        &mut self,
        catalog: &Catalog,
        missing_start: u64,
    ) -> Vec<Inconsistency> {
        let mut found = Vec::new();
        let desired = catalog.resource_ids_in(self.id);
        let is_subscribed = |id: &ResourceId| catalog.implicit_queue(*id).is_some();
        // The catalog may predate an Unsubscribe, so remove the tombstones of delivery queues whose subscriptions it
        // still has.
        self.dropped.all_mut().retain(|id, _| !is_subscribed(id));
        self.dropped_order.retain(|(_, id)| !is_subscribed(id));
        for id in self
            .resource_ids()
            .difference(&desired)
            .filter(|id| !is_subscribed(id))
        {
            found.extend((!catalog.is_deleted(*id)).then_some(Inconsistency::Orphaned(*id)));
            self.drop_resource(*id, &mut Effects::default());
        }
        for id in desired {
            let (version, was_dropped) = (self.config_version_of(id), self.was_dropped(id));
            self.force_configuration(catalog, id);
            if catalog
                .reconcile_command(id, self.id, self.config_version_of(id))
                .is_some()
            {
                // An uncommitted catalog entry gave the id to a resource of another kind.
                found.push(Inconsistency::Orphaned(id));
                self.drop_resource(id, &mut Effects::default());
                self.force_configuration(catalog, id);
            } else if was_dropped || version > self.config_version_of(id) {
                found.push(Inconsistency::Reverted(id));
            }
            if version.is_none()
                && let Some((_, row)) = catalog.shard_of(id)
                && let Some(shard) = self.shards.get_mut(&id)
            {
                shard.start_at(match row.end {
                    0 => missing_start,
                    end => end,
                });
            }
        }
        found
    }

    /// Applies the catalog's configuration, even if the partition has a later one.
    fn force_configuration(&mut self, catalog: &Catalog, id: ResourceId) {
        if let Some(at) = self.dropped.remove(&id) {
            self.dropped_order.remove(&(at, id));
        }
        if let Some(queue) = self.queues.get_mut(&id) {
            queue.config.version = 0;
        } else if let Some(shard) = self.shards.get_mut(&id) {
            (shard.config.version, shard.config.closed) = (0, false);
        } else if let Some(table) = self.tables.get_mut(&id) {
            table.config.version = 0;
        } else if let Some(topic) = self.topics.get_mut(&id) {
            topic.config.version = 0;
        }
        if let Some(command) = catalog.configuration(id) {
            // The effects can be ignored: at startup, a node deletes the blocks that its checkpoint does not reference.
            self.apply_command(command, &mut Effects::default());
        }
    }
}

/// Lowers each partition's high-water mark of received outbox items to the last sequence number that the sending
/// partition has assigned. Otherwise the receiver would discard the sender's next items as duplicates.
fn reconcile_transfers(partitions: &mut [Partition]) -> Vec<(PartitionId, Inconsistency)> {
    let mut sent = BTreeMap::new();
    for source in partitions.iter() {
        for (to, acknowledged_through) in source.transfers.acknowledged_through() {
            sent.insert(
                (source.id, to),
                (acknowledged_through, source.transfers.last_item_number(to)),
            );
        }
    }
    // A partition that was lost entirely (it has no timestamp) is reported separately, so its transfers are not
    // reported here.
    let sources: Vec<_> = partitions
        .iter()
        .map(|p| (p.id, p.at == Timestamp::ZERO))
        .collect();
    let mut found = Vec::new();
    for to in partitions {
        for &(source, is_source_empty) in &sources {
            let (acknowledged_through, last) =
                sent.get(&(source, to.id)).copied().unwrap_or_default();
            let applied = to.transfers.applied_from(source);
            if applied > last {
                to.transfers.set_applied(source, last);
                if !is_source_empty {
                    let count = applied - last;
                    found.push((to.id, Inconsistency::TransfersRepeated { source, count }));
                }
            } else if acknowledged_through > applied && to.at != Timestamp::ZERO {
                let count = acknowledged_through - applied;
                found.push((to.id, Inconsistency::TransfersLost { source, count }));
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::{self, Command, Proposal, SetStream, ShardRow, StreamRow, catalog, command};

    /// Reconciles a catalog with a partition that lacks its only shard, and returns the shard's first position.
    fn start_of_missing_shard(is_cut: bool) -> u64 {
        let row = Some(StreamRow {
            account: "000000000000".into(),
            region: "eu-west-3".into(),
            name: "orders".into(),
            shards: vec![ShardRow {
                partition: 1,
                ..ShardRow::default()
            }],
            ..StreamRow::default()
        });
        let kind = Some(catalog::Kind::SetStream(SetStream { row, if_version: 0 }));
        let kind = Some(command::Kind::Catalog(Box::new(proto::Catalog { kind })));
        let proposal = Proposal {
            commands: vec![Command { kind }],
            ..Proposal::default()
        };
        let mut partitions = [0, 1].map(|id| crate::testing::new_partition(PartitionId(id)));
        partitions[0].apply(Timestamp::from_millis(7), proposal, &mut Effects::default());
        assert_eq!(Partition::reconcile(&mut partitions, is_cut), []);
        let shard = partitions[1].shards.values().next().unwrap();
        shard.log.next_position()
    }

    #[test]
    fn missing_shard_starts_at_a_high_position_unless_the_backup_is_consistent() {
        assert_eq!(start_of_missing_shard(true), 1);
        assert_eq!(start_of_missing_shard(false), 7 * POSITIONS_PER_MS);
    }
}
