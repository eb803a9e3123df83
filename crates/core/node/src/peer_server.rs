//! Handles requests and streams from this node's peers.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use levada_cluster::{Bootstrap, handle_join, handle_membership_status};
use levada_replica::is_raft_method;
use levada_router::method::{self, NOT_A_MEMBER};
use levada_router::{PeerRequest, Router};
use levada_rpc::{Caller, PeerHandler, Peers, RemoteError, StreamReceiver, StreamSender};
use levada_types::PartitionId;

/// Dispatches peer requests. Until the node belongs to a cluster, `router` is empty and only the bootstrap methods are
/// served.
pub(crate) struct PeerDispatcher {
    pub(crate) bootstrap: Arc<Bootstrap>,
    pub(crate) peers: Peers,
    pub(crate) router: OnceLock<Router>,
}

impl PeerDispatcher {
    fn router_for_caller(&self, from: Caller) -> Result<Router, RemoteError> {
        let router = self
            .router
            .get()
            .ok_or_else(|| RemoteError::new(NOT_A_MEMBER, "this node is starting"))?;
        let cluster = router.members().cluster();
        // Cluster ID 0 means that the caller connected before it became a member. Such a caller is accepted here, and
        // Raft checks its node ID.
        if from.cluster != 0 && from.cluster != cluster {
            let message = format!(
                "this node belongs to cluster {cluster:016x}, not {:016x}",
                from.cluster
            );
            return Err(RemoteError::new(NOT_A_MEMBER, message));
        }
        Ok(router.clone())
    }
}

impl PeerHandler for PeerDispatcher {
    fn peers(&self) -> Option<Peers> {
        Some(self.peers.clone())
    }

    fn call(
        &self,
        from: Caller,
        method: u32,
        partition: u32,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, RemoteError>> {
        if matches!(
            method,
            method::HELLO | method::ADOPT_MEMBER | method::JOIN | method::MEMBERSHIP_STATUS
        ) {
            let (bootstrap, router) = (self.bootstrap.clone(), self.router.get().cloned());
            return async move {
                match method {
                    method::HELLO => bootstrap.handle_hello(),
                    method::ADOPT_MEMBER => bootstrap.handle_adopt(body),
                    method::MEMBERSHIP_STATUS => handle_membership_status(router.as_ref(), body),
                    _ => handle_join(&bootstrap, router.as_ref(), body).await,
                }
            }
            .boxed();
        }
        let router = match self.router_for_caller(from) {
            Ok(router) => router,
            Err(error) => return futures::future::ready(Err(error)).boxed(),
        };
        let partition = PartitionId(partition);
        async move {
            if is_raft_method(method) {
                return router
                    .replicas()
                    .call(from.node, method, partition, body)
                    .await;
            }
            let peer_request = PeerRequest {
                from: from.node,
                method,
                partition,
                body,
            };
            router.handle_request(peer_request).await
        }
        .boxed()
    }

    fn stream(
        &self,
        from: Caller,
        method: u32,
        partition: u32,
        inbound: StreamReceiver,
        outbound: StreamSender,
    ) -> BoxFuture<'static, ()> {
        match self.router_for_caller(from) {
            Ok(router) => async move {
                router
                    .replicas()
                    .stream(method, PartitionId(partition), inbound, outbound)
                    .await
            }
            .boxed(),
            Err(_) => futures::future::ready(()).boxed(),
        }
    }
}
