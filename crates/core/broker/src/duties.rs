//! Collects the broker's background tasks and handlers of peer requests.

use std::sync::Arc;

use levada_router::Duties;

use crate::broker::State;
use crate::usage::local;
use crate::{Broker, growth, homes, queues, scrub, streams, tables, tiering, traces};

impl State {
    /// What every node runs for queues, streams, tables and topics.
    pub fn duties(self: &Arc<Self>) -> Duties {
        let mut duties = Duties::default();
        queues::add_duties(&mut duties, self);
        streams::add_duties(&mut duties, self);
        tables::add_duties(&mut duties, self);
        tiering::add_duties(&mut duties, self);
        scrub::add_duties(&mut duties, self);
        homes::add_duties(&mut duties, &self.homes);
        traces::add_duties(&mut duties, self);
        self.listeners.add_duties(&mut duties);
        local::add_duties(&mut duties, &self.usage);
        let state = self.clone();
        duties.beside_copies.push(Box::new(move |router, group| {
            Box::pin(growth::run(Broker::new(router, state.clone()), group))
        }));
        duties.watchers.push(self.clone());
        duties
    }
}
