//! Calls to owner nodes. Some state, such as the workers that wait for a function's invocations, is held in the memory
//! of one node. That owner is the leader of the partition that the resource's name hashes to, so every node can find it
//! and a new leader takes over after a failure.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_engine::partition_of_group;
use levada_router::method::{self, NOT_A_MEMBER, NOT_LEADER, malformed, not_leader};
use levada_router::{Hooks, RouteError};
use levada_rpc::{CallError, Class, RemoteError};
use levada_types::{PartitionId, boxed};
use tokio::time::Instant;

use crate::broker::Peers;
use crate::state::peer_handlers::{OwnerHandler, OwnerHandlers, OwnerKind};

/// How long a call waits for the partition to have a leader.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(10);
/// Delay before a retry if the last known leader is unreachable or has lost its leadership.
const RETRY_DELAY: Duration = Duration::from_millis(20);

impl Peers {
    /// Sets the handler for requests about the resources of a kind that this node owns.
    pub fn set_owner_handler(&self, kind: OwnerKind, handler: OwnerHandler) {
        self.state.owner_handlers.set(kind, handler);
    }

    /// The partition whose leader owns the resource with this name.
    pub fn owner_partition(&self, name: &str) -> PartitionId {
        let partitions: Vec<u32> = self
            .router
            .available_partitions()
            .iter()
            .map(|p| p.0)
            .collect();
        partition_of_group(name, &partitions).unwrap_or(PartitionId::CATALOG)
    }

    /// Sends a request to the leader of `partition`. The request is executed at most once, but may have been executed
    /// even if the call fails.
    ///
    /// # Errors
    /// The partition has no leader, or the leader failed before it responded.
    #[boxed]
    pub async fn call_owner(
        &self,
        kind: OwnerKind,
        partition: PartitionId,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, RouteError> {
        let request: Bytes = [&[kind as u8], &body[..]].concat().into();
        let route = self
            .router
            .route(partition)
            .ok_or(RouteError::Unavailable)?;
        let deadline = Instant::now() + LEADER_WAIT_MAX;
        while Instant::now() < deadline {
            let leader = route.leader();
            if leader == Some(self.router.node()) {
                let handler = self.state.owner_handlers.get(kind as u8);
                let handler = handler.ok_or(RouteError::Unavailable)?;
                return Ok(handler(body).await);
            }
            let peer = leader.and_then(|node| self.router.members().peer(node));
            if let Some(peer) = peer {
                let called = peer.call(
                    Class::Bulk,
                    method::CALL_OWNER,
                    partition.0,
                    request.clone(),
                    timeout,
                );
                match called.await {
                    Ok(response) => return Ok(response),
                    // The request was not executed, so it is safe to retry.
                    Err(CallError::Unreachable { sent: false }) => {}
                    Err(CallError::Remote(error))
                        if [NOT_LEADER, NOT_A_MEMBER].contains(&error.code) => {}
                    Err(CallError::Overloaded) => return Err(RouteError::Overloaded),
                    Err(_) => return Err(RouteError::Unavailable),
                }
            }
            let delay = if leader.is_some() {
                RETRY_DELAY
            } else {
                LEADER_WAIT_MAX
            };
            let until = deadline.min(Instant::now() + delay);
            // The result does not matter: the leader is looked up again.
            let _ = tokio::time::timeout_at(until, route.leader_changed(leader)).await;
        }
        Err(RouteError::Unavailable)
    }
}

/// Registers the handler of peers' calls to an owner.
pub(super) fn register_hooks(hooks: &mut Hooks, handlers: &Arc<OwnerHandlers>) {
    hooks.register_handler(
        method::CALL_OWNER,
        handlers,
        |router, handlers, request| async move {
            let mut body = request.body;
            if body.is_empty() {
                return Err(malformed(
                    "a request forwarded from another node has an empty body",
                ));
            }
            let kind = body.split_to(1)[0];
            // A node that is still starting has no handler yet, so the caller must retry.
            let handler = handlers.get(kind).ok_or_else(not_leader)?;
            router
                .leader_group_by_watch(request.partition)
                .ok_or_else(not_leader)?;
            Ok::<_, RemoteError>(handler(body).await)
        },
    );
}
