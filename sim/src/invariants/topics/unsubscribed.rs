//! A subscription receives no message that was published after its deletion was acknowledged, that was acknowledged
//! before the subscription was requested, or that matches none of its filters.

use super::history::{Due, History};
use crate::event::Event;
use crate::invariants::{Invariant, Verdict};

#[derive(Default)]
pub(super) struct Unsubscribed {
    history: History,
}

impl Invariant for Unsubscribed {
    fn description(&self) -> &'static str {
        "nothing comes for who has not subscribed"
    }

    fn observe(&mut self, event: &Event) -> Verdict {
        if let Event::Topic(event) = event {
            self.history.observe(event);
        }
        Ok(())
    }

    fn check_final_state(&mut self) -> Verdict {
        // Checked only at the end, because a delivery can precede the responses that justify it.
        for (number, subscription) in &self.history.arrived {
            if let (Due::MustNot, history) = self.history.due(*number, *subscription) {
                return Err(format!(
                    "message {number} came for subscription {subscription}, {history:?}"
                ));
            }
        }
        Ok(())
    }
}
