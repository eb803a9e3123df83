//! Answers requests of other nodes: the router's own here, the rest by the handlers in [`crate::Duties`] that the
//! crates above registered.

use bytes::Bytes;
use levada_engine::read_proposal;
use levada_replica::ProposeError;
use levada_rpc::RemoteError;
use levada_storage::blocks::BlockId;
use levada_types::boxed;
use prost::Message as _;

use crate::method::{self, NO_REPLICA, NOT_LEADER, UNKNOWN, UNREADABLE, malformed};
use crate::proposer::{EncodedProposal, propose_at_leader};
use crate::{Question, Router, leader_gossip, proto, scrub};

impl Router {
    /// Answers a request of another node, or of this one where it leads the partition.
    ///
    /// # Errors
    /// The refusal to send to the caller.
    #[boxed]
    pub async fn answer(&self, question: Question) -> Result<Bytes, RemoteError> {
        match question.method {
            // The hot path: every send that a node other than the leader has taken.
            method::PROPOSE => propose(self, question).await,
            method::FETCH_BLOCK => fetch_block(self, question).await,
            method::BLOCK_COUNTS => crate::full_disk::answer_block_counts(self, question).await,
            method::SPARE => spare(self).await,
            method::LED => leader_gossip::answer(self, question.body).await,
            other => match self.shared.duties.answers.get(&other) {
                Some(answer) => answer(self.clone(), question).await,
                None => Err(malformed(format!("unknown RPC method: {other}"))),
            },
        }
    }
}

async fn propose(router: &Router, question: Question) -> Result<Bytes, RemoteError> {
    let request = proto::ProposeRequest::decode(question.body).map_err(malformed)?;
    let partition = question.partition;
    let hosted = router.route(partition).and_then(|route| route.group());
    let group = hosted.ok_or_else(|| {
        RemoteError::new(
            NO_REPLICA,
            format!("this node has no replica of {partition}"),
        )
    })?;
    // Checked before it is logged: an entry of a newer version that this one can't read would end every replica of this
    // version.
    read_proposal(request.proposal.clone()).map_err(malformed)?;
    let encoded = EncodedProposal {
        proposal: request.proposal,
        joins: request.claims_from.is_empty(),
        claims_from: request.claims_from,
        count: request.commands as usize,
        expires_at_ms: request.expires_at_ms,
    };
    let answer = propose_at_leader(&group, router.records(), &encoded).await;
    match answer {
        Ok((outcomes, applied_index)) => Ok(proto::ProposeReply {
            outcomes,
            applied_index,
        }
        .encode_to_vec()
        .into()),
        Err(error @ ProposeError::NotLeader(_)) => {
            Err(RemoteError::new(NOT_LEADER, error.to_string()))
        }
        Err(error) => Err(RemoteError::new(UNKNOWN, error.to_string())),
    }
}

/// A member that takes part in nothing, as its directory is damaged, asks whether there is a majority without it.
async fn spare(router: &Router) -> Result<Bytes, RemoteError> {
    match router.catch_up_catalog().await {
        Ok(()) => Ok(Bytes::new()),
        Err(error) => Err(RemoteError::new(
            NO_REPLICA,
            format!("cannot reach a majority of the nodes: {error}"),
        )),
    }
}

/// Sends a block to a peer whose own copy is damaged: blocks are the same on every replica.
async fn fetch_block(router: &Router, question: Question) -> Result<Bytes, RemoteError> {
    let request = proto::FetchBlockRequest::decode(question.body).map_err(malformed)?;
    let id = BlockId {
        partition: question.partition,
        log: request.queue,
        first: request.first,
    };
    let records = router.records();
    let blocks = records.blocks.clone();
    let read = records.blocking.run(move || blocks.read_block(id)).await;
    let read = read.map_err(malformed)?;
    let records = read.map_err(|error| {
        // Tells the caller's scrubber that waiting for this replica is futile.
        let is_lost = scrub::is_damage(&error) && router.needs_block(id);
        let code = if is_lost { UNREADABLE } else { NO_REPLICA };
        RemoteError::new(code, error.to_string())
    })?;
    let records = records
        .iter()
        .map(|(position, record)| proto::StoredRecord {
            position: *position,
            record: record.clone(),
        })
        .collect();
    Ok(proto::FetchBlockReply { records }.encode_to_vec().into())
}
