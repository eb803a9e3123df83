//! A topic, parsed from its catalog row.

use levada_engine::proto::TopicRow;
use levada_types::{AccountId, PartitionId, Region};

/// One version of one topic; replaced as a whole when the catalog changes.
#[derive(Clone, Debug)]
pub struct Topic {
    /// The catalog's row.
    pub row: TopicRow,
    /// The account that owns it.
    pub account: AccountId,
    /// The region it was made in.
    pub region: Region,
    pub(crate) partitions: Vec<PartitionId>,
}

impl Topic {
    /// Its ARN.
    pub fn arn(&self) -> String {
        let (region, account, name) = (&self.region, self.account, &self.row.name);
        let partition = region.partition();
        format!("arn:{partition}:sns:{region}:{account}:{name}")
    }

    /// From the catalog's row; `None` if its names are not valid, which whoever writes rows prevents.
    pub fn from_row(row: TopicRow) -> Option<Self> {
        Some(Self {
            account: row.account.parse().ok()?,
            region: row.region.parse().ok()?,
            partitions: row.partitions.iter().copied().map(PartitionId).collect(),
            row,
        })
    }

    /// First in, first out.
    pub fn is_fifo(&self) -> bool {
        self.row.name.ends_with(".fifo")
    }

    /// The partitions that hold its parts.
    pub fn partitions(&self) -> &[PartitionId] {
        &self.partitions
    }
}
