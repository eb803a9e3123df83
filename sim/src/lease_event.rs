//! The events of the lease workload, as the invariants observe them.

use crate::net::MachineId;

/// The number of leases in the table. They are numbered from 0.
pub(crate) const LEASES: u64 = 4;
/// The counter of a newly created lease.
pub(crate) const FIRST_COUNTER: u64 = 1;

/// An observed event of the lease table.
#[derive(Clone, Debug)]
pub(crate) enum LeaseEvent {
    /// A worker sends a request.
    Started {
        /// The call number.
        call: u64,
        /// The request.
        request: Call,
    },
    /// A call returned a response.
    Completed {
        /// The call number.
        call: u64,
        /// The request.
        request: Call,
        /// The response.
        response: Response,
    },
    /// A call got no response. Its request may be applied at any later time, or never.
    NoResponse {
        /// The call number.
        call: u64,
    },
    /// A node reports that the table does not exist, although it was created and never deleted.
    NoTable {
        /// The machine that reported it.
        machine: MachineId,
    },
    /// After all faults ended, every lease was read through one machine.
    Swept {
        /// The machine.
        machine: MachineId,
    },
    /// The contents of one replica, after all faults have ended and the replicas have converged.
    Replica {
        /// The machine that hosts the replica.
        machine: MachineId,
        /// The table's items, sorted by lease number.
        items: Vec<Lease>,
        /// The index's items, sorted by lease number.
        indexed: Vec<Lease>,
    },
}

/// A worker's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    /// A conditional write of a lease.
    Write(u64, Write),
    /// A consistent read of a lease.
    Read(u64),
    /// A scan of the table.
    Scan,
    /// An index query for the leases of an owner.
    QueryByOwner(u64),
}

/// A conditional write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Write {
    /// Creates the lease with the first counter, if it does not exist.
    Create {
        /// The first owner.
        owner: u64,
    },
    /// Sets a new owner and increments the counter, if the owner and counter match.
    Take {
        /// The expected owner.
        from: u64,
        /// The expected counter.
        counter: u64,
        /// The new owner.
        owner: u64,
    },
    /// Increments the counter, if the owner and counter match.
    Renew {
        /// The expected owner.
        owner: u64,
        /// The expected counter.
        counter: u64,
    },
    /// Sets the checkpoint, if the owner matches.
    Checkpoint {
        /// The expected owner.
        owner: u64,
        /// The new checkpoint.
        position: u64,
    },
}

/// The response to a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Response {
    /// The write succeeded. Contains the previous item.
    WrittenOver(Option<Lease>),
    /// The write succeeded. Contains the resulting item.
    Written(Lease),
    /// The write's condition failed. Contains the current item.
    ConditionFailed(Option<Lease>),
    /// The result of a read, scan or query, sorted by lease number.
    Found(Vec<Lease>),
}

/// A lease as stored in the table. An owner ID identifies one tenure: a worker uses a new one each time it takes a
/// lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Lease {
    /// The lease number.
    pub(crate) number: u64,
    /// The owner ID.
    pub(crate) owner: u64,
    /// Incremented by every write except a checkpoint.
    pub(crate) counter: u64,
    /// The position that its owners have reached. Initially 0.
    pub(crate) checkpoint: u64,
}

impl Write {
    /// Whether the write's condition holds for a lease.
    pub(crate) fn condition_holds(&self, lease: Option<&Lease>) -> bool {
        match (self, lease) {
            (Self::Create { .. }, lease) => lease.is_none(),
            (_, None) => false,
            (Self::Take { from, counter, .. }, Some(lease)) => {
                (lease.owner, lease.counter) == (*from, *counter)
            }
            (Self::Renew { owner, counter }, Some(lease)) => {
                (lease.owner, lease.counter) == (*owner, *counter)
            }
            (Self::Checkpoint { owner, .. }, Some(lease)) => lease.owner == *owner,
        }
    }

    /// The result of applying the write to a lease that satisfies its condition.
    pub(crate) fn apply(&self, number: u64, lease: Option<&Lease>) -> Lease {
        let lease = lease.copied().unwrap_or(Lease {
            number,
            owner: 0,
            counter: FIRST_COUNTER - 1,
            checkpoint: 0,
        });
        let counter = lease.counter + 1;
        match *self {
            Self::Create { owner } | Self::Take { owner, .. } => Lease {
                owner,
                counter,
                ..lease
            },
            Self::Renew { .. } => Lease { counter, ..lease },
            Self::Checkpoint { position, .. } => Lease {
                checkpoint: position,
                ..lease
            },
        }
    }

    /// The owner and counter after the write. `None` if it changes neither.
    pub(crate) fn tenure(&self) -> Option<(u64, u64)> {
        match *self {
            Self::Create { owner } => Some((owner, FIRST_COUNTER)),
            Self::Take { counter, owner, .. } | Self::Renew { owner, counter } => {
                Some((owner, counter + 1))
            }
            Self::Checkpoint { .. } => None,
        }
    }
}

impl Call {
    /// The lease states that a response reveals, each valid at some time during the call. `None` is a missing lease. A
    /// successful write reveals the resulting state, and the previous one if the response contains it.
    pub(crate) fn observed_states(&self, response: &Response) -> Vec<(u64, Option<Lease>)> {
        match (self, response) {
            (Self::Write(number, write), Response::WrittenOver(before)) => vec![
                (*number, *before),
                (*number, Some(write.apply(*number, before.as_ref()))),
            ],
            (Self::Write(number, _), Response::Written(after)) => vec![(*number, Some(*after))],
            (Self::Write(number, _), Response::ConditionFailed(lease)) => vec![(*number, *lease)],
            (Self::Read(number), Response::Found(found)) => {
                vec![(*number, found.first().copied())]
            }
            (Self::Scan, Response::Found(found)) => {
                let of = |number| found.iter().find(|lease| lease.number == number).copied();
                (0..LEASES).map(|number| (number, of(number))).collect()
            }
            (_, Response::Found(found)) => {
                let found = found.iter();
                found.map(|lease| (lease.number, Some(*lease))).collect()
            }
            _ => Vec::new(),
        }
    }
}
