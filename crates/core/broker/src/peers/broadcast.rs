//! Best-effort messages from one node to all its reachable peers.

use std::time::Duration;

use bytes::Bytes;
use levada_router::{Hooks, Router};
use levada_rpc::{Class, Peer, RemoteError};
use levada_types::NodeId;

use crate::broker::Peers;
use crate::state::peer_handlers::{Channel, Listener, Listeners};

const PEER_TIMEOUT: Duration = Duration::from_secs(1);

impl Peers {
    /// Sends a message to the reachable peers without waiting. Delivery is not guaranteed.
    pub fn broadcast(&self, channel: Channel, message: &Bytes) {
        send(&self.router, channel, message);
    }

    /// Passes the peers' messages to `listener`, which must not own the broker. Only the first call for a channel has
    /// an effect.
    pub fn on_broadcast(&self, channel: Channel, listener: Listener) {
        self.state.listeners.set(channel, listener);
    }
}

/// Registers the handlers of peers' broadcasts.
pub(super) fn register_hooks(hooks: &mut Hooks, listeners: &Listeners) {
    for (channel, listener) in Channel::ALL.iter().zip(&listeners.0) {
        hooks.register_handler(
            channel.method(),
            listener,
            |_, listener, request| async move {
                if let Some(listener) = listener.get() {
                    listener(request.from, &request.body);
                }
                Ok::<_, RemoteError>(Bytes::new())
            },
        );
    }
}

fn send(router: &Router, channel: Channel, message: &Bytes) {
    for peer in reachable_peers(router) {
        let message = message.clone();
        router.spawn(async move {
            let _ = peer
                .call(Class::Request, channel.method(), 0, message, PEER_TIMEOUT)
                .await;
        });
    }
}

pub(crate) fn reachable_peers(router: &Router) -> Vec<Peer> {
    let is_reachable = |node: &NodeId| *node != router.node() && router.is_healthy(Some(*node));
    let nodes = router.members().all().into_keys().filter(is_reachable);
    nodes
        .filter_map(|node| router.members().peer(node))
        .collect()
}
