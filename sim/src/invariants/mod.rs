//! The invariants that must hold under any faults, one per file. Each observes every event in order, and runs a final
//! check after all faults have ended and every queue is empty.

mod acknowledged_sends;
mod claims;
mod commits;
mod deduplication;
mod deletes;
mod group_order;
mod keys;
mod leaders;
mod leases;
mod phantoms;
mod progress;
mod rejected_sends;
mod replicas;
mod stream;
mod topics;
mod transfers;
mod true_time;

use crate::event::Event;

/// The result of a check. The error describes the violation.
pub(crate) type Verdict = Result<(), String>;

/// A property that is checked against the event history.
pub(crate) trait Invariant {
    /// The invariant, as a sentence.
    fn description(&self) -> &'static str;

    /// Checks the next event.
    fn observe(&mut self, event: &Event) -> Verdict;

    /// Runs the final check, after all faults have ended and every queue is empty.
    fn check_final_state(&mut self) -> Verdict {
        Ok(())
    }
}

/// The invariants of replicas, queues and keys, and those of the other core clients if they run.
pub(crate) fn all(has_core_clients: bool) -> Vec<Box<dyn Invariant>> {
    let mut all: Vec<Box<dyn Invariant>> = vec![
        Box::new(acknowledged_sends::AcknowledgedSends::default()),
        Box::new(claims::Claims::default()),
        Box::new(commits::Commits::default()),
        Box::new(deduplication::Deduplication::default()),
        Box::new(deletes::Deletes::default()),
        Box::new(group_order::GroupOrder::default()),
        Box::new(keys::Keys::default()),
        Box::new(leaders::Leaders::default()),
        Box::new(phantoms::Phantoms::default()),
        Box::new(progress::Progress::default()),
        Box::new(rejected_sends::RejectedSends::default()),
        Box::new(replicas::Replicas::default()),
        Box::new(transfers::Transfers::default()),
        Box::new(true_time::TrueTime),
    ];
    if has_core_clients {
        all.extend(leases::all());
        all.extend(stream::all());
        all.extend(topics::all());
    }
    all
}
