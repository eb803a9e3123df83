//! Read-only requests to a partition's leader: answered here if this node leads, else at the leader's node. Retried
//! while an election goes on, but not once the leader has said why it cannot answer.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_replica::Group;
use levada_rpc::{CallError, Class, RemoteError};
use levada_types::{PartitionId, boxed};
use tokio::time::Instant;

use crate::method::{NO_REPLICA, NOT_LEADER, TIER_UNREADABLE, UNKNOWN, UNREADABLE, not_leader};
use crate::router::REQUEST_TIMEOUT;
use crate::{Question, RouteError, Router};

/// Time-out of one attempt, after which the leader is looked up again.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Between two attempts while the same leader is known.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// The longest wait for a leader before it is looked up again.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

impl Router {
    /// As [`Self::ask_leader`], and reads the answer.
    ///
    /// # Errors
    /// As [`Self::ask_leader`]; and if the answer cannot be decoded.
    pub async fn ask_leader_for<T: prost::Message + Default>(
        &self,
        partition: PartitionId,
        method: u32,
        request: &impl prost::Message,
    ) -> Result<T, RouteError> {
        let answer = self.ask_leader(partition, method, request).await?;
        T::decode(answer).map_err(|error| RouteError::Unreadable(error.to_string()))
    }

    /// Asks the partition's leader, and the next one if the leader changes before it answers.
    ///
    /// # Errors
    /// Fails at once when a leader has said that it cannot answer, or is overloaded.
    #[boxed]
    pub async fn ask_leader(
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
            let refusal = match leader {
                Some(node) if node == self.node() => {
                    let question = Question {
                        from: node,
                        method,
                        partition,
                        body: body.clone(),
                    };
                    match self.answer(question).await {
                        Ok(answer) => return Ok(answer),
                        Err(refusal) => Some(CallError::Remote(refusal)),
                    }
                }
                Some(node) => match self.members().peer(node) {
                    Some(peer) => {
                        let left = deadline.saturating_duration_since(Instant::now());
                        let timeout = ATTEMPT_TIMEOUT.min(left);
                        let call =
                            peer.call(Class::Bulk, method, partition.0, body.clone(), timeout);
                        tokio::select! {
                            answer = call => match answer {
                                Ok(answer) => return Ok(answer),
                                Err(error) => Some(error),
                            },
                            // An answer from a leader that has been replaced may never come.
                            _ = route.leader_changed(leader) => None,
                        }
                    }
                    None => None,
                },
                None => None,
            };
            if let Some(error) = refusal.and_then(final_error) {
                return Err(error);
            }
            let pause = if leader.is_none() {
                LOOK_AGAIN
            } else {
                RETRY_PAUSE
            };
            let until = deadline.min(Instant::now() + pause);
            // The result does not matter: the leader is looked up again.
            let _ = tokio::time::timeout_at(until, route.leader_changed(leader)).await;
            if Instant::now() >= deadline {
                return Err(RouteError::Unavailable);
            }
        }
    }

    /// A partition's group, if this node still leads it, confirmed by its lease or a majority, and has applied all that
    /// was acknowledged anywhere before the call. A node that is cut off may take itself for the leader for a while,
    /// and would answer from old state.
    ///
    /// # Errors
    /// The refusal to send to the caller.
    #[boxed]
    pub async fn led_and_current(&self, partition: PartitionId) -> Result<Arc<Group>, RemoteError> {
        let group = self.route(partition).and_then(|route| route.led_group());
        let group = group.ok_or_else(not_leader)?;
        let index = group.read_index().await.map_err(|_| not_leader())?;
        if group.wait_applied(index, ATTEMPT_TIMEOUT).await {
            return Ok(group);
        }
        Err(not_leader())
    }
}

/// The error to give the caller now; None if another attempt may succeed.
fn final_error(error: CallError) -> Option<RouteError> {
    match error {
        CallError::Remote(refusal) => match refusal.code {
            NOT_LEADER | UNKNOWN | NO_REPLICA => None,
            TIER_UNREADABLE => Some(RouteError::TierUnreadable(refusal.message)),
            UNREADABLE => Some(RouteError::Unreadable(refusal.message)),
            _ => {
                // The node is starting, is of another version, or is not the leader: another one may answer.
                tracing::debug!(%refusal, "the partition's leader rejected a query");
                None
            }
        },
        CallError::Overloaded => Some(RouteError::Overloaded),
        CallError::TooLarge { .. } => Some(RouteError::Unreadable(error.to_string())),
        _ => None,
    }
}
