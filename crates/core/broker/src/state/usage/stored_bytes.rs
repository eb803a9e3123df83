//! The result of measuring the storage usage of all accounts.

use std::collections::BTreeMap;

use levada_types::AccountId;

/// The bytes that accounts store, with each replicated byte counted once.
#[derive(Debug, Default)]
pub struct StoredBytes {
    /// The bytes of each account. Accounts that store nothing are omitted.
    pub accounts: BTreeMap<AccountId, u64>,
    /// The size of each account's tables, counting at most [`Self::SMALL_TABLE_BYTES_MAX`] per table.
    pub small_tables: BTreeMap<AccountId, u64>,
    /// The number of partitions whose leader did not respond. Their last known sizes are included.
    pub unmeasured_partitions: usize,
    /// The number of partitions that have no last known size and count as empty. `None` until the catalog has caught up
    /// after a start.
    pub unknown_partitions: Option<usize>,
}

impl StoredBytes {
    /// The size up to which a table is assumed to contain only the checkpoints of stream consumers.
    pub const SMALL_TABLE_BYTES_MAX: u64 = 8 * 1024 * 1024;
}
