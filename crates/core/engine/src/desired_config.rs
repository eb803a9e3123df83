//! The desired configuration of each queue, shard, table and topic in a partition, by resource ID.
//!
//! All four kinds share one ID sequence, but each has its own configure command. This module lets callers reconcile
//! partitions with the catalog without distinguishing the kinds.

use std::collections::BTreeSet;

use levada_types::{PartitionId, ResourceId};

use crate::config::{queue_config_of, shard_config_of, table_config_of, topic_config_of};
use crate::proto::{
    ConfigureQueue, ConfigureShard, ConfigureTable, ConfigureTopic, DropResource, QueueRow,
    ShardRow, StreamRow, TableRow, TopicRow, command,
};
use crate::{Catalog, Partition};

/// A row of the catalog that partitions are configured from.
enum ResourceRow<'a> {
    Queue(&'a QueueRow),
    Shard(&'a StreamRow, &'a ShardRow),
    Table(&'a TableRow),
    Topic(&'a TopicRow),
}

impl ResourceRow<'_> {
    fn version(&self) -> u64 {
        match self {
            Self::Queue(row) => row.version,
            Self::Shard(stream, _) => stream.shards_version,
            Self::Table(row) => row.config_version,
            Self::Topic(row) => row.version,
        }
    }

    fn is_stored_in(&self, partition: PartitionId) -> bool {
        match self {
            Self::Queue(row) => row.partitions.contains(&partition.0),
            Self::Shard(_, shard) => shard.partition == partition.0,
            Self::Table(row) => row.partition == partition.0,
            Self::Topic(row) => row.partitions.contains(&partition.0),
        }
    }

    fn configure_command(&self, catalog: &Catalog) -> command::Kind {
        match self {
            Self::Queue(row) => command::Kind::ConfigureQueue(ConfigureQueue {
                config: Some(queue_config_of(row, catalog, row.partitions.len())),
            }),
            Self::Shard(stream, shard) => command::Kind::ConfigureShard(ConfigureShard {
                config: Some(shard_config_of(stream, shard)),
            }),
            Self::Table(row) => command::Kind::ConfigureTable(ConfigureTable {
                config: Some(table_config_of(row)),
            }),
            Self::Topic(row) => command::Kind::ConfigureTopic(ConfigureTopic {
                config: Some(topic_config_of(row)),
            }),
        }
    }
}

impl Catalog {
    fn resource_row(&self, number: ResourceId) -> Option<ResourceRow<'_>> {
        let shard = || {
            self.shard_of(number)
                .map(|(stream, shard)| ResourceRow::Shard(stream, shard))
        };
        self.queue(number)
            .map(ResourceRow::Queue)
            .or_else(shard)
            .or_else(|| self.table(number.0).map(ResourceRow::Table))
            .or_else(|| self.topic(number.0).map(ResourceRow::Topic))
    }

    /// The command that configures a partition from the row with this ID; `None` if there is no such row.
    pub fn configuration(&self, number: ResourceId) -> Option<command::Kind> {
        Some(self.resource_row(number)?.configure_command(self))
    }

    /// The command that reconciles a partition with this catalog; `None` if it is up to date. `current_version` is the
    /// partition's configuration version for the resource, if any.
    pub fn reconcile_command(
        &self,
        number: ResourceId,
        partition: PartitionId,
        current_version: Option<u64>,
    ) -> Option<command::Kind> {
        match self.resource_row(number) {
            Some(row) => {
                let is_behind =
                    current_version.is_none_or(|current_version| current_version < row.version());
                (is_behind && row.is_stored_in(partition)).then(|| row.configure_command(self))
            }
            // An ID that the local catalog has not assigned yet belongs to a newer resource, which must not be dropped.
            None => (current_version.is_some() && self.is_deleted(number)).then_some(
                command::Kind::DropResource(DropResource { resource: number.0 }),
            ),
        }
    }

    /// Whether the resource with this ID was deleted. False for an ID that the local catalog has not assigned yet.
    pub fn is_deleted(&self, number: ResourceId) -> bool {
        if let Some(subscription) = number.subscription() {
            return self.subscription(subscription).is_none()
                && self.next_queue_id().0 > subscription;
        }
        self.resource_row(number).is_none()
            && self.stream(number.0).is_none()
            && self.stream_queue(number.0).is_none()
            && self.next_queue_id() > number
    }

    /// The IDs of the queues, shards, tables and topics that are assigned to a partition.
    pub fn resource_ids_in(&self, partition: PartitionId) -> BTreeSet<ResourceId> {
        let id = partition.0;
        let queues = self.queues().filter(|row| row.partitions.contains(&id));
        let shards = self.streams().flat_map(|row| &row.shards);
        let shards = shards.filter(|shard| shard.partition == id);
        let tables = self.tables().filter(|row| row.partition == id);
        let topics = self.topics().filter(|row| row.partitions.contains(&id));
        queues
            .map(|row| row.queue)
            .chain(shards.map(|shard| shard.log))
            .chain(tables.map(|row| row.table))
            .chain(topics.map(|row| row.topic))
            .map(ResourceId)
            .collect()
    }
}

impl Partition {
    /// The IDs of the queues, shards, tables and topics in this partition.
    pub fn resource_ids(&self) -> BTreeSet<ResourceId> {
        let logs = self.queues().chain(self.shards());
        logs.chain(self.tables()).chain(self.topics()).collect()
    }

    /// The partition's configuration version for a resource; `None` if it does not have the resource.
    pub fn config_version_of(&self, number: ResourceId) -> Option<u64> {
        let shard = self.shard(number).map(|view| view.config_version);
        shard
            .or_else(|| self.table_version(number))
            .or_else(|| self.topic_version(number))
            .or_else(|| self.queue(number).map(|view| view.config_version))
    }
}
