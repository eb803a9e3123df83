//! Handles requests from other nodes. The router serves its own methods here, and dispatches the rest to the handlers
//! that higher-level crates registered in [`crate::Hooks`].

use bytes::Bytes;
use levada_engine::read_proposal;
use levada_replica::ProposeError;
use levada_rpc::RemoteError;
use levada_types::boxed;
use prost::Message as _;

use crate::method::{self, NO_REPLICA, NOT_LEADER, OUTCOME_UNKNOWN, malformed};
use crate::proposer::{EncodedProposal, propose_at_leader};
use crate::{PeerRequest, Router, leader_gossip, proto};

impl Router {
    /// Handles a request from another node, or from this node if it leads the partition.
    ///
    /// # Errors
    /// The error to return to the caller.
    #[boxed]
    pub async fn handle_request(&self, peer_request: PeerRequest) -> Result<Bytes, RemoteError> {
        match peer_request.method {
            // The hot path: every send that arrives at a node other than the leader.
            method::PROPOSE => propose(self, peer_request).await,
            method::CATCH_UP_CATALOG => catch_up_catalog(self).await,
            method::POLL_LEADERSHIP => {
                leader_gossip::handle_leadership_request(self, peer_request.body).await
            }
            other => match self.shared.hooks.handlers.get(&other) {
                Some(handler) => handler(self.clone(), peer_request).await,
                None => Err(malformed(format!("unknown RPC method: {other}"))),
            },
        }
    }
}

async fn propose(router: &Router, peer_request: PeerRequest) -> Result<Bytes, RemoteError> {
    let request = proto::ProposeRequest::decode(peer_request.body).map_err(malformed)?;
    let partition = peer_request.partition;
    let local_group = router.route(partition).and_then(|route| route.group());
    let group = local_group.ok_or_else(|| {
        RemoteError::new(
            NO_REPLICA,
            format!("this node has no replica of {partition}"),
        )
    })?;
    // Validate before appending: an entry from a newer version that this version cannot decode would abort every
    // replica that runs this version.
    read_proposal(request.proposal.clone()).map_err(malformed)?;
    let encoded = EncodedProposal {
        proposal: request.proposal,
        can_batch: request.claims_from.is_empty(),
        claims_from: request.claims_from,
        count: request.commands as usize,
        expires_at_ms: request.expires_at_ms,
    };
    let result = propose_at_leader(&group, router.records(), &encoded).await;
    match result {
        Ok((outcomes, applied_index)) => Ok(proto::ProposeReply {
            outcomes,
            applied_index,
        }
        .encode_to_vec()
        .into()),
        Err(error @ ProposeError::NotLeader(_)) => {
            Err(RemoteError::new(NOT_LEADER, error.to_string()))
        }
        Err(error) => Err(RemoteError::new(OUTCOME_UNKNOWN, error.to_string())),
    }
}

/// Catches up with the catalog's leader, which also proves that a majority is available. A member with a damaged data
/// directory uses this to check that the cluster works without it.
async fn catch_up_catalog(router: &Router) -> Result<Bytes, RemoteError> {
    match router.catch_up_catalog().await {
        Ok(()) => Ok(Bytes::new()),
        Err(error) => Err(RemoteError::new(
            NO_REPLICA,
            format!("cannot reach a majority of the nodes: {error}"),
        )),
    }
}
