//! A topic, parsed from its catalog row.

use levada_engine::proto::TopicRow;
use levada_types::{AccountId, PartitionId, Region};

/// An immutable snapshot of a topic's definition.
#[derive(Clone, Debug)]
pub struct Topic {
    /// The catalog row.
    pub row: TopicRow,
    /// The owning account.
    pub account: AccountId,
    /// The region.
    pub region: Region,
    pub(crate) partitions: Vec<PartitionId>,
}

impl Topic {
    /// Formats the topic's ARN.
    pub fn arn(&self) -> String {
        let (region, account, name) = (&self.region, self.account, &self.row.name);
        let partition = region.partition();
        format!("arn:{partition}:sns:{region}:{account}:{name}")
    }

    /// Parses a catalog row. Returns `None` for an invalid account or region, which writers never store.
    pub fn from_row(row: TopicRow) -> Option<Self> {
        Some(Self {
            account: row.account.parse().ok()?,
            region: row.region.parse().ok()?,
            partitions: row.partitions.iter().copied().map(PartitionId).collect(),
            row,
        })
    }

    /// Whether this is a FIFO topic.
    pub fn is_fifo(&self) -> bool {
        self.row.name.ends_with(".fifo")
    }

    /// Whether the topic may deliver a message later, in a fan-out or through a subscription's backlog. A FIFO topic may
    /// not, because both reorder messages.
    pub fn can_defer_delivery(&self) -> bool {
        !self.is_fifo()
    }

    /// The partitions that store the topic's messages.
    pub fn partitions(&self) -> &[PartitionId] {
        &self.partitions
    }
}
