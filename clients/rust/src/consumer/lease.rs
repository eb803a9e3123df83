//! A lease: the owner of a shard and its checkpoint. No I/O.

use crate::hash::HashRange;
use crate::position::Checkpoint;
use crate::shards::Shard;

/// A row of the lease table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Lease {
    /// The shard's id.
    pub(crate) key: String,
    /// The worker that reads it.
    pub(crate) owner: Option<String>,
    /// Incremented by every write. A lease whose counter stops changing has expired.
    pub(crate) counter: u64,
    pub(crate) checkpoint: Checkpoint,
    /// The number of owner changes since the last checkpoint.
    pub(crate) owner_switches: u64,
    pub(crate) parents: Vec<String>,
    pub(crate) children: Vec<String>,
    /// Missing in rows of older libraries.
    pub(crate) range: Option<HashRange>,
}

impl Lease {
    /// Creates an unowned lease.
    pub(crate) fn new(shard: &Shard, checkpoint: Checkpoint) -> Self {
        Self {
            key: shard.id.to_string(),
            owner: None,
            counter: 0,
            checkpoint,
            owner_switches: 0,
            parents: shard.parents.clone(),
            children: Vec::new(),
            range: Some(shard.range),
        }
    }

    /// Whether the shard is processed to its end.
    pub(crate) fn ended(&self) -> bool {
        self.checkpoint == Checkpoint::ShardEnd
    }
}

/// An update to a lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    /// This worker acquires the lease.
    Take,
    /// The owner's heartbeat.
    Renew,
    /// Records are processed up to this checkpoint.
    Checkpoint(Checkpoint),
    /// The shard is fully processed and has these children. The lease is released.
    End(Vec<String>),
    /// The owner releases the lease.
    Release,
}

impl Change {
    /// Returns the lease after `worker` has applied this change.
    pub(crate) fn apply(&self, lease: &Lease, worker: &str) -> Lease {
        let mut next = lease.clone();
        next.counter = next.counter.saturating_add(1);
        match self {
            Self::Take => {
                let switches = lease.owner.as_deref() != Some(worker);
                next.owner_switches += u64::from(switches);
                next.owner = Some(worker.to_owned());
            }
            Self::Renew => {}
            Self::Checkpoint(checkpoint) => {
                next.checkpoint = checkpoint.clone();
                next.owner_switches = 0;
            }
            Self::End(children) => {
                next.checkpoint = Checkpoint::ShardEnd;
                next.owner_switches = 0;
                next.children.clone_from(children);
                next.owner = None;
            }
            Self::Release => next.owner = None,
        }
        next
    }
}
