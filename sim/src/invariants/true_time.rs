//! No partition's time is ahead of true time, whatever one machine's wall clock shows.

use super::{Invariant, Verdict};
use crate::event::Event;

/// Allows for rounding to milliseconds.
const AHEAD_MS_MAX: u64 = 20;

pub(super) struct TrueTime;

impl Invariant for TrueTime {
    fn description(&self) -> &'static str {
        "one wrong clock does not advance a partition's time"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        match event {
            Event::Replica {
                machine,
                partition,
                ahead_ms,
                ..
            } if *ahead_ms > AHEAD_MS_MAX => Err(format!(
                "{partition} on machine {machine} is {ahead_ms} ms ahead of true time"
            )),
            _ => Ok(()),
        }
    }
}
