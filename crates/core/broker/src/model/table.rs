//! A table, parsed from its catalog row.

use levada_engine::proto::TableRow;
use levada_types::{AccountId, PartitionId, Region};

/// First character of the name of an internal table.
pub(crate) const MARK: char = ':';

/// One version of one table; replaced as a whole when the catalog changes.
#[derive(Clone, Debug)]
pub struct Table {
    /// The catalog's row.
    pub row: TableRow,
    /// The account that owns it.
    pub account: AccountId,
    /// The region it was made in.
    pub region: Region,
}

impl Table {
    /// From the catalog's row; `None` if its names are not valid, which whoever writes rows prevents.
    pub fn from_row(row: TableRow) -> Option<Self> {
        Some(Self {
            account: row.account.parse().ok()?,
            region: row.region.parse().ok()?,
            row,
        })
    }

    /// The partition that holds its items.
    pub fn partition(&self) -> PartitionId {
        PartitionId(self.row.partition)
    }
}

/// Whether a table is one of the broker's own.
pub(crate) fn is_own(name: &str) -> bool {
    name.starts_with(MARK)
}
