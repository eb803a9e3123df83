//! A subscription receives every message that matches its filter, if the message was published after the subscription
//! or its filter was acknowledged, and was itself acknowledged before the next change.

use super::history::History;
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};

#[derive(Default)]
pub(super) struct Subscribed {
    history: History,
}

impl Invariant for Subscribed {
    fn description(&self) -> &'static str {
        "who has subscribed is served"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        if let Event::Topic(event) = event {
            self.history.observe(event);
        }
        Ok(())
    }

    fn check_final_state(&mut self) -> Verdict {
        let arrived = &self.history.arrived;
        let mut missing = self
            .history
            .required_deliveries()
            .filter(|(number, subscription, _)| !arrived.contains(&(*number, *subscription)));
        missing
            .next()
            .map_or(Ok(()), |(number, subscription, history)| {
                Err(format!(
                    "message {number} never came to subscription {subscription}, {history:?}"
                ))
            })
    }
}
