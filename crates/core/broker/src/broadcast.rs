//! Best-effort messages from one node to all its reachable peers.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use levada_router::{Duties, Router, method};
use levada_rpc::{Class, Peer, RemoteError};
use levada_types::NodeId;

const PEER_TIMEOUT: Duration = Duration::from_secs(1);

/// The subject of a broadcast.
#[derive(Clone, Copy, Debug)]
pub enum Channel {
    /// Recent requests by account.
    Traffic,
    /// Routes on which deliveries fail or have recovered.
    DeliveryStatus,
}

impl Channel {
    const ALL: [Self; 2] = [Self::Traffic, Self::DeliveryStatus];

    const fn method(self) -> u32 {
        match self {
            Self::Traffic => method::TRAFFIC,
            Self::DeliveryStatus => method::DELIVERY_STATUS,
        }
    }
}

/// Receives a peer's message.
pub type Listener = Box<dyn Fn(NodeId, &[u8]) + Send + Sync>;

#[derive(Default)]
pub(crate) struct Listeners([Arc<OnceLock<Listener>>; Channel::ALL.len()]);

impl Listeners {
    pub(crate) fn set(&self, channel: Channel, listener: Listener) {
        let _ = self.0[channel as usize].set(listener);
    }

    pub(crate) fn add_duties(&self, duties: &mut Duties) {
        for (channel, listener) in Channel::ALL.iter().zip(&self.0) {
            duties.answer(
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
}

pub(crate) fn send(router: &Router, channel: Channel, message: &Bytes) {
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
