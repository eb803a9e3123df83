//! Numeric IDs of nodes, partitions and queues, and the receipt that identifies a claim.

use std::fmt;

macro_rules! id {
    ($(#[$doc:meta])* $name:ident($inner:ty), $prefix:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }
    };
}

id! {
    /// A node's ID: a random number generated when its data directory is created. A node that loses its directory gets
    /// a new ID.
    NodeId(u64), "n"
}
id! {
    /// A partition: one Raft group. Partition 0 is the catalog.
    PartitionId(u32), "p"
}
id! {
    /// A queue, stream, shard, table or topic. The catalog assigns all from one counter, and never reuses one.
    ResourceId(u64), "q"
}

impl ResourceId {
    /// Marks the ID of an implicit queue. The catalog's counter never gets this far.
    const IMPLICIT: u64 = 1 << 62;

    /// A subscription's implicit queue. It has no catalog row, and exists in a partition only while it holds messages.
    pub const fn implicit(subscription: u64) -> Self {
        Self(subscription | Self::IMPLICIT)
    }

    /// The subscription, if this is its implicit queue.
    pub const fn subscription(self) -> Option<u64> {
        if self.0 / Self::IMPLICIT == 1 {
            Some(self.0 - Self::IMPLICIT)
        } else {
            None
        }
    }

    /// The ID that the catalog assigned: the queue's own, or the subscription's for an implicit queue.
    #[must_use]
    pub fn assigned(self) -> Self {
        self.subscription().map_or(self, Self)
    }
}

impl PartitionId {
    /// The catalog's partition, which is replicated to every node.
    pub const CATALOG: Self = Self(0);
}

/// Identifies one claim on one message. A receipt handle encodes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Receipt {
    /// The partition that holds the message.
    pub partition: PartitionId,
    /// The queue that holds the message.
    pub queue: ResourceId,
    /// The message's position in the queue's log within that partition.
    pub position: u64,
    /// The message's receive count at the time of this claim, starting at 1.
    pub generation: u32,
}
