//! Each Raft vote elects at most one leader: a single process of the node that the vote names.
//!
//! Votes are ordered by term and then by node, so one term can have two leaders. The leader with the lower vote gets no
//! majority for later writes; the other invariants verify that this loses no data.

use std::collections::BTreeMap;

use levada_types::{NodeId, PartitionId};

use super::{Invariant, Verdict};
use crate::event::Event;
use crate::net::MachineId;

#[derive(Default)]
pub(super) struct Leaders {
    /// The leader's machine and boot count, by partition and vote.
    winners: BTreeMap<(PartitionId, u64, NodeId), (MachineId, u64)>,
}

impl Invariant for Leaders {
    fn description(&self) -> &'static str {
        "a vote is won once"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let Event::Replica {
            machine,
            boot,
            partition,
            leads_by_vote: Some((term, node)),
            ..
        } = event
        else {
            return Ok(());
        };
        let now = (*machine, *boot);
        let first = *self
            .winners
            .entry((*partition, *term, *node))
            .or_insert(now);
        if first == now {
            return Ok(());
        }
        Err(format!(
            "{partition} is led in term {term} by {node}, which is machine {machine} in its life {boot}, and was \
             machine {} in its life {}",
            first.0, first.1
        ))
    }
}
