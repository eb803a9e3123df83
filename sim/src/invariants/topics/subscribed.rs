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
    fn promise(&self) -> &'static str {
        "who has subscribed is served"
    }

    fn see(&mut self, event: &Event) -> Verdict {
        if let Event::Topic(event) = event {
            self.history.see(event);
        }
        Ok(())
    }

    fn end(&mut self) -> Verdict {
        let arrived = &self.history.arrived;
        let mut missing = self
            .history
            .promised()
            .filter(|(number, subscription, _)| !arrived.contains(&(*number, *subscription)));
        missing
            .next()
            .map_or(Ok(()), |(number, subscription, life)| {
                Err(format!(
                    "message {number} never came to subscription {subscription}, {life:?}"
                ))
            })
    }
}
