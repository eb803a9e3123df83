//! Connects a node's message history to its partitions and peers (ADR 77). Queries and results are opaque here.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use levada_router::{Duties, method};
use levada_rpc::{Class, RemoteError};
use levada_types::{NodeId, boxed};

use crate::broker::Broker;
use crate::state::{State, TraceHistory};

const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);

impl Broker {
    /// Only the first call has an effect.
    pub fn set_trace_history(&self, history: Weak<dyn TraceHistory>) {
        let _ = self.state.trace_history.set(history);
    }

    /// Searches the history of a member. `None` if it does not respond.
    #[boxed]
    pub async fn search_traces(&self, node: NodeId, query: Bytes) -> Option<Bytes> {
        if node == self.node() {
            return self.state.trace_history()?.search(query);
        }
        let peer = self.router.members().peer(node)?;
        peer.call(Class::Bulk, method::SEARCH_TRACES, 0, query, SEARCH_TIMEOUT)
            .await
            .ok()
    }
}

pub(crate) fn add_duties(duties: &mut Duties, state: &Arc<State>) {
    duties.answer(
        method::SEARCH_TRACES,
        state,
        |_, state, request| async move {
            state
                .trace_history()
                .and_then(|history| history.search(request.body))
                .ok_or_else(|| {
                    RemoteError::new(method::UNREADABLE, "the message history is unavailable")
                })
        },
    );
}
