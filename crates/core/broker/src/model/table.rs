//! A table, parsed from its catalog row.

use levada_engine::proto::TableRow;
use levada_types::{AccountId, PartitionId, Region};

/// First character of the name of an internal table.
pub(crate) const INTERNAL_PREFIX: char = ':';

/// An immutable snapshot of a table's definition.
#[derive(Clone, Debug)]
pub struct Table {
    /// The catalog row.
    pub row: TableRow,
    /// The owning account.
    pub account: AccountId,
    /// The region.
    pub region: Region,
}

impl Table {
    /// Parses a catalog row. Returns `None` for an invalid account or region, which writers never store.
    pub fn from_row(row: TableRow) -> Option<Self> {
        Some(Self {
            account: row.account.parse().ok()?,
            region: row.region.parse().ok()?,
            row,
        })
    }

    /// The partition that stores the table's items.
    pub fn partition(&self) -> PartitionId {
        PartitionId(self.row.partition)
    }
}

/// Whether this is the name of an internal table.
pub(crate) fn is_internal(name: &str) -> bool {
    name.starts_with(INTERNAL_PREFIX)
}
