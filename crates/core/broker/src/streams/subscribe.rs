//! Starts a subscription to a shard, after checking that no other node has a recent one for the same consumer.

use std::time::Duration;

use bytes::Bytes;
use levada_router::method::{self, malformed};
use levada_router::{PeerRequest, Router, proto as peer};
use levada_rpc::{Class, RemoteError};
use levada_types::{NodeId, boxed};
use prost::Message as _;
use tokio::sync::watch;

use crate::broker::Streams;
use crate::state::streams::subscriptions::{SubscribeError, SubscriptionKey, Subscriptions};

/// Timeout of a query for a member's subscription.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

impl Streams {
    /// Starts a subscription, replacing the consumer's previous one on any node. The receiver's `changed` fails when a
    /// later subscription replaces this one.
    #[boxed]
    pub async fn start_subscription(
        &self,
        key: SubscriptionKey,
    ) -> Result<watch::Receiver<()>, SubscribeError> {
        let (router, subscriptions) = (&self.router, &self.state.streams.subscriptions);
        let registration = subscriptions.register(key.clone())?;
        let request = peer::SubscribeRequest {
            stream: key.stream,
            registered_at: key.registered_at,
            consumer: key.consumer.clone(),
            shard: key.shard,
        };
        let body: Bytes = request.encode_to_vec().into();
        let others = router.members().all().into_keys();
        let requests = others.filter(|node| *node != router.node()).map(|node| {
            let body = body.clone();
            async move { is_rejected_by(router, node, body).await }
        });
        if futures::future::join_all(requests).await.contains(&true) {
            subscriptions.withdraw(&key, registration.number);
            return Err(SubscribeError::TooSoon);
        }
        if subscriptions.confirm(&key, registration.number) {
            Ok(registration.ended)
        } else {
            Err(SubscribeError::TooSoon)
        }
    }
}

async fn is_rejected_by(router: &Router, node: NodeId, body: Bytes) -> bool {
    let Some(peer) = router.members().peer(node) else {
        return false;
    };
    let reply = peer
        .call(
            Class::Request,
            method::SHARD_SUBSCRIBED,
            0,
            body,
            PEER_TIMEOUT,
        )
        .await;
    match reply.map(peer::SubscribeReply::decode) {
        Ok(Ok(reply)) => reply.too_soon,
        // The member is down, or its version does not support the request.
        other => {
            tracing::debug!(%node, ?other, "failed to query a member for active shard subscriptions");
            false
        }
    }
}

/// Handles a peer's announcement of a new subscription.
pub(super) fn handle_request(
    router: &Router,
    subscriptions: &Subscriptions,
    peer_request: PeerRequest,
) -> Result<Bytes, RemoteError> {
    let request = peer::SubscribeRequest::decode(peer_request.body).map_err(malformed)?;
    let key = SubscriptionKey {
        stream: request.stream,
        registered_at: request.registered_at,
        consumer: request.consumer,
        shard: request.shard,
    };
    let too_soon = subscriptions.rejects_remote(&key, router.node(), peer_request.from);
    Ok(peer::SubscribeReply { too_soon }.encode_to_vec().into())
}
