//! Read-only queries to the in-memory state of a given member.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_router::{Hooks, method};
use levada_rpc::{Class, RemoteError};
use levada_types::{NodeId, boxed};

use crate::broker::Peers;
use crate::state::State;
use crate::state::peer_handlers::{QueryHandler, QueryKind};

impl Peers {
    /// Sets this node's handler for a kind of query. The handler must not own the broker. Only the first call has an
    /// effect.
    pub fn set_query_handler(&self, kind: QueryKind, handler: QueryHandler) {
        self.state.query_handlers.set(kind, handler);
    }

    /// Queries a member, which can be this node. Returns `None` if it fails or does not respond within `timeout`.
    #[boxed]
    pub async fn query_member(
        &self,
        kind: QueryKind,
        node: NodeId,
        query: Bytes,
        timeout: Duration,
    ) -> Option<Bytes> {
        if node == self.node() {
            return self.state.query_handlers.call(kind, query);
        }
        let peer = self.router.members().peer(node)?;
        peer.call(Class::Bulk, kind.method(), 0, query, timeout)
            .await
            .ok()
    }
}

/// Registers the handlers of peers' queries.
pub(super) fn register_hooks(hooks: &mut Hooks, state: &Arc<State>) {
    for kind in QueryKind::ALL {
        hooks.register_handler(kind.method(), state, move |_, state, request| async move {
            let response = state.query_handlers.call(kind, request.body);
            response.ok_or_else(|| RemoteError::new(method::UNREADABLE, kind.error_message()))
        });
    }
}
