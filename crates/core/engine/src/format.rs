//! Partition formats. A format determines how a partition applies commands and encodes its snapshot.
//!
//! A partition starts in format 1. Its leader raises the format with a command once every member supports the next one,
//! so that replicas of different versions derive the same state from the same log. A version reads every format up to
//! its newest, and rejects snapshots of a later one.

/// The newest format that this version supports.
pub const FORMAT: u32 = 10;
/// The first format with `SealTails` and `Receive::conserves_memory`.
pub const FORMAT_MEMORY: u32 = 10;
/// The first format that version 0.4.0 cannot read. It changes no command, and marks the end of the rollback window.
pub const FORMAT_PAGES: u32 = 9;
/// The oldest format in which a node serves requests: that of the previous release. Older data is migrated first, so only
/// the engine, which replays old logs, knows the rules of earlier formats.
pub const FORMAT_MIN: u32 = 8;

/// The format of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Format(u32);

impl Format {
    /// The format of a new partition.
    pub(crate) const FIRST: Self = Self(1);

    /// The format with this number, if this version supports it.
    pub(crate) fn from_number(number: u64) -> Option<Self> {
        let number = u32::try_from(number).ok()?;
        (Self::FIRST.0..=FORMAT)
            .contains(&number)
            .then_some(Self(number))
    }

    pub(crate) fn number(self) -> u32 {
        self.0
    }

    /// Whether a message whose claim ended without a delete is redelivered after the waiting messages, and a dead
    /// letter carries the time of its first receive.
    pub(crate) fn requeues_at_back(self) -> bool {
        self.0 >= 2
    }

    /// Whether a FIFO topic detects a retried publish after its deduplication scope has changed.
    pub(crate) fn deduplicates_topics_across_scopes(self) -> bool {
        self.0 >= 6
    }

    /// Whether a claim records that a client set its visibility timeout, so that automatic renewals preserve it.
    pub(crate) fn has_claim_renewals(self) -> bool {
        self.0 >= 6
    }

    /// Whether a short claim at the receive limit is extended until its delivery is confirmed (`hold.rs`), and retried
    /// receive attempts are counted (`fifo/resolve.rs`).
    pub(crate) fn has_claim_releases(self) -> bool {
        self.0 >= 7
    }

    /// Whether a catalog at its size limit still accepts IAM changes, and writes that make a value smaller.
    pub(crate) fn has_catalog_reserve(self) -> bool {
        self.0 >= 6
    }

    /// Whether shards can move blocks to an object store.
    pub(crate) fn has_tiering(self) -> bool {
        self.0 >= 4
    }

    /// Whether a FIFO queue detects a retried send after its deduplication scope has changed.
    pub(crate) fn deduplicates_across_scopes(self) -> bool {
        self.0 >= 5
    }
}
