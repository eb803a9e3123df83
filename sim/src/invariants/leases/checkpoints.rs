//! A checkpoint never moves backwards: across all responses, in any order, a higher counter never has a lower
//! checkpoint.

use std::collections::BTreeMap;

use super::observed_states;
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};
use crate::lease_event::Lease;

#[derive(Default)]
pub(super) struct Checkpoints {
    /// The lowest and highest observed checkpoint, by lease and counter.
    observed: BTreeMap<u64, BTreeMap<u64, (u64, u64)>>,
}

impl Checkpoints {
    fn is_in_order(&mut self, lease: Lease) -> Verdict {
        let observed = self.observed.entry(lease.number).or_default();
        let before = observed.range(..lease.counter).next_back();
        if let Some((counter, (_, last))) = before
            && *last > lease.checkpoint
        {
            return Err(format!(
                "{lease:?} is shown, and with counter {counter} it had checkpoint {last}"
            ));
        }
        let after = observed.range(lease.counter + 1..).next();
        if let Some((counter, (first, _))) = after
            && *first < lease.checkpoint
        {
            return Err(format!(
                "{lease:?} is shown, and with counter {counter} it has checkpoint {first}"
            ));
        }
        let range = observed
            .entry(lease.counter)
            .or_insert((lease.checkpoint, lease.checkpoint));
        range.0 = range.0.min(lease.checkpoint);
        range.1 = range.1.max(lease.checkpoint);
        Ok(())
    }
}

impl Invariant for Checkpoints {
    fn description(&self) -> &'static str {
        "a checkpoint never goes back"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        let mut observed = observed_states(event)
            .into_iter()
            .filter_map(|(_, lease)| lease);
        observed.try_for_each(|lease| self.is_in_order(lease))
    }
}
