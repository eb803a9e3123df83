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
    fn promise(&self) -> &'static str {
        "nothing comes for who has not subscribed"
    }

    fn see(&mut self, event: &Event) -> Verdict {
        if let Event::Topic(event) = event {
            self.history.see(event);
        }
        Ok(())
    }

    fn end(&mut self) -> Verdict {
        // Checked only at the end, because a delivery can precede the responses that justify it.
        for (number, subscription) in &self.history.arrived {
            if let (Due::MustNot, life) = self.history.due(*number, *subscription) {
                return Err(format!(
                    "message {number} came for subscription {subscription}, {life:?}"
                ));
            }
        }
        Ok(())
    }
}
