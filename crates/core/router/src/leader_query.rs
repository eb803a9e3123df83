//! Read-only requests to a partition's leader, handled locally if this node is the leader. They are retried during an
//! election, but not after the leader has returned a permanent error.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_replica::Group;
use levada_rpc::{CallError, Class, RemoteError};
use levada_types::{PartitionId, boxed};
use tokio::time::Instant;

use crate::method::{
    NO_REPLICA, NOT_LEADER, OUTCOME_UNKNOWN, TIER_UNREADABLE, UNREADABLE, not_leader,
};
use crate::router::REQUEST_TIMEOUT;
use crate::{PeerRequest, RouteError, Router};

/// Timeout of one attempt, after which the leader is looked up again.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay between two attempts at the same leader.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// The longest wait for a leader before it is looked up again.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(1);

impl Router {
    /// Like [`Self::query_leader_bytes`], and decodes the response.
    ///
    /// # Errors
    /// Like [`Self::query_leader_bytes`]; also fails if the response cannot be decoded.
    pub async fn query_leader<T: prost::Message + Default>(
        &self,
        partition: PartitionId,
        method: u32,
        request: &impl prost::Message,
    ) -> Result<T, RouteError> {
        let response = self.query_leader_bytes(partition, method, request).await?;
        T::decode(response).map_err(|error| RouteError::Unreadable(error.to_string()))
    }

    /// Sends a request to the partition's leader, and retries at the new leader if leadership changes before the
    /// response.
    ///
    /// # Errors
    /// Fails immediately if a leader returns a permanent error or is overloaded.
    #[boxed]
    pub async fn query_leader_bytes(
        &self,
        partition: PartitionId,
        method: u32,
        request: &impl prost::Message,
    ) -> Result<Bytes, RouteError> {
        let body: Bytes = request.encode_to_vec().into();
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        let route = self.route(partition).ok_or(RouteError::Unavailable)?;
        loop {
            let leader = route.leader();
            let failure = match leader {
                Some(node) if node == self.node() => {
                    let peer_request = PeerRequest {
                        from: node,
                        method,
                        partition,
                        body: body.clone(),
                    };
                    match self.handle_request(peer_request).await {
                        Ok(response) => return Ok(response),
                        Err(failure) => Some(CallError::Remote(failure)),
                    }
                }
                Some(node) => match self.members().peer(node) {
                    Some(peer) => {
                        let remaining = deadline.saturating_duration_since(Instant::now());
                        let timeout = ATTEMPT_TIMEOUT.min(remaining);
                        let call =
                            peer.call(Class::Bulk, method, partition.0, body.clone(), timeout);
                        tokio::select! {
                            response = call => match response {
                                Ok(response) => return Ok(response),
                                Err(error) => Some(error),
                            },
                            // A deposed leader may never respond.
                            _ = route.leader_changed(leader) => None,
                        }
                    }
                    None => None,
                },
                None => None,
            };
            if let Some(error) = failure.and_then(non_retryable_error) {
                return Err(error);
            }
            let delay = if leader.is_none() {
                LEADER_WAIT_MAX
            } else {
                RETRY_DELAY
            };
            let until = deadline.min(Instant::now() + delay);
            // The result does not matter: the leader is looked up again.
            let _ = tokio::time::timeout_at(until, route.leader_changed(leader)).await;
            if Instant::now() >= deadline {
                return Err(RouteError::Unavailable);
            }
        }
    }

    /// Returns a partition's group for a linearizable read: this node's leadership is confirmed by its lease or by a
    /// majority, and the replica has applied everything that was acknowledged before the call. Without this check, a
    /// leader that is cut off by a network partition could serve stale reads.
    ///
    /// # Errors
    /// The error to return to the caller.
    #[boxed]
    pub async fn confirmed_leader_group(
        &self,
        partition: PartitionId,
    ) -> Result<Arc<Group>, RemoteError> {
        let group = self.route(partition).and_then(|route| route.leader_group());
        let group = group.ok_or_else(not_leader)?;
        let index = group.read_index().await.map_err(|_| not_leader())?;
        if group.wait_applied(index, ATTEMPT_TIMEOUT).await {
            return Ok(group);
        }
        Err(not_leader())
    }
}

/// The error to return to the caller; `None` if a retry may succeed.
fn non_retryable_error(error: CallError) -> Option<RouteError> {
    match error {
        CallError::Remote(remote) => match remote.code {
            NOT_LEADER | OUTCOME_UNKNOWN | NO_REPLICA => None,
            TIER_UNREADABLE => Some(RouteError::TierUnreadable(remote.message)),
            UNREADABLE => Some(RouteError::Unreadable(remote.message)),
            _ => {
                // The node is starting, runs another version, or is not the leader. Another node may succeed.
                tracing::debug!(refusal = %remote, "the partition's leader rejected a query");
                None
            }
        },
        CallError::Overloaded => Some(RouteError::Overloaded),
        CallError::TooLarge { .. } => Some(RouteError::Unreadable(error.to_string())),
        _ => None,
    }
}
