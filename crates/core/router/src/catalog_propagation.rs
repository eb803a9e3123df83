//! Makes the other members catch up with the catalog.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use levada_rpc::{Class, PeerState};
use levada_types::boxed;

use crate::{Router, method};

impl Router {
    /// Waits until every reachable member has applied the current catalog, or until `timeout` expires.
    #[boxed]
    pub async fn propagate_catalog(&self, timeout: Duration) {
        let mut others = self.members().all();
        others.remove(&self.node());
        others.retain(|node, _| self.members().state(*node) == Some(PeerState::Up));
        let requests = others.into_keys().map(|node| async move {
            let Some(peer) = self.members().peer(node) else {
                return;
            };
            // The member responds once its local catalog has caught up.
            let call = peer.call(Class::Request, method::CATCH_UP_CATALOG, 0, Bytes::new(), timeout);
            if let Err(error) = call.await {
                tracing::debug!(%node, %error, "a member did not confirm a metadata change; it will catch up later");
            }
        });
        join_all(requests).await;
    }
}
