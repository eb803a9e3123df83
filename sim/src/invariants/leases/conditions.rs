//! A conditional write succeeds if and only if its condition holds, and produces the requested state. A query by owner
//! returns only that owner's leases.

use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::lease_event::{Call, LeaseEvent, Response, Write};

pub(super) struct Conditions;

impl Invariant for Conditions {
    fn description(&self) -> &'static str {
        "a conditional write is done if its condition holds, and not else"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let Event::Lease(LeaseEvent::Completed {
            request, response, ..
        }) = event
        else {
            return Ok(());
        };
        let fits = match (request, response) {
            (Call::Write(_, write), Response::WrittenOver(before)) => {
                write.condition_holds(before.as_ref())
            }
            (Call::Write(_, write), Response::ConditionFailed(lease)) => {
                !write.condition_holds(lease.as_ref())
            }
            (Call::Write(number, write), Response::Written(after)) => {
                let matches_request = match *write {
                    Write::Checkpoint { owner, position } => {
                        (after.owner, after.checkpoint) == (owner, position)
                    }
                    _ => write.tenure() == Some((after.owner, after.counter)),
                };
                after.number == *number && matches_request
            }
            (Call::Read(number), Response::Found(found)) => {
                found.len() <= 1 && found.iter().all(|lease| lease.number == *number)
            }
            (Call::QueryByOwner(owner), Response::Found(found)) => {
                found.iter().all(|lease| lease.owner == *owner)
            }
            (Call::Scan, Response::Found(_)) => true,
            _ => false,
        };
        fits.then_some(())
            .ok_or_else(|| format!("{request:?} was answered {response:?}"))
    }
}
